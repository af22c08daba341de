//! The identity of the node at the other end of a connection.

use quorate_cluster_config::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};

use crate::ClusterInfo;

/// The first protocol version in which a node reports its identity without describing the whole cluster.
pub const IDENTITY_SINCE: u16 = 18;

/// A node and its cluster. The IDs of topics, nodes and producers have a meaning only within one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeIdentity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
}

impl From<ClusterInfo> for NodeIdentity {
    fn from(info: ClusterInfo) -> Self {
        Self { cluster: info.cluster_id, node: info.answered_by }
    }
}
