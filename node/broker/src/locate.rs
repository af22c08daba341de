//! Which replica of this node serves a partition.

use std::sync::Arc;

use quorate_cluster_config::PartitionId;
use quorate_metadata::MetadataState;
use quorate_node_cluster::{Member, Slot};
use quorate_protocol::{ApiError, ErrorCode};
use quorate_raft::PartitionReplica;

use crate::errors::system_topic;

/// The replica of a partition that runs on this node.
///
/// # Errors
/// For the client: the topic or partition does not exist, or the replica is on other nodes or not started yet.
pub(crate) fn find(member: &Member, id: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    find_in(&member.metadata.state(), member, id)
}

/// As [`find`], for clients that change something: only the cluster itself changes its own topics.
pub(crate) fn find_to_change(member: &Member, id: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    let state = member.metadata.state();
    match state.topic(id.topic) {
        Some(topic) if topic.name.is_system() => Err(system_topic(&topic.name)),
        _ => find_in(&state, member, id),
    }
}

fn find_in(state: &MetadataState, member: &Member, id: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    let Some(topic) = state.topic(id.topic) else {
        return Err(match state.was_deleted(id.topic) {
            true => ApiError::new(ErrorCode::TopicDeleted, format!("the topic of id {} was deleted", id.topic)),
            false => ApiError::new(ErrorCode::UnknownTopic, format!("no topic has the id {}", id.topic)),
        });
    };
    let Some(placed) = topic.partitions.get(id.index as usize) else {
        let message =
            format!("topic {} has partitions 0 to {}, not {}", topic.name, topic.partitions.len() - 1, id.index);
        return Err(ApiError::new(ErrorCode::UnknownPartition, message));
    };
    let elsewhere = || {
        let message = format!("node {} has no replica of partition {}", member.identity.node, id.index);
        ApiError::not_leader(message, member.peer_statuses.leader(id).node)
    };
    // A replica that a move brings here may lead before the metadata say that the move is done.
    let joining = state.move_of(id).and_then(|row| row.add);
    let ours = placed.iter().copied().chain(joining).filter(|placed| placed.node == member.identity.node);
    // During a move this node may hold both the old replica and its replacement: the one that runs serves.
    let ours = ours.max_by_key(|placed| matches!(member.replicas.slot(placed.replica), Some(Slot::Running(_))));
    let ours = ours.ok_or_else(elsewhere)?;
    match member.replicas.slot(ours.replica) {
        Some(Slot::Running(replica)) => Ok(replica),
        Some(Slot::Refused(_)) => Err(elsewhere()),
        Some(Slot::Starting) | None => {
            Err(ApiError::new(ErrorCode::NotReady, format!("the replica of partition {} is being started", id.index)))
        }
    }
}
