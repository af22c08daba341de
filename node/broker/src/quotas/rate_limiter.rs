//! How long somebody has to wait who uses more a second than he may. Time is an argument: nothing waits here.

use std::time::Duration;

use tokio::time::Instant;

/// What was not used for so long may be used at once.
const SAVED_MAX: Duration = Duration::from_secs(1);
/// The most that a request is held back. Clients that hear nothing for two or three seconds give a node up, and members of consumer
/// groups must be heard. So even who is far beyond his quota gets one request a second on each connection.
const DEBT_MAX: Duration = Duration::from_secs(1);

/// What was used, as the time in which it may be used.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rate {
    /// When all of it is paid for.
    paid: Option<Instant>,
}

impl Rate {
    /// Counts units, of which there are so many a second.
    pub(super) fn take(&mut self, units: u64, per_second: u64, now: Instant) {
        // The smaller one, also if this is no number.
        let seconds = (units as f64 / per_second as f64).min((SAVED_MAX + DEBT_MAX).as_secs_f64());
        let saved = now.checked_sub(SAVED_MAX).unwrap_or(now);
        let paid = self.paid.map_or(saved, |paid| paid.max(saved)) + Duration::from_secs_f64(seconds);
        self.paid = Some(paid.min(now + DEBT_MAX));
    }

    /// Until when there is nothing more to use; `None` if there is something now.
    pub(super) fn until(&self, now: Instant) -> Option<Instant> {
        self.paid.filter(|paid| *paid > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The units that somebody takes in a minute who always takes so many as soon as he may.
    fn in_a_minute(units: u64, per_second: u64) -> u64 {
        let began = Instant::now();
        let (mut rate, mut now, mut taken) = (Rate::default(), began, 0);
        while now - began < 60 * SECOND {
            rate.take(units, per_second, now);
            taken += units;
            now = rate.until(now).unwrap_or(now);
        }
        taken
    }

    #[test]
    fn nobody_gets_more_than_his_rate_but_for_what_he_has_saved_up() {
        for units in [1, 7, 100] {
            let taken = in_a_minute(units, 100);
            assert!((6_000..=6_000 + 100 + units).contains(&taken), "{units}: {taken}");
        }
    }

    #[test]
    fn the_wait_is_bounded_however_much_was_taken_and_however_little_there_is() {
        let now = Instant::now();
        for (units, per_second) in [(u64::MAX, 1), (1 << 30, 1 << 10), (1, 0), (0, 0)] {
            let mut rate = Rate::default();
            for _ in 0..10 {
                rate.take(units, per_second, now);
            }
            assert_eq!(rate.until(now), Some(now + DEBT_MAX), "{units} of {per_second}");
            assert_eq!(rate.until(now + DEBT_MAX), None);
        }
        assert_eq!(in_a_minute(1 << 30, 1), 60 << 30, "one a second, whatever it is");
    }

    #[test]
    fn who_stays_below_never_waits() {
        let (mut rate, mut now) = (Rate::default(), Instant::now());
        for _ in 0..1_000 {
            rate.take(10, 100, now);
            assert_eq!(rate.until(now), None);
            now += SECOND / 10;
        }
    }
}
