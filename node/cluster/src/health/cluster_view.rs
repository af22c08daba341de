//! The metadata, joined with what the nodes report of their replicas. Taking a view costs one step per node, and each
//! question about a partition one step per replica.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{NodeId, PartitionId};
use quorate_metadata::{Assignment, MetadataState};
use quorate_protocol::ReplicaRole;

use super::node_status::NodeStatus;
use crate::peers::{LeaderHint, ReplicaStatus};

/// The known state of all replicas at one point in time.
#[derive(Clone, Debug, Default)]
pub struct ClusterView {
    pub(crate) state: Arc<MetadataState>,
    /// The nodes that are up.
    pub(crate) nodes: BTreeMap<NodeId, Arc<NodeStatus>>,
}

impl ClusterView {
    /// Returns the metadata.
    pub fn state(&self) -> &MetadataState {
        &self.state
    }

    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        self.nodes.contains_key(&node)
    }

    /// Returns the status of a replica, if its node is up and has reported it.
    pub fn replica(&self, assignment: &Assignment) -> Option<&ReplicaStatus> {
        self.nodes.get(&assignment.node)?.replicas.get(assignment.replica)
    }

    /// Returns the known statuses of a partition's replicas, including one that a reassignment is adding.
    pub fn replicas(&self, partition: PartitionId) -> impl Iterator<Item = (NodeId, &ReplicaStatus)> {
        self.state.assignments(partition).filter_map(|assignment| Some((assignment.node, self.replica(assignment)?)))
    }

    /// Returns the replicas that have failed to start, have stopped or are damaged.
    pub(crate) fn failed(&self) -> impl Iterator<Item = (NodeId, &ReplicaStatus)> {
        self.nodes.values().flat_map(|node| node.replicas.failed().map(|status| (node.node, status)))
    }

    /// Returns the newest leader of a partition whose node is up.
    pub(crate) fn leader(&self, partition: PartitionId) -> LeaderHint {
        newest_leader(self.replicas(partition), |node| self.is_up(node))
    }

    /// Returns the size of a partition's largest replica, in bytes.
    pub(crate) fn bytes(&self, partition: PartitionId) -> u64 {
        self.replicas(partition).map(|(_, status)| status.log_bytes).max().unwrap_or(0)
    }
}

/// Returns the newest leader that these replicas of a partition report, and whose node is up.
pub(super) fn newest_leader<'a>(
    replicas: impl Iterator<Item = (NodeId, &'a ReplicaStatus)>,
    is_up: impl Fn(NodeId) -> bool,
) -> LeaderHint {
    let hints = replicas.filter_map(|(node, status)| {
        // Followers may report a new leader before the leader's own next status arrives.
        let leader = if status.role == ReplicaRole::Leader { node } else { status.leader? };
        is_up(leader).then_some(LeaderHint { epoch: status.term, node: Some(leader) })
    });
    hints.max().unwrap_or_default()
}
