//! The views of compaction.

use quorate::{CompactionInfo, ErasureInfo, NodeId, PartitionIndex};
use serde::Serialize;
use utoipa::ToSchema;

/// The state of compaction in a partition.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct CompactionView {
    /// The partition.
    pub partition: u32,
    /// The offset below which each key occurs at most once.
    pub clean_to: u64,
    /// The size of the records below `clean_to`.
    pub clean_bytes: u64,
    /// The size of the later records, including those that cannot be compacted yet.
    pub dirty_bytes: u64,
    /// The share of the bytes that are not compacted, from 0 to 1.
    pub dirty_ratio: f64,
    /// The time at which the last pass ended, in milliseconds since the Unix epoch, or `null` if there was none.
    pub last_pass_ms: Option<i64>,
    /// The progress of the running pass, or `null` if none is running.
    pub pass: Option<PassView>,
    /// True if a pass is due or has been requested, and has not ended.
    pub is_due: bool,
    /// True if the pass has been due for longer than `compaction.overdue_after`.
    pub is_overdue: bool,
    /// The reason why the last pass failed, if it did. The leader retries it.
    pub failure: Option<String>,
}

/// The progress of a compaction pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct PassView {
    /// The bytes that the pass has read.
    pub read_bytes: u64,
    /// An estimate of the bytes that it reads in total.
    pub total_bytes: u64,
}

/// The progress of a requested pass in a partition, up to the deletion of the old files.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct ErasureView {
    /// The partition.
    pub partition: u32,
    /// True if the pass is complete.
    pub is_compacted: bool,
    /// True if the pass is complete and the removed records are in no file of any node.
    pub is_erased: bool,
    /// The offset from which the complete pass has left records alone, because they were younger than
    /// `min.compaction.lag.ms`. The values that they replace or delete are still stored.
    pub young_from: Option<u64>,
    /// The nodes that may still have a removed record in a file.
    pub pending: Vec<u64>,
    /// Those of them that do not respond.
    pub unreachable: Vec<u64>,
    /// The state of compaction.
    pub compaction: CompactionView,
}

impl CompactionView {
    /// Returns the view of a partition.
    #[must_use]
    pub fn new(partition: PartitionIndex, info: &CompactionInfo) -> Self {
        Self {
            partition,
            clean_to: info.clean_to,
            clean_bytes: info.clean_bytes,
            dirty_bytes: info.dirty_bytes,
            dirty_ratio: info.dirty_ratio(),
            last_pass_ms: info.last_pass_ms,
            pass: info.pass.map(|pass| PassView { read_bytes: pass.read_bytes, total_bytes: pass.total_bytes }),
            is_due: info.is_due,
            is_overdue: info.is_overdue,
            failure: info.failure.clone(),
        }
    }
}

impl ErasureView {
    /// Returns the view of a partition.
    #[must_use]
    pub fn new(partition: PartitionIndex, info: &ErasureInfo) -> Self {
        let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect();
        Self {
            partition,
            is_compacted: info.is_compacted,
            is_erased: info.is_compacted && info.pending.is_empty(),
            young_from: info.young_from,
            pending: ids(&info.pending),
            unreachable: ids(&info.unreachable),
            compaction: CompactionView::new(partition, &info.compaction),
        }
    }
}

/// Counts the entries of a table that are outside the partition of the default partitioner. A newer value or a
/// tombstone of such a key may be in another partition, where it does not replace them.
#[must_use]
pub fn misplaced_keys(entries: &[quorate::ConsumedRecord], partitions: u32) -> usize {
    let home = |entry: &quorate::ConsumedRecord| {
        entry.record.key.as_ref().map(|key| quorate::partition_of_key(key, partitions))
    };
    entries.iter().filter(|entry| home(entry) != Some(entry.partition)).count()
}
