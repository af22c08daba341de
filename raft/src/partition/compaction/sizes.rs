//! The size of a partition's records by offset, without the copies that segments hold beside their own batches.

use std::ops::Range;

use quorate_log_engine::SegmentInfo;

use crate::{
    checkpoint::{Checkpoint, GroupState},
    partition::{PartitionReplica, machine::Committed},
};

/// Ranges of offsets with their sizes in bytes: the retained part of each run, and then of each segment.
#[derive(Clone, Debug, Default)]
pub(super) struct Sizes(pub(super) Vec<(Range<u64>, u64)>);

/// The part of `bytes` that falls into `wanted`, if they are spread evenly over `offsets`.
pub(in crate::partition) fn share(offsets: &Range<u64>, bytes: u64, wanted: Range<u64>) -> (Range<u64>, u64) {
    let common = offsets.start.max(wanted.start)..offsets.end.min(wanted.end);
    let count = |range: &Range<u64>| u128::from(range.end.saturating_sub(range.start));
    let bytes = (u128::from(bytes) * count(&common)).checked_div(count(offsets)).unwrap_or(0);
    (common, bytes as u64)
}

impl Sizes {
    /// `segments` must not count their `Survivors` entries.
    pub(super) fn new(committed: &Committed, segments: &[SegmentInfo]) -> Self {
        let compaction = &committed.compaction;
        let start = committed.log_start_offset;
        let runs = compaction.runs_from(start).iter().map(|run| share(&run.offsets, run.bytes, start..u64::MAX));
        let ends = segments.iter().skip(1).map(|next| next.base_offset).chain([committed.high_watermark]);
        let originals = |(segment, end): (&SegmentInfo, u64)| {
            share(&(segment.base_offset..end), segment.bytes, committed.first_original()..u64::MAX)
        };
        Self(runs.chain(segments.iter().zip(ends).map(originals)).collect())
    }

    /// An estimate of the bytes of the records in `wanted`.
    pub(super) fn bytes(&self, wanted: Range<u64>) -> u64 {
        self.0.iter().map(|(offsets, bytes)| share(offsets, *bytes, wanted.clone())).map(|(_, bytes)| bytes).sum()
    }
}

impl PartitionReplica {
    /// Returns the segments, with sizes that leave out their `Survivors` entries. Reads each checkpoint once, for the
    /// total size of those entries before its segment.
    pub(in crate::partition) async fn original_segments(&self) -> Vec<SegmentInfo> {
        let segments = self.raft.store().log().segments();
        if self.machine.tracker().state().compaction().survivor_bytes == 0 {
            return segments;
        }
        for segment in segments.iter().filter(|segment| segment.checkpointed) {
            if self.cleaner.lock().survivor_bytes.contains_key(&segment.number) {
                continue;
            }
            let store = self.raft.store().clone();
            let base_index = segment.base_index;
            let read = move || {
                let (_, state) = store.log().last_checkpoint(base_index).filter(|(index, _)| *index == base_index)?;
                let GroupState::Partition(state) = Checkpoint::decode(state).ok()?.state else { return None };
                Some(state.compaction().survivor_bytes)
            };
            if let Ok(Some(bytes)) = self.cold_reads.decode(read).await {
                self.cleaner.lock().survivor_bytes.insert(segment.number, bytes);
            }
        }
        self.known_original_segments()
    }

    /// As [`original_segments`](Self::original_segments), without reading. Where a checkpoint is not known, the
    /// segments on both sides appear smaller than they are, so that retention does not delete too much.
    pub(super) fn known_original_segments(&self) -> Vec<SegmentInfo> {
        let mut segments = self.raft.store().log().segments();
        let total = self.machine.tracker().state().compaction().survivor_bytes;
        let known = &mut self.cleaner.lock().survivor_bytes;
        known.retain(|number, _| segments.first().is_some_and(|first| *number >= first.number));
        for segment in &mut segments {
            let before = known.range(..=segment.number).next_back().map_or(0, |(_, bytes)| *bytes);
            let after = known.range(segment.number + 1..).next().map_or(total, |(_, bytes)| *bytes);
            segment.bytes = segment.bytes.saturating_sub(after.saturating_sub(before));
        }
        segments
    }
}
