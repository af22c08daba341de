//! A node-wide rate limit for sending old entries to lagging replicas. Without it, catch-up traffic would starve new
//! appends.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// The burst allowed after a pause, expressed as time at the configured rate.
const BURST: Duration = Duration::from_millis(250);
/// Minimum bytes per step.
const STEP_MIN: usize = 16 << 10;

/// A rate limit that all clones share.
#[derive(Clone, Debug)]
pub struct CatchUp {
    /// Bytes per second; 0 for no limit.
    rate: u64,
    /// The time at which the limit allows the next bytes.
    paid: Arc<Mutex<Option<Instant>>>,
}

impl CatchUp {
    /// Creates a limit in bytes per second, shared by all clones; 0 for no limit.
    #[must_use]
    pub fn new(bytes_per_second: u64) -> Self {
        Self { rate: bytes_per_second, paid: Arc::default() }
    }

    /// Returns the size of the next step: at most `wanted`, and small enough that no step takes much longer than a
    /// quarter of a second.
    pub(crate) fn step(&self, wanted: usize) -> usize {
        match self.rate {
            0 => wanted,
            rate => usize::try_from(rate / 4).unwrap_or(usize::MAX).clamp(STEP_MIN, wanted.max(STEP_MIN)),
        }
    }

    /// Waits until the limit allows these bytes.
    pub(crate) async fn spend(&self, bytes: u64) {
        let now = Instant::now();
        if let Some(due) = (self.rate > 0).then(|| self.due(now, bytes)).filter(|due| *due > now) {
            tokio::time::sleep_until(due).await;
        }
    }

    /// Counts bytes that are sent without waiting. Later senders wait for them.
    pub(crate) fn owe(&self, bytes: u64) {
        if self.rate > 0 {
            self.due(Instant::now(), bytes);
        }
    }

    /// Counts bytes that are sent now. Returns when the limit allows the next ones.
    fn due(&self, now: Instant, bytes: u64) -> Instant {
        let cost = Duration::from_secs_f64(bytes as f64 / self.rate as f64);
        let mut paid = self.paid.lock();
        // Unused time counts for one burst at most.
        let begun = paid.unwrap_or(now).max(now.checked_sub(BURST).unwrap_or(now));
        *paid.insert(begun + cost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_who_catch_up_share_the_rate() {
        let catch_up = CatchUp::new(1 << 20);
        let now = Instant::now();
        let sends = |times: u32| (0..times).fold(now, |_, _| catch_up.clone().due(now, 64 << 10));
        sends(32);
        assert_eq!(sends(96), now + Duration::from_secs(8), "8 MiB");
    }

    #[test]
    fn after_a_pause_no_more_than_a_burst_comes_at_once() {
        let catch_up = CatchUp::new(1 << 20);
        let now = Instant::now();
        catch_up.due(now, 1 << 20);
        let later = now + Duration::from_secs(3600);
        assert_eq!(catch_up.due(later, 1 << 20), later + Duration::from_millis(750));
    }

    #[test]
    fn without_a_rate_nothing_is_divided() {
        assert_eq!(CatchUp::new(0).step(1 << 20), 1 << 20);
    }

    #[test]
    fn steps_are_short_at_a_low_rate() {
        assert_eq!(CatchUp::new(256 << 10).step(1 << 20), 64 << 10);
        assert_eq!(CatchUp::new(1).step(1 << 20), STEP_MIN);
        assert_eq!(CatchUp::new(1 << 30).step(1 << 20), 1 << 20);
    }
}
