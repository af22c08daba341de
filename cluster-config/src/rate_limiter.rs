//! The token-bucket rate limiter behind all quotas and bandwidth limits. The time is an argument: nothing here sleeps.

use std::time::{Duration, Instant};

/// The debt of a limiter without a bound of its own. It keeps the arithmetic from overflowing.
const DEBT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// A rate limiter that tracks usage as the time that it takes at the permitted rate.
///
/// Usage is never rejected. It becomes a debt, for which the caller waits before its next step.
#[derive(Clone, Copy, Debug)]
pub struct RateLimiter {
    burst: Duration,
    debt_max: Duration,
    /// The time at which all usage so far is paid off; `None` before the first use.
    paid_at: Option<Instant>,
}

impl RateLimiter {
    /// Creates a limiter in which unused capacity accumulates for `burst` at most. It starts with a full burst.
    #[must_use]
    pub const fn new(burst: Duration) -> Self {
        Self { burst, debt_max: DEBT_MAX, paid_at: None }
    }

    /// Bounds every wait. Usage beyond that is forgiven, so large steps can exceed the rate.
    #[must_use]
    pub const fn with_debt_max(self, debt_max: Duration) -> Self {
        Self { debt_max, ..self }
    }

    /// Consumes `units` at a permitted rate of `per_second`. Returns the time at which they are paid off, which is in
    /// the past if the burst covers them.
    pub fn take(&mut self, units: u64, per_second: f64, now: Instant) -> Instant {
        // `min` also returns the bound if the quotient is NaN.
        let seconds = (units as f64 / per_second).min((self.burst + self.debt_max).as_secs_f64());
        let earliest = now.checked_sub(self.burst).unwrap_or(now);
        let from = self.paid_at.map_or(earliest, |paid_at| paid_at.max(earliest));
        let paid_at = (from + Duration::from_secs_f64(seconds)).min(now + self.debt_max);
        *self.paid_at.insert(paid_at)
    }

    /// Returns the time at which all usage so far is or was paid off, if there was any.
    #[must_use]
    pub fn paid_at(&self) -> Option<Instant> {
        self.paid_at
    }

    /// Returns the time until which the limit is exhausted, or `None` if capacity is available now.
    #[must_use]
    pub fn until(&self, now: Instant) -> Option<Instant> {
        self.paid_at.filter(|paid_at| *paid_at > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const BOUNDED: RateLimiter = RateLimiter::new(SECOND).with_debt_max(SECOND);

    /// Returns the total that a client consumes in a minute if it takes `units` as often as it is allowed to.
    fn in_a_minute(units: u64, per_second: u64) -> u64 {
        let started = Instant::now();
        let mut rate = BOUNDED;
        let mut now = started;
        let mut taken = 0;
        while now - started < 60 * SECOND {
            rate.take(units, per_second as f64, now);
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
            let mut rate = BOUNDED;
            for _ in 0..10 {
                rate.take(units, per_second as f64, now);
            }
            assert_eq!(rate.until(now), Some(now + SECOND), "{units} of {per_second}");
            assert_eq!(rate.until(now + SECOND), None);
        }
        assert_eq!(in_a_minute(1 << 30, 1), 60 << 30, "one request per second, regardless of size");
    }

    #[test]
    fn debts_add_up_and_a_pause_saves_only_the_burst() {
        let now = Instant::now() + SECOND;
        for burst in [Duration::ZERO, SECOND / 4] {
            let mut rate = RateLimiter::new(burst);
            assert_eq!(rate.take(100, 100.0, now), now + SECOND - burst);
            assert_eq!(rate.take(700, 100.0, now), now + 8 * SECOND - burst);
            let later = now + 3_600 * SECOND;
            assert_eq!(rate.take(100, 100.0, later), later + SECOND - burst);
        }
    }

    #[test]
    fn usage_below_the_rate_is_never_delayed() {
        let mut rate = BOUNDED;
        let mut now = Instant::now();
        for _ in 0..1_000 {
            rate.take(10, 100.0, now);
            assert_eq!(rate.until(now), None);
            now += SECOND / 10;
        }
    }
}
