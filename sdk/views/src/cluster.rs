//! The view for `quorate cluster info`.

use quorate::{ClusterInfo, MetadataRecoveryInfo, NodeState};
use serde::Serialize;
use utoipa::ToSchema;

/// The state of a cluster, as seen by one of its nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ClusterView {
    /// The cluster ID.
    pub cluster_id: String,
    /// The node that responded.
    pub answered_by: u64,
    /// The metadata leader, if there is one.
    pub metadata_leader: Option<u64>,
    /// The index of the latest metadata change known to the node.
    pub metadata_index: u64,
    /// The number of nodes.
    pub nodes: usize,
    /// The number of nodes that are up.
    pub nodes_up: usize,
    /// The number of topics visible to the user.
    pub topics: u32,
    /// The number of partitions in those topics.
    pub partitions: u32,
    /// The metadata level that all nodes support.
    pub metadata_level: u32,
    /// Past metadata recoveries, oldest first.
    pub metadata_recoveries: Vec<MetadataRecoveryView>,
}

/// A recovery of the metadata from one node, after a majority of its voters was permanently lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct MetadataRecoveryView {
    /// The time of the recovery decision, in milliseconds since the Unix epoch.
    pub decided_at_ms: i64,
    /// The index of the last metadata change that was preserved.
    pub metadata_index: u64,
    /// The node from which the metadata was recovered.
    pub node: u64,
    /// The nodes that were declared lost.
    pub lost_nodes: Vec<u64>,
}

impl ClusterView {
    /// Creates the view from a response.
    #[must_use]
    pub fn new(info: &ClusterInfo) -> Self {
        Self {
            cluster_id: info.cluster_id.to_string(),
            answered_by: info.answered_by.0,
            metadata_leader: info.metadata_leader.map(|node| node.0),
            metadata_index: info.metadata_index,
            nodes: info.nodes.len(),
            nodes_up: info.nodes.iter().filter(|node| node.state == NodeState::Up).count(),
            topics: info.topic_count,
            partitions: info.partition_count,
            metadata_level: info.metadata_level,
            metadata_recoveries: info.metadata_recoveries.iter().map(MetadataRecoveryView::new).collect(),
        }
    }
}

impl MetadataRecoveryView {
    fn new(info: &MetadataRecoveryInfo) -> Self {
        Self {
            decided_at_ms: info.decided_at_ms,
            metadata_index: info.metadata_index,
            node: info.node.0,
            lost_nodes: info.lost.iter().map(|node| node.0).collect(),
        }
    }
}
