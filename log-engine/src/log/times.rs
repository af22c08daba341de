//! Planning of lookups by record timestamp.

use crate::{
    Log, RecordTime, TimeLookup,
    read::{Part, Stretch},
};

impl Log {
    /// Plans a search by record timestamp, among the records from `first_offset` on in entries below `end_index`.
    ///
    /// Those entries must never be truncated (in Raft: they are committed), because their timestamps are cached.
    #[must_use]
    pub fn plan_time_lookup(&self, wanted: RecordTime, first_offset: u64, end_index: u64) -> TimeLookup {
        let state = self.shared().lock();
        let end_index = end_index.min(state.next_index);
        // Entries that are not on stable storage yet are in memory.
        let durable_end = state.durable.through.map_or(0, |through| through + 1);
        let on_disk = durable_end.max(state.start.index).min(end_index);
        let first_offset = first_offset.max(state.start.offset);
        let first = state.segments.partition_point(|segment| segment.extent.base_offset <= first_offset);
        let ends = state.segments.iter().skip(1).map(|next| next.extent.base_index).chain([u64::MAX]);
        let segments = state.segments.iter().zip(ends).enumerate().skip(first.saturating_sub(1));
        let parts = segments.map(|(at, (segment, end))| Part {
            stretch: Stretch {
                file: segment.file.clone(),
                extent: segment.extent,
                point: None,
                finished: at + 1 < state.segments.len(),
            },
            end_index: end.min(on_disk),
        });
        TimeLookup {
            log: self.shared().clone(),
            wanted,
            first_offset,
            log_start: state.start,
            parts: parts.collect(),
            recent: state.tail.read(on_disk, end_index, usize::MAX),
        }
    }
}
