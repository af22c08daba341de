//! Rebalance events.

use quorate_cluster_config::PartitionId;

/// A change to a member's assignment, reported during a poll.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RebalanceEvent {
    /// These partitions were assigned to this member.
    Assigned(Vec<PartitionId>),
    /// These partitions are being revoked, and all records returned from them so far count as processed, so flush any
    /// pending results now. The offsets are committed next, and only then does another member read the partitions. With
    /// [`CommitMode::Manual`](super::CommitMode::Manual), only your own earlier commits apply. When the member is
    /// closed, the most recently returned records are not committed.
    Revoked(Vec<PartitionId>),
    /// These partitions were lost because this member was removed from the group. Another member may already be reading
    /// them, and their offsets can no longer be committed.
    Lost(Vec<PartitionId>),
}
