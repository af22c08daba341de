//! Requests for compacted topics: reads across gaps, forced passes, and the state of compaction.

use quorate_cluster_config::{NodeId, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use crate::FetchResponse;

/// The first protocol version that supports compacted topics.
pub const COMPACTION_SINCE: u16 = 13;

/// The response to a fetch of a client that can read across gaps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SparseFetchResponse {
    /// The batches.
    pub response: FetchResponse,
    /// Present if the fetch began in the compacted part of the partition, or has left out transaction markers or
    /// aborted records. Otherwise the batches have no gaps.
    pub compacted: Option<CompactedRange>,
}

/// The offsets that a response with gaps covers.
///
/// A reader may have missed a delete only if `dropped_to` exceeds both the offset of its fetch and the lowest
/// `clean_to` of its earlier responses. A response without this structure counts as one with a `clean_to` of 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactedRange {
    /// The offset of the next fetch. The response has all existing records from the requested offset up to this one,
    /// which may be none.
    pub end: u64,
    /// The offset below which each key occurs at most once.
    pub clean_to: u64,
    /// One past the offset of the last tombstone that has been removed; 0 if none has.
    pub dropped_to: u64,
}

/// Names the partition of a request about compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactionRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
}

/// The receipt for a requested pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactionTicket {
    /// The log index of the request.
    pub index: u64,
    /// The end offset of the partition at the request. The pass compacts the records before it, except those that are
    /// younger than `min.compaction.lag.ms`.
    pub end_offset: u64,
}

/// The state of compaction in a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactionInfo {
    /// The offset below which each key occurs at most once.
    pub clean_to: u64,
    /// The size of the records below `clean_to`, in bytes.
    pub clean_bytes: u64,
    /// The size of the later records, in bytes, including those that cannot be compacted yet.
    pub dirty_bytes: u64,
    /// The time at which the last pass ended, in milliseconds since the Unix epoch.
    pub last_pass_ms: Option<i64>,
    /// The progress of the running pass.
    pub pass: Option<PassProgress>,
    /// True if a pass is due or has been requested, and has not ended.
    pub is_due: bool,
    /// True if it has been due for longer than the leader's `compaction.overdue_after`.
    pub is_overdue: bool,
    /// The reason why the last pass failed, if it did. The leader retries it.
    pub failure: Option<String>,
}

impl CompactionInfo {
    /// Returns the share of the bytes that are not compacted, from 0 to 1.
    #[must_use]
    pub fn dirty_ratio(&self) -> f64 {
        self.dirty_bytes as f64 / self.dirty_bytes.saturating_add(self.clean_bytes).max(1) as f64
    }
}

/// The progress of a compaction pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassProgress {
    /// The bytes that it has read.
    pub read_bytes: u64,
    /// An estimate of the bytes that it reads in total; at least `read_bytes`.
    pub total_bytes: u64,
}

/// Asks whether the records that a requested pass removes are gone from all disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The receipt for the pass.
    pub ticket: CompactionTicket,
}

/// The progress of a requested pass, up to the deletion of the old files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureInfo {
    /// The state of compaction. Once the pass is complete, its `failure` is the reason why a node cannot delete its old
    /// files.
    pub compaction: CompactionInfo,
    /// True if the pass is complete.
    pub is_compacted: bool,
    /// The offset from which the complete pass has left records alone, because they were younger than
    /// `min.compaction.lag.ms`. The values that they replace or delete are still stored.
    pub young_from: Option<u64>,
    /// The nodes that may still have a removed record in a segment or in their journal.
    pub pending: Vec<NodeId>,
    /// Those of them that do not respond.
    pub unreachable: Vec<NodeId>,
}
