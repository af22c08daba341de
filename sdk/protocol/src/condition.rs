//! Problems and notices that nodes report about themselves.

use quorate_cluster_config::NodeId;
use serde::{Deserialize, Serialize};

/// A problem or notice that a node reports about itself, in addition to the information in
/// [`ClusterInfo`](crate::ClusterInfo).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Condition {
    /// The node that reports it.
    pub node: NodeId,
    /// A machine-readable kind in snake case, such as `disk_full`. Later builds may add kinds.
    pub kind: String,
    /// True if the condition makes the cluster unhealthy: clients cannot read or write normally, or soon will be unable
    /// to.
    pub unhealthy: bool,
    /// A one-line, human-readable message that states what happened, why, and what to do next.
    pub message: String,
}
