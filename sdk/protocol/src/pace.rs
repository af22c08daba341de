//! A minimum transfer rate for the remote end of a stream. The caller passes the time in; nothing blocks here.

use std::time::Duration;

use quorate_cluster_config::limits::{CLIENT_BYTES_PER_SECOND_MIN, CLIENT_STALLED_MAX};
use tokio::time::Instant;

/// A time budget for the remote end of a stream. The budget drains while the remote end is expected to read or write.
/// Transferred bytes refill it, but never beyond its initial size, so earlier speed does not allow a longer stall.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    timeout: Duration,
    /// The number of bytes that adds one second to the budget. With `None`, a single byte refills it completely.
    bytes_per_second: Option<u32>,
    /// The deadline, while the remote end is being waited for.
    until: Option<Instant>,
}

impl Pace {
    pub(crate) fn new(timeout: Duration, bytes_per_second: Option<u32>) -> Self {
        Self { timeout, bytes_per_second, until: None }
    }

    /// Times out only after this long without any progress.
    #[must_use]
    pub fn any(timeout: Duration) -> Self {
        Self::new(timeout, None)
    }

    /// The pace that a node requires of clients: at least [`CLIENT_BYTES_PER_SECOND_MIN`] on average, and no stall as
    /// long as [`CLIENT_STALLED_MAX`].
    #[must_use]
    pub fn of_clients() -> Self {
        Self::new(CLIENT_STALLED_MAX, Some(CLIENT_BYTES_PER_SECOND_MIN))
    }

    /// Starts or continues waiting. Returns the deadline by which the remote end must make progress.
    pub fn wait(&mut self, now: impl FnOnce() -> Instant) -> Instant {
        *self.until.get_or_insert_with(|| now() + self.timeout)
    }

    /// Records that the remote end has read or written this many bytes.
    pub fn moved(&mut self, bytes: usize, now: impl FnOnce() -> Instant) {
        let Some(until) = &mut self.until else { return };
        let now = now();
        let most = now + self.timeout;
        *until = match self.bytes_per_second {
            Some(rate) => most.min((*until).max(now) + Duration::from_secs_f64(bytes as f64 / f64::from(rate))),
            None => most,
        };
    }

    /// Stops waiting, because the remote end has nothing left to transfer.
    pub fn rest(&mut self) {
        self.until = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the time until a client that transfers `bytes` at the end of each interval times out, or an hour if it
    /// never does.
    fn lasts(mut pace: Pace, interval: Duration, bytes: usize) -> Duration {
        let began = Instant::now();
        let mut now = began;
        while now - began < 3600 * SECOND {
            let until = pace.wait(|| now);
            if until < now + interval {
                return until - began;
            }
            now += interval;
            pace.moved(bytes, || now);
        }
        now - began
    }

    #[test]
    fn who_is_fast_enough_on_average_is_never_given_up_and_who_is_too_slow_soon() {
        let rate = CLIENT_BYTES_PER_SECOND_MIN as usize;
        for (interval, bytes, is_kept) in [
            (SECOND, rate, true),
            (SECOND, rate / 2, false),
            (9 * SECOND, 9 * rate, true),
            (9 * SECOND, 6 * rate, false),
            (11 * SECOND, 100 * rate, false),
            (SECOND / 100, 1, false),
        ] {
            let lasted = lasts(Pace::of_clients(), interval, bytes);
            println!("{bytes} bytes each {interval:?}: {lasted:?}");
            assert_eq!(lasted >= 3600 * SECOND, is_kept, "{bytes} bytes each {interval:?}: {lasted:?}");
            assert!(is_kept || lasted <= 40 * SECOND, "{bytes} bytes each {interval:?}: {lasted:?}");
        }
    }

    #[test]
    fn without_a_rate_only_those_are_given_up_that_stand_still() {
        assert!(lasts(Pace::any(10 * SECOND), 9 * SECOND, 1) >= 3600 * SECOND);
        assert_eq!(lasts(Pace::any(10 * SECOND), 11 * SECOND, 1 << 30), 10 * SECOND);
    }

    #[test]
    fn the_budget_is_capped_and_resets_after_a_rest() {
        let now = Instant::now();
        let mut pace = Pace::of_clients();
        assert_eq!(pace.wait(|| now), now + CLIENT_STALLED_MAX);
        pace.moved(1 << 30, || now + SECOND);
        assert_eq!(pace.wait(|| now + SECOND), now + SECOND + CLIENT_STALLED_MAX);
        pace.rest();
        pace.moved(1 << 30, || now + 60 * SECOND);
        assert_eq!(pace.wait(|| now + 100 * SECOND), now + 100 * SECOND + CLIENT_STALLED_MAX);
    }
}
