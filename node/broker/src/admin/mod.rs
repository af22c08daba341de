//! Administrative operations on nodes, topics and producer ids.

pub mod certificates;
pub mod mirrors;
pub mod placement;
pub mod recovery;
pub mod security;
mod system_topics;
mod topics;

use std::sync::Arc;

use quorate_cluster_config::{NodeId, ProducerId, limits};
use quorate_metadata::{HealingChange, Leaving, MetadataCommand, MetadataRefusal, MetadataReply, MoveRow, MoveStep};
use quorate_node_cluster::{JoinedNode, invite, metadata::audited_command::with_audit_record, set_leaving};
use quorate_protocol::{
    AddNodeRequest, ApiError, DeleteTopicRequest, Departure, DrainRequest, ErrorCode, HealingRequest, HealingStatus,
    RemoveNodeRequest,
};
use quorate_raft::WallClock;
use tokio::time::Instant;

use crate::{
    access::{self, Access, PendingAudit},
    commands::{execute, into_response},
    errors,
};

pub use topics::{alter_topic, create_topic, topic_alteration, wait_for_level, wait_for_options, wait_for_placement};

/// Deletes a topic. Returns the metadata index of the change.
pub async fn delete_topic(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: DeleteTopicRequest,
    deadline: Instant,
) -> Result<u64, ApiError> {
    if request.name.is_system() {
        return Err(access.audit_failure(
            "topic.delete",
            format!("topic:{}", request.name),
            errors::system_topic(&request.name),
        ));
    }
    let command = MetadataCommand::DeleteTopic { topic: request.id, name: request.name };
    Ok(execute(joined, access, command, deadline).await?.1)
}

/// Marks a node as drained, or clears the mark. Returns the metadata index of the change.
pub async fn drain(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: DrainRequest,
    deadline: Instant,
) -> Result<u64, ApiError> {
    let command = MetadataCommand::SetDrained { node: request.node, drained: request.drained };
    Ok(execute(joined, access, command, deadline).await?.1)
}

/// Pauses or resumes self-healing, and returns its status.
pub async fn healing(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: HealingRequest,
    deadline: Instant,
) -> Result<HealingStatus, ApiError> {
    let until_ms = match request {
        HealingRequest::Pause(time) => {
            Some(joined.clock.now_ms().saturating_add(i64::try_from(time.as_millis()).unwrap_or(i64::MAX)))
        }
        HealingRequest::Resume => None,
        _ => return joined.wait_for_metadata(0).await.map(|()| joined.healing_status()),
    };
    joined.metadata.state().allows_healing().map_err(|not_yet| errors::below_level(&not_yet))?;
    let (_, index) = execute(joined, access, MetadataCommand::Heal(HealingChange::Pause(until_ms)), deadline).await?;
    joined.metadata.wait_applied(index, limits::METADATA_WAIT_MAX).await;
    Ok(joined.healing_status())
}

/// Starts to balance replicas across the nodes, including those of pinned partitions. Returns the metadata index of
/// the change.
pub async fn rebalance(joined: &Arc<JoinedNode>, access: &Access, deadline: Instant) -> Result<u64, ApiError> {
    if joined.metadata.state().allows_pins().is_ok() {
        execute(joined, access, MetadataCommand::ReleasePins, deadline).await?;
    }
    Ok(execute(joined, access, MetadataCommand::SetEvening { evening: true }, deadline).await?.1)
}

/// Cancels the reassignments that only balance replicas, and returns their number. Required reassignments would
/// immediately be planned again.
pub async fn cancel_moves(joined: &Arc<JoinedNode>, access: &Access, deadline: Instant) -> Result<u32, ApiError> {
    execute(joined, access, MetadataCommand::SetEvening { evening: false }, deadline).await?;
    let state = joined.metadata.state();
    let stays = |node: NodeId| {
        state.node(node).is_some_and(|row| row.leaving.is_none()) && !state.healing().rebuilds.contains_key(&node)
    };
    // The replacement of a replica on the same node is required.
    let is_balancing =
        |row: &&MoveRow| row.add.zip(row.drop).is_some_and(|(add, drop)| stays(drop.node) && add.node != drop.node);
    cancel(joined, state.moves().filter(is_balancing).filter(|row| state.pin_of(row.partition).is_none()), deadline)
        .await
}

