//! Information about the segments of an open log.

use crate::{Log, SEGMENT_HEADER_SIZE};

/// A segment of the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentInfo {
    /// Its number.
    pub number: u64,
    /// The first log index it may hold.
    pub base_index: u64,
    /// The partition's end offset before its first entry.
    pub base_offset: u64,
    /// The greatest leader time before its first entry, milliseconds since 1970; 0 if none.
    pub base_time_ms: i64,
    /// The byte position after its last frame, whether that is written yet or not.
    pub bytes: u64,
    /// True if recovery can start at it: its checkpoint is on stable storage.
    pub checkpointed: bool,
    /// True if its header is on stable storage. All earlier segments then are, too.
    pub durable: bool,
}

impl Log {
    /// The segments of the log, oldest first; never empty. The last one is the active one.
    #[must_use]
    pub fn segments(&self) -> Vec<SegmentInfo> {
        let state = self.shared.lock();
        let info = |segment: &crate::state::Segment| {
            let extent = &segment.extent;
            let durable = extent.number <= state.durable.segment;
            SegmentInfo {
                number: extent.number,
                base_index: extent.base_index,
                base_offset: extent.base_offset,
                base_time_ms: extent.base_time_ms,
                bytes: extent.end,
                // After a restart of the log, the checkpoint is written together with the segment's header.
                checkpointed: segment.checkpointed && durable,
                durable,
            }
        };
        state.segments.iter().map(info).collect()
    }

    /// Changes [`LogOptions::segment_bytes`](crate::LogOptions::segment_bytes). If the active segment is larger
    /// already, the next append seals it.
    pub fn set_segment_bytes(&self, bytes: u64) {
        self.shared.set_segment_bytes(bytes);
    }

    /// Lets a busy log reuse the files of trimmed segments. Their bytes then stay on the disk for up to a minute, or
    /// until [`Log::erase_before`]. Off by default.
    pub fn set_recycling(&self, is_on: bool) {
        self.shared.recycles.store(is_on, std::sync::atomic::Ordering::Relaxed);
    }

    /// The greatest leader time of all entries, milliseconds since 1970; 0 if none has one.
    #[must_use]
    pub fn newest_time_ms(&self) -> i64 {
        self.shared.lock().time_ms
    }

    /// Seals the active segment and starts a new one, unless the active one is empty. Damage can be repaired only in
    /// sealed segments. Returns the first log index of the new segment, so that the caller can write a checkpoint for
    /// it.
    pub fn seal(&self) -> Option<u64> {
        let mut state = self.shared.lock();
        if self.shared.write_rejection().is_some() || state.active().extent.end == SEGMENT_HEADER_SIZE as u64 {
            return None;
        }
        let base_index = self.roll(&mut state, Vec::new());
        state.check();
        Some(base_index)
    }
}
