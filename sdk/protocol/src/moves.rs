//! Replica reassignments and node removals in progress.

use quorate_cluster_config::{NodeId, PartitionIndex, TopicId, TopicName};
use serde::{Deserialize, Serialize};

use crate::Departure;

/// The phase of a replica reassignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MoveState {
    /// The new replica is being added and is about to receive the log.
    Adding,
    /// The new replica is catching up.
    CatchingUp,
    /// The new replica is being promoted to voter, and the old one is about to be removed.
    Switching,
    /// The reassignment was canceled, and the new replica is being removed.
    TakingBack,
}

/// A replica reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveInfo {
    /// The topic.
    pub topic: TopicId,
    /// Its name.
    pub name: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The current phase.
    pub state: MoveState,
    /// The node that receives a new replica.
    pub to: Option<NodeId>,
    /// The node whose replica is removed.
    pub from: Option<NodeId>,
    /// The size of the new replica on disk in bytes, as last reported.
    pub bytes_done: u64,
    /// The size of the partition's largest replica in bytes.
    pub bytes_total: u64,
}

/// A node that is being removed from the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeavingInfo {
    /// The node.
    pub node: NodeId,
    /// The way in which it leaves.
    pub departure: Departure,
    /// The number of its replicas that remain to be reassigned.
    pub replicas: u32,
}

/// The cluster's background tasks: replica reassignments and node removals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TasksResponse {
    /// The reassignments in progress, sorted by topic id and partition.
    pub moves: Vec<MoveInfo>,
    /// The nodes that are being removed.
    pub leaving: Vec<LeavingInfo>,
    /// True if the cluster is rebalancing replicas.
    pub evening: bool,
    /// The unresponsive nodes that rebalancing is waiting for.
    pub awaited: Vec<NodeId>,
}
