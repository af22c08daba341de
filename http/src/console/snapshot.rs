//! The cluster as the user may see it.

use std::collections::BTreeMap;

use quorate::{ClusterInfo, Condition, NodeId, NodeState, PartitionInfo, ReplicaRole, TopicInfo};

use super::rights::Rights;
use crate::{Machine, Shared, asker::Asker, problem::Problem};

/// What a page is made of.
#[derive(Clone, Debug)]
pub(super) struct Seen {
    pub(super) rights: Rights,
    pub(super) info: ClusterInfo,
    pub(super) topics: Vec<TopicInfo>,
    /// What nodes report about themselves: for those who may see all of them.
    pub(super) conditions: Vec<Condition>,
    /// What they run on: for the same users.
    pub(super) machines: BTreeMap<NodeId, Machine>,
}

/// Looks at the cluster for a page.
///
/// Who may see everything is shown what this node knows: that costs it less than the calls of a client, and pages ask every two seconds.
pub(super) async fn see(shared: &Shared, asker: &Asker) -> Result<Seen, Problem> {
    let rights = Rights::of(asker).await?;
    if rights.may_monitor() {
        let mut sight = shared.host.look().await.map_err(Problem::not_ready)?;
        drop_leaders_without_majority(&sight.info, &mut sight.topics);
        return Ok(Seen {
            rights,
            info: sight.info,
            topics: sight.topics,
            conditions: sight.conditions,
            machines: sight.machines,
        });
    }
    let (info, mut topics) = tokio::try_join!(asker.client.cluster_info(), asker.client.topics())?;
    drop_leaders_without_majority(&info, &mut topics);
    Ok(Seen { rights, info, topics, conditions: Vec::new(), machines: BTreeMap::new() })
}

/// A leader that has lost its majority keeps its role, but commits nothing. Pages show its partition without a leader, as nodes count it.
pub(super) fn drop_leaders_without_majority(info: &ClusterInfo, topics: &mut [TopicInfo]) {
    let down: Vec<_> = info.nodes.iter().filter(|node| node.state == NodeState::Down).map(|node| node.id).collect();
    for topic in topics {
        for partition in &mut topic.partitions {
            let voter_count = partition.replicas.len().min(topic.config.replication_factor as usize);
            if !partition.has_majority(voter_count, |node| !down.contains(&node)) {
                partition.leader = None;
            }
        }
    }
}

/// Whether a leader tells where the partition ends. For a moment after a change of leaders, nobody does.
pub(super) fn has_leader(partition: &PartitionInfo) -> bool {
    partition.replicas.iter().any(|replica| replica.role == ReplicaRole::Leader)
}

/// The end of a partition as last heard: without a leader, that of the replica that has the most.
pub(super) fn end(partition: &PartitionInfo) -> u64 {
    if has_leader(partition) {
        return partition.high_watermark;
    }
    partition.replicas.iter().map(|replica| replica.log_end_offset).max().unwrap_or(partition.high_watermark)
}
