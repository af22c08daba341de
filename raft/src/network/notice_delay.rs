//! The time for which a commit notification waits for the next entries, which carry the same information. Pure.
//!
//! With sparse appends, a notification of its own doubles the messages of a record. So it waits longer while records
//! keep arriving, unless something on the follower waits for it.

use std::time::Duration;

use tokio::time::Instant;

pub(super) const DELAY_MIN: Duration = Duration::from_millis(100);
const DELAY_MAX: Duration = Duration::from_secs(3);
/// A notification waits for this many average intervals between appends.
const INTERVALS: u32 = 4;

/// The pace of the appends of one replication session.
#[derive(Debug, Default)]
pub(super) struct NoticeDelay {
    last_append: Option<Instant>,
    /// The moving average of the intervals since the last pause.
    interval: Duration,
}

impl NoticeDelay {
    /// Records that entries were sent. Followers act on entries without records, so those restart the measurement.
    pub(super) fn record(&mut self, has_only_records: bool, now: Instant) {
        let interval = self.last_append.map(|last| now.duration_since(last));
        self.interval = match interval {
            Some(interval) if has_only_records && interval < DELAY_MAX => (self.interval + interval) / 2,
            _ => Duration::ZERO,
        };
        self.last_append = has_only_records.then_some(now);
    }

    pub(super) fn get(&self, has_readers: impl FnOnce() -> bool) -> Duration {
        let delay = (self.interval * INTERVALS).min(DELAY_MAX);
        if delay <= DELAY_MIN || has_readers() { DELAY_MIN } else { delay }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the delay after appends at these times. All times are in milliseconds.
    fn delay_after(times: &[u64], ends_with_records: bool, has_readers: bool) -> u128 {
        let began = Instant::now();
        let mut delay = NoticeDelay::default();
        for time in times {
            delay.record(ends_with_records || Some(time) != times.last(), began + Duration::from_millis(*time));
        }
        delay.get(|| has_readers).as_millis()
    }

    #[test]
    fn only_sparse_records_without_readers_wait_long() {
        assert_eq!(delay_after(&[0, 1_000], true, false), 2_000);
        assert_eq!(delay_after(&[0, 2_000, 4_000], true, false), 3_000);
        assert_eq!(delay_after(&[0, 1_000], true, true), 100);
        assert_eq!(delay_after(&[0, 1_000, 2_000], false, false), 100);
        for times in [&[0][..], &[0, 5, 10], &[0, 1_000, 9_000]] {
            assert_eq!(delay_after(times, true, false), 100, "{times:?}");
        }
    }
}
