//! Node-wide limits on the bytes per second of catch-up and of compaction, which would otherwise starve new appends.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_cluster_config::RateLimiter;
use tokio::time::Instant;

/// The burst allowed after a pause, expressed as time at the configured rate.
const BURST: Duration = Duration::from_millis(250);
/// Minimum bytes per step.
const STEP_MIN: usize = 16 << 10;

/// A rate limit that all clones share.
#[derive(Clone, Debug)]
pub struct BandwidthLimit {
    /// Bytes per second; 0 for no limit.
    rate: u64,
    limiter: Arc<Mutex<RateLimiter>>,
}

impl BandwidthLimit {
    /// Creates a limit in bytes per second, shared by all clones; 0 for no limit.
    #[must_use]
    pub fn new(bytes_per_second: u64) -> Self {
        Self { rate: bytes_per_second, limiter: Arc::new(Mutex::new(RateLimiter::new(BURST))) }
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
        self.limiter.lock().take(bytes, self.rate as f64, now.into_std()).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_clones_share_the_rate() {
        let limit = BandwidthLimit::new(1 << 20);
        let now = Instant::now() + BURST;
        let due = (0..128).fold(now, |_, _| limit.clone().due(now, 64 << 10));
        assert_eq!(due, now + Duration::from_secs(8) - BURST, "8 MiB");
    }

    #[test]
    fn without_a_rate_nothing_is_divided() {
        assert_eq!(BandwidthLimit::new(0).step(1 << 20), 1 << 20);
    }

    #[test]
    fn steps_are_short_at_a_low_rate() {
        assert_eq!(BandwidthLimit::new(256 << 10).step(1 << 20), 64 << 10);
        assert_eq!(BandwidthLimit::new(1).step(1 << 20), STEP_MIN);
        assert_eq!(BandwidthLimit::new(1 << 30).step(1 << 20), 1 << 20);
    }
}
