//! A snapshot of the cluster state that is visible to the user.

use std::{collections::BTreeMap, sync::Arc};

use quorate::{ClusterInfo, Condition, NodeId, PartitionInfo, ReplicaRole, TopicInfo};
use quorate_views::drop_leaders_without_majority;

use super::permissions::Rights;
use crate::{Machine, Shared, caller::Caller, problem::Problem};

/// The data from which a page is rendered.
#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    pub(super) rights: Rights,
    pub(super) info: ClusterInfo,
    pub(super) topics: Arc<Vec<TopicInfo>>,
    /// The conditions that nodes report. Only for users with the monitor permission.
    pub(super) conditions: Vec<Condition>,
    /// The version and free disk space of each node. Only for the same users.
    pub(super) machines: BTreeMap<NodeId, Machine>,
}

/// Takes a snapshot for a page.
///
/// Users with the monitor permission get this node's local state. That is cheaper than client requests, and pages poll
/// every two seconds.
pub(super) async fn see(shared: &Shared, caller: &Caller) -> Result<Snapshot, Problem> {
    let rights = Rights::of(caller).await?;
    if rights.may_monitor() {
        // Another node may have executed the user's last change.
        shared.host.wait_for_metadata(caller.client.metadata_index()).await;
        let mut sight = shared.host.look().await.map_err(Problem::not_ready)?;
        if sight.info.leaderless_partition_count > 0 {
            drop_leaders_without_majority(&sight.info, Arc::make_mut(&mut sight.topics).as_mut_slice());
        }
        return Ok(Snapshot {
            rights,
            info: sight.info,
            topics: sight.topics,
            conditions: sight.conditions,
            machines: sight.machines,
        });
    }
    let (info, mut topics) = tokio::try_join!(caller.client.cluster_info(), caller.client.topics())?;
    drop_leaders_without_majority(&info, &mut topics);
    Ok(Snapshot { rights, info, topics: topics.into(), conditions: Vec::new(), machines: BTreeMap::new() })
}

/// Returns true if a leader reports the partition's end offset. None does for a moment after a leader change.
pub(super) fn has_leader(partition: &PartitionInfo) -> bool {
    partition.replicas.iter().any(|replica| replica.role == ReplicaRole::Leader)
}

/// Returns the last reported end offset of a partition; without a leader, that of the longest replica.
pub(super) fn end(partition: &PartitionInfo) -> u64 {
    if has_leader(partition) {
        return partition.high_watermark;
    }
    partition.replicas.iter().map(|replica| replica.log_end_offset).max().unwrap_or(partition.high_watermark)
}
