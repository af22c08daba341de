//! The retention policy: a pure function of a partition's segments and the agreed cluster time that selects the records
//! to delete.
//!
//! The age of a segment is determined by the greatest leader timestamp up to its end. This is correct as long as
//! leaders stamp entries with the agreed time. Entries from older builds carry the time of a single clock, which may
//! have been wrong:
//!
//! * A clock that was ahead makes all later segments look new. The individual timestamps of later entries then give a
//!   minimum age.
//! * A clock that was behind makes new records look old. So records that were already overdue when the cluster first
//!   had an agreed time are retained as if written at that moment: leaders of older builds had already deleted the
//!   records that were too old by their clocks.

use std::time::Duration;

use quorate_log_engine::SegmentInfo;

use crate::clock::{AgreedTime, CLOCKS_APART_MAX_MS};

/// The minimum to retain; whole segments beyond it are deleted. `None` retains everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// Records younger than this.
    pub time: Option<Duration>,
    /// The last so many bytes of a partition's log.
    pub bytes: Option<u64>,
}

/// The properties of a log that retention depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogView<'a> {
    /// Oldest first; the last one is the active one.
    pub(crate) segments: &'a [SegmentInfo],
    /// The first offset not yet committed.
    pub(crate) high_watermark: u64,
    /// The partition's end offset after the last entry.
    pub(crate) end_offset: u64,
    /// The greatest leader time of all entries, milliseconds since 1970; 0 if none has one.
    pub(crate) newest_ms: i64,
}

impl LogView<'_> {
    fn has_records(&self, at: usize) -> bool {
        let end_offset = self.segments.get(at + 1).map_or(self.end_offset, |next| next.base_offset);
        self.segments[at].base_offset < end_offset
    }

    /// The greatest leader time up to the end of a segment.
    fn ended_ms(&self, at: usize) -> i64 {
        self.segments.get(at + 1).map_or(self.newest_ms, |next| next.base_time_ms)
    }
}

/// The result of [`Retention::decide`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Delete the records before this offset. It is where the oldest segment to keep begins, or the high watermark if
    /// all segments are too old; never beyond the high watermark.
    KeepFrom(u64),
    /// Look up the own leader time of the first entry of the segment at this position, then decide again. The position
    /// after the last segment stands for the last entry of the log.
    LookAt(usize),
    /// The age of a segment cannot be determined from the log. Append an entry with the right time.
    Unknown,
}

/// Returns a duration in milliseconds.
pub(crate) fn ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Returns true if records are due for deletion, given that the newest was written at `ended_ms`.
#[must_use]
pub fn is_due(ended_ms: i64, kept: Duration, time: AgreedTime) -> bool {
    let due_ms = ended_ms.saturating_add(ms(kept));
    let was_overdue = due_ms.saturating_add(ms(kept / 10)) < time.since_ms;
    time.now_ms > if was_overdue { time.since_ms.saturating_add(ms(kept)) } else { due_ms }
}

impl Retention {
    /// The longest time that one segment may cover. Each record is then deleted at most a tenth of its retention late,
    /// or `interval` if that is more, provided that retention runs twice per `interval`.
    pub(crate) fn stretch(&self, interval: Duration) -> Option<Duration> {
        Some((self.time? / 10).max(interval) - interval / 2)
    }

    /// Decides which records to delete. Without a cluster time only the limit on bytes counts.
    ///
    /// `own_ms` returns the time that [`Decision::LookAt`] asks for: `None` if not looked up yet, `Some(None)` if no
    /// entry there has one.
    pub(crate) fn decide(
        &self,
        log: &LogView<'_>,
        time: Option<AgreedTime>,
        own_ms: impl Fn(usize) -> Option<Option<i64>>,
    ) -> Decision {
        let Some(last) = log.segments.len().checked_sub(1) else { return Decision::KeepFrom(0) };
        let mut bytes: u64 = log.segments.iter().map(|segment| segment.bytes).sum();
        for (at, segment) in log.segments.iter().enumerate() {
            let too_much = at < last && self.bytes.is_some_and(|kept| bytes - segment.bytes >= kept);
            let too_old = || match (self.time, time) {
                (Some(kept), Some(time)) => is_too_old(log, at, kept, time, &own_ms),
                _ => Ok(false),
            };
            match if too_much { Ok(true) } else { too_old() } {
                Ok(true) => bytes -= segment.bytes,
                Ok(false) => return Decision::KeepFrom(segment.base_offset.min(log.high_watermark)),
                Err(open) => return open,
            }
        }
        Decision::KeepFrom(log.high_watermark)
    }
}

fn is_too_old(
    log: &LogView<'_>,
    at: usize,
    kept: Duration,
    time: AgreedTime,
    own_ms: &impl Fn(usize) -> Option<Option<i64>>,
) -> Result<bool, Decision> {
    let ended_ms = log.ended_ms(at);
    if !log.has_records(at) || is_due(ended_ms, kept, time) {
        return Ok(true);
    }
    let latest_ms = time.now_ms.saturating_add(CLOCKS_APART_MAX_MS);
    let is_ahead = ended_ms > latest_ms;
    // No entry of a level segment has a later time than all before it. One of those may have come from a clock that was
    // ahead, by so little that real time has caught up with it.
    let is_level = |at: usize| log.has_records(at) && log.ended_ms(at) == log.segments[at].base_time_ms;
    let is_last = at + 1 == log.segments.len();
    if !is_ahead && !is_level(at) && (is_last || !is_level(at + 1)) {
        return Ok(false);
    }
    for later in at + 1..=log.segments.len() {
        match own_ms(later) {
            None => return Err(Decision::LookAt(later)),
            // As long as the greatest leader time is possible, only a cluster time outweighs it.
            Some(Some(own_ms)) if own_ms <= latest_ms && (is_ahead || own_ms >= time.since_ms) => {
                return Ok(is_due(own_ms, kept, time));
            }
            Some(_) => {}
        }
    }
    if is_ahead { Err(Decision::Unknown) } else { Ok(false) }
}

#[cfg(test)]
mod tests;
