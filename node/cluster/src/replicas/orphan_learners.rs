//! Removes learners that no longer belong to a reassignment. They appear if a request to add a learner is still waiting
//! for a majority when its reassignment is canceled.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::GroupId;
use quorate_metadata::MetadataState;
use quorate_raft::{PartitionReplica, Replacement, ReplacementStep, every};

use crate::JoinedNode;

/// The interval of the loop.
const INTERVAL: Duration = Duration::from_secs(10);

/// Removes such learners from the partitions that this node leads.
pub(crate) async fn remove_orphan_learners(joined: Arc<JoinedNode>) {
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        for replica in joined.replicas.with_learners() {
            remove(&joined.metadata.state(), &replica).await;
        }
    }
}

async fn remove(state: &MetadataState, replica: &PartitionReplica) {
    let GroupId::Partition(partition) = replica.raft().group_id() else { return };
    let learners = replica.raft().members().learners.into_iter();
    for (learner, node) in learners.filter(|(learner, _)| state.is_no_replica_of(*learner, partition)) {
        let replacement = Replacement { add: Some((learner, node)), drop: None };
        let removed = replica.raft().take_step(ReplacementStep::TakeBack, replacement).await;
        tracing::info!(%partition, replica = %learner, ?removed, "removing a learner that no longer belongs to a reassignment");
    }
}
