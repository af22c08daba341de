//! The views for `quorate node …`.

use quorate::{ClusterInfo, Departure, NodeId, NodeInfo, NodeState};
use serde::Serialize;
use utoipa::ToSchema;

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct NodeView {
    /// The node ID.
    pub id: u64,
    /// `up` if the node responds, otherwise `down`.
    pub state: &'static str,
    /// True if the node is drained for maintenance, and therefore leads no partitions.
    pub drained: bool,
    /// `serving` or `dead` while the node is being removed.
    pub leaving: Option<&'static str>,
    /// The rack (failure domain) of the node.
    pub rack: Option<String>,
    /// The address for client connections.
    pub client_address: String,
    /// The address for connections from other nodes.
    pub peer_address: String,
    /// The number of replicas placed on the node.
    pub replicas: u32,
    /// The number of partitions that the node leads.
    pub leaders: u32,
    /// The number of replicas on the node that failed to start, have stopped or are damaged.
    pub failed_replicas: u32,
    /// True if the node is the metadata leader.
    pub metadata_leader: bool,
    /// True if the node is a metadata voter.
    pub metadata_voter: bool,
    /// The key that identifies the node to other nodes. Present only on request; `null` if the node has not registered
    /// a key.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub key: Option<Option<String>>,
}

/// The result of draining or undraining a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct DrainedView {
    /// The node.
    pub node: u64,
    /// True if the node is drained.
    pub drained: bool,
    /// The number of partitions that the node still leads. Metadata leadership counts as one more.
    pub leads: u32,
}

/// A node that was added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct AddedView {
    /// The node ID.
    pub node: u64,
    /// The address for connections from other nodes.
    pub peer_address: String,
    /// The number of replicas on the node.
    pub replicas: u32,
    /// True if the node has received its share of the replicas.
    pub done: bool,
}

/// A node that is being removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct RemovedView {
    /// The node.
    pub node: u64,
    /// True if the node has left the cluster.
    pub removed: bool,
    /// The number of reassignments still in progress.
    pub left: usize,
}

/// A node whose removal was canceled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct KeptView {
    /// The node.
    pub node: u64,
    /// Always true.
    pub kept: bool,
}

impl DrainedView {
    /// Creates the view of a drained or undrained node from the cluster state.
    #[must_use]
    pub fn new(info: &ClusterInfo, node: NodeId, drained: bool) -> Self {
        let partitions = info.nodes.iter().find(|info| info.id == node).map_or(0, |info| info.leader_count);
        Self { node: node.0, drained, leads: partitions + u32::from(info.metadata_leader == Some(node)) }
    }
}

impl NodeView {
    /// Creates the view of a node.
    #[must_use]
    pub fn new(node: &NodeInfo, metadata_leader: bool) -> Self {
        Self {
            id: node.id.0,
            state: match node.state {
                NodeState::Up => "up",
                NodeState::Down => "down",
            },
            drained: node.drained,
            leaving: node.leaving.map(|departure| match departure {
                Departure::Serving => "serving",
                Departure::Dead => "dead",
            }),
            rack: node.rack.as_ref().map(ToString::to_string),
            client_address: node.client_address.to_string(),
            peer_address: node.peer_address.to_string(),
            replicas: node.replica_count,
            leaders: node.leader_count,
            failed_replicas: node.failed_replica_count,
            metadata_leader,
            metadata_voter: node.metadata_voter,
            key: None,
        }
    }
}
