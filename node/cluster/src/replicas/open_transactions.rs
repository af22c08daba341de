//! The transactions that hold back the readers of partitions, for metrics.

use quorate_cluster_config::{GroupId, PartitionId};

use crate::JoinedNode;

/// A partition with at least one open transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldPartition {
    /// The partition.
    pub partition: PartitionId,
    /// The number of its open transactions.
    pub open_count: usize,
    /// The time at which the oldest began, in milliseconds since the Unix epoch.
    pub oldest_started_at_ms: i64,
    /// The last stable offset.
    pub stable_end: u64,
    /// The high watermark.
    pub high_watermark: u64,
}

impl JoinedNode {
    /// Returns the partitions with open transactions that this node leads.
    pub fn held_partitions(&self) -> Vec<HeldPartition> {
        let replicas = self.replicas.in_transactions();
        let held = replicas.iter().filter_map(|replica| {
            let GroupId::Partition(partition) = replica.raft().group_id() else { return None };
            let open = replica.open_transactions();
            let oldest_started_at_ms = open.iter().map(|transaction| transaction.started_at_ms).min()?;
            replica.check_leader().ok()?;
            let stable_end = replica.stable_end();
            let high_watermark = replica.high_watermark();
            Some(HeldPartition { partition, open_count: open.len(), oldest_started_at_ms, stable_end, high_watermark })
        });
        held.collect()
    }

    /// Returns the last stable offsets of the [held partitions](Self::held_partitions).
    pub(crate) fn own_stable_ends(&self) -> Vec<(PartitionId, u64)> {
        self.held_partitions().iter().map(|held| (held.partition, held.stable_end)).collect()
    }
}
