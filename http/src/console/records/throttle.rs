//! Rate and concurrency limits for searches, so that consumers take priority.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_cluster_config::RateLimiter;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::problem::Problem;

/// The maximum time that a search waits for a slot.
const TURN_TIME: Duration = Duration::from_secs(10);
/// The combined read rate of all searches on a node.
const BYTES_PER_SECOND: u64 = 32 << 20;
/// The maximum number of concurrent searches on a node. Further searches wait.
const SEARCHES_MAX: usize = 2;

/// The limits shared by all searches on a node.
#[derive(Debug)]
pub(crate) struct Throttle {
    rate: Mutex<RateLimiter>,
    turns: Arc<Semaphore>,
}

impl Default for Throttle {
    fn default() -> Self {
        Self { rate: Mutex::new(RateLimiter::new(Duration::ZERO)), turns: Arc::new(Semaphore::new(SEARCHES_MAX)) }
    }
}

impl Throttle {
    /// Waits for a search slot.
    pub(crate) async fn turn(&self) -> Result<OwnedSemaphorePermit, Problem> {
        let turn = tokio::time::timeout(TURN_TIME, self.turns.clone().acquire_owned()).await.ok().and_then(Result::ok);
        turn.ok_or_else(|| {
            Problem::overloaded("this node is busy with other searches: try again, or search on another node")
        })
    }

    /// Accounts for bytes that were read, and sleeps as long as the rate limit requires.
    pub(crate) async fn pay(&self, bytes: u64) {
        tokio::time::sleep(self.debt(bytes, Instant::now())).await;
    }

    fn debt(&self, bytes: u64, now: Instant) -> Duration {
        self.rate.lock().take(bytes, BYTES_PER_SECOND as f64, now).saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_searches_share_one_pace() {
        let throttle = Throttle::default();
        let second = Duration::from_secs(1);
        let now = Instant::now() + second;
        assert_eq!(throttle.debt(BYTES_PER_SECOND, now), second);
        assert_eq!(throttle.debt(BYTES_PER_SECOND, now), 2 * second);
        assert_eq!(throttle.debt(BYTES_PER_SECOND, now + 9 * second), second, "what was not used is gone");
    }
}