/// Cancels reassignments, and returns the number of accepted cancellations. A reassignment continues anyway if its new
/// replica is already a voter.
async fn cancel(
    joined: &Arc<JoinedNode>,
    moves: impl Iterator<Item = &MoveRow>,
    deadline: Instant,
) -> Result<u32, ApiError> {
    let mut cancelled = 0;
    for row in moves.filter(|row| row.step != MoveStep::TakingBack) {
        let command = MetadataCommand::CancelMove { partition: row.partition };
        let executed = joined.execute(&command, deadline).await;
        match executed.map_err(|error| errors::of_execution(&error))?.0 {
            MetadataReply::MoveAdvanced { .. } => cancelled += 1,
            // The reassignment has finished in the meantime.
            MetadataReply::Refused(MetadataRefusal::NoSuchMove(_) | MetadataRefusal::MoveTooFar(_)) => {}
            reply => return Err(ApiError::new(ErrorCode::Unavailable, format!("unexpected reply {reply:?}"))),
        }
    }
    Ok(cancelled)
}

/// Invites the node at a peer address to join the cluster. Returns its id.
pub async fn add_node(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: AddNodeRequest,
    deadline: Instant,
) -> Result<NodeId, ApiError> {
    // The join has its own audit record. This one identifies the client that requested it.
    let resource = format!("node:{}", request.peer_address);
    let audit = PendingAudit::new(|outcome| access.audit().record(access.event("node.add", resource, outcome)));
    let invited = tokio::time::timeout_at(deadline, invite(joined, &request.peer_address)).await;
    let late = |_| ApiError::new(ErrorCode::Timeout, "the node did not join in time; it may still do so");
    let invited = invited.map_err(late).and_then(|node| node.map_err(|error| errors::of_invitation(&error)));
    audit.finish(access::outcome(&invited));
    let node = invited?;
    // The client's next request may come to this node, and must see the change.
    let mut applied = joined.metadata.applied_end();
    let known = async { while joined.metadata.state().node(node).is_none() && applied.changed().await.is_ok() {} };
    drop(tokio::time::timeout(limits::METADATA_WAIT_MAX, known).await);
    Ok(node)
}

/// Starts or cancels the removal of a node. Returns the metadata index of the change.
pub async fn remove_node(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: RemoveNodeRequest,
    deadline: Instant,
) -> Result<u64, ApiError> {
    let RemoveNodeRequest { node, departure } = request;
    let up = node == joined.identity.node || joined.peer_statuses.is_up(node);
    let known = joined.metadata.state().node(node).is_some();
    let failed = |error| access.audit_failure("node.remove", format!("node:{node}"), error);
    let leaving = match departure {
        Some(Departure::Serving) if known && !up => {
            let message = format!(
                "node {node} is not responding, so it cannot transfer its replicas; start it; only if it is \
                 permanently lost, remove it as dead (--dead): its replicas are then rebuilt from the others, and \
                 records that exist only on it are lost"
            );
            return Err(failed(ApiError::new(ErrorCode::InvalidRequest, message)));
        }
        Some(Departure::Dead) if known && up => {
            let message = format!(
                "node {node} is responding, so it is not dead; remove it without --dead, or stop it permanently first"
            );
            return Err(failed(ApiError::new(ErrorCode::InvalidRequest, message)));
        }
        Some(Departure::Serving) => Some(Leaving::Serving),
        Some(Departure::Dead) => Some(Leaving::Dead),
        None => None,
    };
    let command = with_audit_record(joined, access.audit_identity(), MetadataCommand::SetLeaving { node, leaving });
    let left = set_leaving(joined, &command, deadline).await;
    let index = into_response(joined, left).await.map_err(failed)?.1;
    if leaving.is_none() {
        let state = joined.metadata.state();
        let leaves_node =
            |row: &&MoveRow| row.add.zip(row.drop).is_some_and(|(add, drop)| drop.node == node && add.node != node);
        let away = state.moves().filter(leaves_node);
        cancel(joined, away, deadline).await?;
    }
    Ok(index)
}

/// Allocates a producer id that is unique in the cluster.
pub async fn allocate_producer_id(joined: &Arc<JoinedNode>, deadline: Instant) -> Result<ProducerId, ApiError> {
    joined.allocate_producer_id(deadline).await.map_err(|error| errors::of_execution(&error))
}
