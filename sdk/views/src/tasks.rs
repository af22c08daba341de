//! The views for `quorate cluster tasks` and `quorate cluster rebalance`.

use quorate::{Departure, LeavingInfo, MoveInfo, MoveState, Tasks};
use serde::Serialize;
use utoipa::ToSchema;

/// The background operations in progress in a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TasksView {
    /// Replica reassignments in progress.
    pub moves: Vec<MoveView>,
    /// Nodes that are being removed.
    pub leaving: Vec<LeavingView>,
    /// True while replicas are being rebalanced across the nodes.
    pub evening: bool,
    /// Nodes that must respond before the rebalance can continue.
    pub awaited: Vec<u64>,
}

/// A replica reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct MoveView {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: u32,
    /// The node that loses a replica, if any.
    pub from: Option<u64>,
    /// The node that gains a replica, if any.
    pub to: Option<u64>,
    /// `adding`, `catching up`, `switching` or `taking back`.
    pub state: &'static str,
    /// The number of bytes copied so far.
    pub bytes_done: u64,
    /// The total number of bytes to copy.
    pub bytes_total: u64,
}

/// A node that is being removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct LeavingView {
    /// The node.
    pub node: u64,
    /// True if the node was declared dead.
    pub dead: bool,
    /// The number of replicas still on the node.
    pub replicas: u32,
}

/// The result of a rebalance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct RebalanceView {
    /// The number of replicas reassigned before the response was sent.
    pub moved: usize,
    /// The number of reassignments still in progress.
    pub left: usize,
    /// True if the replicas are now evenly distributed across the nodes.
    pub done: bool,
}

/// The result of canceling reassignments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct CancelledView {
    /// The number of reassignments that are being rolled back.
    pub cancelled: u32,
}

impl TasksView {
    /// Creates the view from a response.
    #[must_use]
    pub fn new(tasks: &Tasks) -> Self {
        Self {
            moves: tasks.moves.iter().map(MoveView::new).collect(),
            leaving: tasks.leaving.iter().map(LeavingView::new).collect(),
            evening: tasks.evening,
            awaited: tasks.awaited.iter().map(|node| node.0).collect(),
        }
    }
}

impl MoveView {
    fn new(info: &MoveInfo) -> Self {
        Self {
            topic: info.name.to_string(),
            partition: info.partition,
            from: info.from.map(|node| node.0),
            to: info.to.map(|node| node.0),
            state: match info.state {
                MoveState::Adding => "adding",
                MoveState::CatchingUp => "catching up",
                MoveState::Switching => "switching",
                MoveState::TakingBack => "taking back",
            },
            bytes_done: info.bytes_done,
            bytes_total: info.bytes_total,
        }
    }
}

impl LeavingView {
    fn new(info: &LeavingInfo) -> Self {
        Self { node: info.node.0, dead: info.departure == Departure::Dead, replicas: info.replicas }
    }
}
