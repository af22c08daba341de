//! Timers for background tasks.

use std::{sync::LazyLock, time::Duration};

use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// The instant at which all timers tick.
static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Creates a timer that ticks immediately and then once per period. Missed ticks are skipped, so that a slow iteration
/// is not followed by a burst.
///
/// All timers tick at the same instants, as far as their periods allow. An idle node then wakes up once for many tasks,
/// which matters because a wake-up costs more than the work of most tasks.
#[must_use]
pub fn every(period: Duration) -> Interval {
    let mut ticks = interval_at(last_tick(period), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

/// Returns the instant of the latest tick of timers with this period.
#[must_use]
pub fn last_tick(period: Duration) -> Instant {
    // Before the first use, so that the epoch is not later than the present.
    LazyLock::force(&EPOCH);
    tick_before(Instant::now(), period)
}

/// Returns the latest tick of timers with this period that is not after `instant`.
pub(crate) fn tick_before(instant: Instant, period: Duration) -> Instant {
    let elapsed = instant - *EPOCH;
    instant - Duration::from_nanos_u128(elapsed.as_nanos() % period.as_nanos().max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn loops_that_began_at_different_times_tick_at_the_same_moments() {
        let short = Duration::from_millis(10);
        let long = Duration::from_millis(40);
        let mut often = every(short);
        tokio::time::sleep(short / 2).await;
        let mut rarely = every(long);
        rarely.tick().await;
        let together = rarely.tick().await;
        let mut last = often.tick().await;
        while last < together {
            last = often.tick().await;
        }
        assert_eq!((last - together).as_nanos() % short.as_nanos(), 0);
    }
}
