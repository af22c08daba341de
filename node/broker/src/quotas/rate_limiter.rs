//! A token-bucket rate limiter. The time is an argument: nothing in this module sleeps.

use std::time::Duration;

use tokio::time::Instant;

/// The burst size, as the time over which unused capacity accumulates.
const BURST_MAX: Duration = Duration::from_secs(1);
/// The maximum delay of a request. Clients consider a node dead after two or three seconds of silence, and group
/// members must be able to send heartbeats. So even a user who is far over quota gets one request per second on each
/// connection.
const DEBT_MAX: Duration = Duration::from_secs(1);

/// A rate limiter that tracks usage as the time that it takes at the permitted rate.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RateLimiter {
    /// The time at which all usage so far is paid off.
    paid: Option<Instant>,
}

impl RateLimiter {
    /// Consumes `units` at a permitted rate of `per_second`.
    pub(super) fn take(&mut self, units: u64, per_second: u64, now: Instant) {
        // `min` also returns the bound if the quotient is NaN.
        let seconds = (units as f64 / per_second as f64).min((BURST_MAX + DEBT_MAX).as_secs_f64());
        let saved = now.checked_sub(BURST_MAX).unwrap_or(now);
        let paid = self.paid.map_or(saved, |paid| paid.max(saved)) + Duration::from_secs_f64(seconds);
        self.paid = Some(paid.min(now + DEBT_MAX));
    }

    /// Returns the time until which the limit is exhausted, or `None` if capacity is available now.
    pub(super) fn until(&self, now: Instant) -> Option<Instant> {
        self.paid.filter(|paid| *paid > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the total that a client consumes in a minute if it takes `units` as often as it is allowed to.
    fn in_a_minute(units: u64, per_second: u64) -> u64 {
        let started = Instant::now();
        let mut rate = RateLimiter::default();
        let mut now = started;
        let mut taken = 0;
        while now - started < 60 * SECOND {
            rate.take(units, per_second, now);
            taken += units;
            now = rate.until(now).unwrap_or(now);
        }
        taken
    }

    #[test]
    fn usage_exceeds_the_rate_only_by_the_burst() {
        for units in [1, 7, 100] {
            let taken = in_a_minute(units, 100);
            assert!((6_000..=6_000 + 100 + units).contains(&taken), "{units}: {taken}");
        }
    }

    #[test]
    fn the_wait_is_bounded_however_much_was_taken_and_however_little_there_is() {
        let now = Instant::now();
        for (units, per_second) in [(u64::MAX, 1), (1 << 30, 1 << 10), (1, 0), (0, 0)] {
            let mut rate = RateLimiter::default();
            for _ in 0..10 {
                rate.take(units, per_second, now);
            }
            assert_eq!(rate.until(now), Some(now + DEBT_MAX), "{units} of {per_second}");
            assert_eq!(rate.until(now + DEBT_MAX), None);
        }
        assert_eq!(in_a_minute(1 << 30, 1), 60 << 30, "one request per second, regardless of size");
    }

    #[test]
    fn usage_below_the_rate_is_never_delayed() {
        let mut rate = RateLimiter::default();
        let mut now = Instant::now();
        for _ in 0..1_000 {
            rate.take(10, 100, now);
            assert_eq!(rate.until(now), None);
            now += SECOND / 10;
        }
    }
}
