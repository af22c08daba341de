//! The effects of compaction on the state that an application builds from the records of a partition.

use quorate_cluster_config::{PartitionIndex, TopicName};
use quorate_protocol::ErrorCode;

use super::chunk::Chunk;
use crate::{error::Error, place::Place};

/// A summary of the responses that a consumer has received for a partition since its start or its last seek.
#[derive(Clone, Copy, Debug)]
pub(super) struct CompactedReads {
    /// The lowest `clean_to` of the responses. A tombstone below it has no older record among those that were read.
    clean_to: u64,
    consistent_from: u64,
}

impl CompactedReads {
    /// Unless reading starts at the first record, the application may know any earlier record.
    pub(super) fn starting_at(offset: u64, at_first: bool) -> Self {
        Self { clean_to: if at_first || offset == 0 { u64::MAX } else { 0 }, consistent_from: 0 }
    }

    /// Returns true if a tombstone for a record that was read may have been removed at or after `position`.
    pub(super) fn may_miss_delete(&self, position: u64, chunk: &Chunk) -> bool {
        chunk.compacted().is_some_and(|range| range.dropped_to > position.max(self.clean_to))
    }

    /// Adds a chunk, and the end offset of the partition in its response.
    pub(super) fn note(&mut self, chunk: &Chunk, high_watermark: u64) {
        self.clean_to = chunk.compacted().map_or(0, |range| range.clean_to.min(self.clean_to));
        // With a `clean_to` of 0, the gaps are only markers and aborted records, which hide no state.
        if chunk.compacted().is_some_and(|range| range.clean_to > 0) {
            self.consistent_from = self.consistent_from.max(high_watermark);
        }
    }

    /// Returns the position from which on the records that were read include the latest one of every key before the
    /// position. Before it, a record may be missing in favor of a later one that has not been read yet.
    pub(super) fn consistent_from(&self) -> u64 {
        self.consistent_from
    }
}

/// Returns the error of a consumer that may have missed a tombstone.
pub(super) fn missed_delete(topic: &TopicName, partition: PartitionIndex, offset: u64) -> Error {
    let place = Place::of_partition(Some(topic), partition);
    Error::Refused {
        action: format!("read {place} at offset {offset}"),
        place,
        code: ErrorCode::OffsetOutOfRange,
        message: "a delete may have been missed, because compaction removed tombstones before they were read; discard \
            the state of this partition and seek to the first offset, and consider a longer delete.retention.ms"
            .to_owned(),
        outcome_unknown: false,
    }
}
