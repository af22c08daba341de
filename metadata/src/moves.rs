//! Reassignments (moves) of replicas from one node to another.

use quorate_cluster_config::PartitionId;
use serde::{Deserialize, Serialize};

use crate::state::Assignment;

/// A reassignment in progress. A partition has at most one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveRow {
    /// The partition.
    pub partition: PartitionId,
    /// The next step.
    pub step: MoveStep,
    /// The replica to add. Its node creates it as soon as it learns of the reassignment.
    pub add: Option<Assignment>,
    /// The replica to remove, once the new one is a voter.
    pub drop: Option<Assignment>,
}

/// The progress of a reassignment. A step is persisted once the partition's leader reports it done, and then the next
/// one is requested, so any node can resume a reassignment at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum MoveStep {
    /// Make the new replica a learner.
    Adding,
    /// Replicate the missing log entries to the new replica.
    CatchingUp,
    /// Make the new replica a voter and remove the old one from the partition.
    Switching,
    /// The reassignment was canceled: remove the new replica from the partition.
    TakingBack,
}

impl MoveStep {
    /// All steps, in order.
    pub const ALL: [Self; 4] = [Self::Adding, Self::CatchingUp, Self::Switching, Self::TakingBack];

    /// The step after this one; `None` if this is the last.
    #[must_use]
    pub fn next(self) -> Option<Self> {
        match self {
            Self::Adding => Some(Self::CatchingUp),
            Self::CatchingUp => Some(Self::Switching),
            Self::Switching | Self::TakingBack => None,
        }
    }
}
