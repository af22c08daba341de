//! Lookup of the local replica that serves a partition, and the check that it leads.

use std::sync::Arc;

use quorate_cluster_config::PartitionId;
use quorate_metadata::MetadataState;
use quorate_node_cluster::{JoinedNode, Slot};
use quorate_protocol::{ApiError, ErrorCode};
use quorate_raft::PartitionReplica;

use tokio::time::Instant;

use crate::errors::{self, system_topic};

/// Returns the replica of a partition that is running on this node.
///
/// # Errors
/// If the topic or partition does not exist, or if the replica is on another node or has not started yet.
pub(crate) fn find(joined: &JoinedNode, id: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    find_in(&joined.metadata.state(), joined, id)
}

/// Like [`find`], but only if the replica considers itself the leader.
pub(crate) fn find_led(joined: &JoinedNode, id: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    let replica = find(joined, id)?;
    replica.check_leader().map_err(|error| errors::of_proposal(id, &error))?;
    Ok(replica)
}

/// Like [`find`], for requests that modify the partition. Rejects system topics, which only the cluster may modify.
pub(crate) fn find_to_change(joined: &JoinedNode, id: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    let state = joined.metadata.state();
    match state.topic(id.topic) {
        Some(topic) if topic.name.is_system() => Err(system_topic(&topic.name)),
        _ => find_in(&state, joined, id),
    }
}

fn find_in(state: &MetadataState, joined: &JoinedNode, id: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    let Some(topic) = state.topic(id.topic) else {
        return Err(match state.was_deleted(id.topic) {
            true => ApiError::new(ErrorCode::TopicDeleted, format!("the topic with id {} was deleted", id.topic)),
            false => ApiError::new(ErrorCode::UnknownTopic, format!("no topic has the id {}", id.topic)),
        });
    };
    let Some(placed) = topic.partitions.get(id.index as usize) else {
        let message =
            format!("topic {} has partitions 0 to {}, not {}", topic.name, topic.partitions.len() - 1, id.index);
        return Err(ApiError::new(ErrorCode::UnknownPartition, message));
    };
    let elsewhere = || {
        let message = format!("node {} has no replica of partition {}", joined.identity.node, id.index);
        ApiError::not_leader(message, joined.reported_leader(id))
    };
    // A replica that is being reassigned to this node may become leader before the metadata shows the reassignment as
    // complete.
    let joining = state.move_of(id).and_then(|row| row.add);
    let ours = placed.iter().copied().chain(joining).filter(|placed| placed.node == joined.identity.node);
    // During a reassignment, this node may have both the old replica and its replacement. Use the running one.
    let ours = ours.max_by_key(|placed| matches!(joined.replicas.slot(placed.replica), Some(Slot::Running(_))));
    let ours = ours.ok_or_else(elsewhere)?;
    match joined.replicas.slot(ours.replica) {
        Some(Slot::Running(replica)) => Ok(replica),
        Some(Slot::Refused(_)) => Err(elsewhere()),
        Some(Slot::Starting) | None => {
            Err(ApiError::new(ErrorCode::NotReady, format!("the replica of partition {} is starting", id.index)))
        }
    }
}

/// Returns the end offset of a partition, which covers all records acknowledged before this call.
pub(crate) async fn confirmed_end(
    replica: &PartitionReplica,
    id: PartitionId,
    deadline: Instant,
) -> Result<u64, ApiError> {
    tokio::time::timeout_at(deadline, replica.linearizable_end_offset())
        .await
        .map_err(|_| ApiError::new(ErrorCode::Unavailable, "a majority of the replicas did not respond in time"))?
        .map_err(|error| errors::of_proposal(id, &error))
}
