//! How fast searches read: consumers come first.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

/// What all searches of a node read together in a second.
const BYTES_PER_SECOND: u64 = 32 << 20;
/// How many searches run at once on a node. The next one waits for its turn.
const SEARCHES_MAX: usize = 2;

/// The searches of a node.
#[derive(Debug)]
pub(crate) struct Pace {
    /// When what was read until now is paid for.
    free_at: Mutex<Instant>,
    turns: Semaphore,
}

impl Default for Pace {
    fn default() -> Self {
        Self { free_at: Mutex::new(Instant::now()), turns: Semaphore::new(SEARCHES_MAX) }
    }
}

impl Pace {
    /// Waits for the turn of a search, but not longer than this.
    pub(super) async fn turn(&self, wait_max: Duration) -> Option<SemaphorePermit<'_>> {
        tokio::time::timeout(wait_max, self.turns.acquire()).await.ok()?.ok()
    }

    /// Waits until so many bytes, which were read, are paid for.
    pub(super) async fn pay(&self, bytes: u64) {
        tokio::time::sleep(self.debt(bytes, Instant::now())).await;
    }

    fn debt(&self, bytes: u64, now: Instant) -> Duration {
        let mut free_at = self.free_at.lock();
        *free_at = (*free_at).max(now) + Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND as f64);
        free_at.saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_searches_share_one_pace() {
        let (pace, second) = (Pace::default(), Duration::from_secs(1));
        let now = Instant::now() + second;
        assert_eq!(pace.debt(BYTES_PER_SECOND, now), second);
        assert_eq!(pace.debt(BYTES_PER_SECOND, now), 2 * second);
        assert_eq!(pace.debt(BYTES_PER_SECOND, now + 9 * second), second, "what was not used is gone");
    }
}
