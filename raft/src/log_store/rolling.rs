//! Time-based segment rolling, so that retention can delete old records while new ones keep arriving.
//!
//! Time is divided into windows of equal length, and no segment contains records from two windows: the active segment
//! is sealed just before the first entry of the next window. The decision uses the leader timestamps in the log, so all
//! replicas seal their segments at the same entries. No clock is read, so an idle partition starts no new segment.
//!
//! Compaction can also ask for a new segment, with an entry that begins it on all replicas.

use std::time::Duration;

use quorate_log_engine::{Completion, Frame, FrameKind};
use quorate_partition_state::compaction::Step;

use super::LogStore;
use crate::clock::CLOCKS_APART_MAX_MS;

/// The time windows of one log.
#[derive(Debug)]
pub(super) struct TimeWindows {
    /// `None` if segments are not sealed by age.
    length_ms: Option<i64>,
    /// The start of the first window. It differs between partitions, so that they do not all seal segments at the same
    /// time.
    phase_ms: i64,
    /// The leader time that decides the window of the last entry; 0 if there is none.
    last_ms: i64,
}

impl TimeWindows {
    /// For a log whose greatest leader time is `last_ms`.
    pub(super) fn after(last_ms: i64) -> Self {
        Self { length_ms: None, phase_ms: 0, last_ms }
    }

    /// Counts an entry with this leader time, and returns true if it starts a new window.
    fn advance_to(&mut self, time_ms: i64) -> bool {
        // Leader times go back a little between two entries that were proposed concurrently. If they go back further, a
        // clock was wrong before or is wrong now: then the two entries should not share a segment.
        let went_back = time_ms < self.last_ms.saturating_sub(CLOCKS_APART_MAX_MS);
        if time_ms == 0 || (time_ms <= self.last_ms && !went_back) {
            return false;
        }
        let before_ms = std::mem::replace(&mut self.last_ms, time_ms);
        self.length_ms.is_some_and(|length| {
            let window = |time_ms: i64| time_ms.saturating_sub(self.phase_ms).div_euclid(length);
            went_back || window(time_ms) != window(before_ms)
        })
    }

    /// Splits the frames, in order, at window boundaries and before entries that seal. The first part may be empty.
    fn cut(&mut self, frames: Vec<Frame>) -> Vec<Vec<Frame>> {
        let mut parts = vec![Vec::new()];
        for frame in frames {
            if self.advance_to(frame.leader_time_ms) || seals(&frame) {
                parts.push(Vec::new());
            }
            let last = parts.len() - 1;
            parts[last].push(frame);
        }
        parts
    }
}

fn seals(frame: &Frame) -> bool {
    frame.kind == FrameKind::Compaction && Step::seals(&frame.payload)
}

impl LogStore {
    /// Limits each segment to one time window of this length from now on. `seed` is the same on all replicas of a
    /// partition and differs between partitions.
    pub(crate) fn seal_by_age(&self, window: Option<Duration>, seed: u64) {
        let length_ms = window.map(|length| i64::try_from(length.as_millis()).unwrap_or(i64::MAX).max(1));
        let phase_ms = length_ms.map_or(0, |length| (seed % length.unsigned_abs()).cast_signed());
        let mut windows = self.shared.windows.lock();
        windows.length_ms = length_ms;
        windows.phase_ms = phase_ms;
    }

    /// Begins a new segment, with a checkpoint.
    pub(crate) fn seal(&self) {
        let _order = self.shared.order.lock();
        if let Some(base_index) = self.shared.log.seal() {
            self.checkpoint(base_index);
        }
    }

    /// Appends frames, and seals the active segment where its window ends. Called with `order` held.
    pub(super) fn append_by_age(&self, frames: Vec<Frame>, done: Completion) {
        let log = &self.shared.log;
        let mut parts = self.shared.windows.lock().cut(frames).into_iter();
        let mut last = parts.next().unwrap_or_default();
        let mut new_segments = Vec::new();
        for next in parts {
            if !last.is_empty() {
                new_segments.extend(log.append(last, Box::new(|_| ())));
            }
            // In a segment without records there is nothing for retention to delete.
            let has_records = log.segments().last().is_some_and(|active| active.base_offset < log.end_offset());
            if has_records || next.first().is_some_and(seals) {
                new_segments.extend(log.seal());
            }
            last = next;
        }
        new_segments.extend(log.append(last, done));
        new_segments.into_iter().for_each(|base_index| self.checkpoint(base_index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begins(length_ms: Option<i64>, times_ms: &[i64]) -> Vec<i64> {
        let mut windows = TimeWindows { length_ms, phase_ms: 3, last_ms: 1_000_000 };
        times_ms.iter().copied().filter(|time_ms| windows.advance_to(*time_ms)).collect()
    }

    #[test]
    fn a_window_begins_with_the_first_entry_in_it() {
        let times = [1_000_001, 1_000_002, 1_000_003, 1_000_009, 1_000_013, 0, 1_000_014, 1_000_050, 1_000_051];
        assert_eq!(begins(Some(10), &times), [1_000_003, 1_000_013, 1_000_050]);
        assert_eq!(begins(None, &times), []);
    }

    #[test]
    fn times_that_go_back_a_little_begin_nothing_and_wrong_ones_end_the_segment() {
        assert_eq!(begins(Some(10), &[1_000_003, 1_000_002, 1_000_004, 1_000_001]), [1_000_003]);
        // A clock that was two days ahead, and is right again.
        let ahead = 1_000_000 + 2 * 86_400_000;
        assert_eq!(begins(Some(100_000_000), &[1_000_001, ahead, ahead + 1, 1_000_002, 1_000_004]), [ahead, 1_000_002]);
        assert_eq!(begins(Some(10), &[i64::MAX, i64::MIN]), [i64::MAX, i64::MIN]);
    }
}
