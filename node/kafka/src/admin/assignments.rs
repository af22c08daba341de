//! Replica assignments of new partitions. The partitions are created as usual, and then reassigned while they are
//! empty.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_cluster_config::{NodeId, PartitionId, PartitionIndex, TopicId};
use quorate_kafka_protocol::ErrorCode;
use quorate_metadata::{MetadataState, Targets};
use quorate_node_broker::{
    access::Access,
    admin::{self, placement},
};
use quorate_node_cluster::JoinedNode;
use tokio::time::{Instant, timeout_at};

use crate::wire::{error::KafkaError, request_limits::default_deadline};

/// The maximum wait for the replicas to arrive. After it, they move in the background.
const ARRIVAL_WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) fn invalid(message: impl ToString) -> KafkaError {
    KafkaError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message.to_string())
}

/// Converts and checks the brokers of a partition.
pub(super) fn nodes(state: &MetadataState, brokers: &[i32]) -> Result<Vec<NodeId>, KafkaError> {
    let node = |id: &i32| u64::try_from(*id).map(NodeId).map_err(|_| invalid(format!("{id} is not a valid broker id")));
    let nodes = brokers.iter().map(node).collect::<Result<Vec<_>, _>>()?;
    state.check_target(&nodes).map(|()| nodes).map_err(invalid)
}

/// Checks the brokers of the partitions from `first` on.
pub(super) async fn check(
    joined: &JoinedNode,
    first: PartitionIndex,
    brokers: &[&[i32]],
    replication_factor: u32,
) -> Result<Targets, KafkaError> {
    admin::wait_for_level(joined, |state| {
        !brokers.is_empty() && state.allows_pins().is_err_and(|not_yet| not_yet.older.is_empty())
    })
    .await;
    let state = joined.metadata.state();
    let mut targets = Targets::new();
    for (index, brokers) in (first..).zip(brokers) {
        state.allows_pins().map_err(invalid)?;
        targets.insert(index, Some(nodes(&state, brokers)?));
        if brokers.len() != replication_factor as usize {
            let count = brokers.len();
            return Err(invalid(format!(
                "partition {index} has {count} replicas, but all partitions must have {replication_factor}"
            )));
        }
    }
    Ok(targets)
}

/// Pins new partitions, and waits briefly until they are on their nodes and have their preferred leaders.
pub(super) async fn apply(
    joined: &Arc<JoinedNode>,
    access: &Access,
    topic: TopicId,
    targets: Targets,
    deadline: Instant,
) -> Result<(), KafkaError> {
    if targets.is_empty() {
        return Ok(());
    }
    let partitions: BTreeSet<_> = targets.keys().map(|index| PartitionId { topic, index: *index }).collect();
    let row = joined.metadata.state().topic(topic).cloned().ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    // The creation may have used up a short timeout.
    placement::reassign(joined, access, &row, targets, deadline.max(default_deadline())).await.map_err(|error| {
        invalid(format!(
            "the partitions were created, but not assigned; reassign them with kafka-reassign-partitions: {}",
            error.message
        ))
    })?;
    let until = Instant::now() + ARRIVAL_WAIT_MAX.min(deadline.saturating_duration_since(Instant::now()) / 2);
    let has_arrived = || {
        let state = joined.metadata.state();
        partitions.iter().all(|id| state.pin_of(*id).is_some() && state.reassignment(*id).is_none())
    };
    let mut applied = joined.metadata.applied_end();
    if timeout_at(until, async { while !has_arrived() && applied.changed().await.is_ok() {} }).await.is_ok() {
        joined.elect_preferred_leaders(&partitions, until).await;
    }
    Ok(())
}
