//! Adding and removing nodes.

use quorate_cluster_config::{Address, NodeId};
use serde::{Deserialize, Serialize};

/// The way in which a node leaves the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Departure {
    /// The node keeps serving until all its replicas have been reassigned.
    Serving,
    /// The node is permanently lost. Its replicas are rebuilt from the remaining replicas.
    Dead,
}

/// Adds the standby node at this peer address to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddNodeRequest {
    /// The address.
    pub peer_address: Address,
}

/// Removes a node from the cluster, or cancels its removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveNodeRequest {
    /// The node.
    pub node: NodeId,
    /// The way in which it leaves; `None` cancels the removal.
    pub departure: Option<Departure>,
}
