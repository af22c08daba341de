//! A concurrency limit for TLS handshakes. After a leader change, all clients of a node may reconnect simultaneously.
//! Their handshakes are CPU-intensive, and the node's other tasks must not queue behind all of them.

use std::{io, thread::available_parallelism};

use tokio::{sync::Semaphore, task::yield_now};

/// The number of concurrent handshakes per core.
const PER_CORE: usize = 4;

/// Limits the number of concurrent handshakes. The others wait in FIFO order.
#[derive(Debug)]
pub(super) struct HandshakeLimiter(Semaphore);

impl HandshakeLimiter {
    pub(super) fn new() -> Self {
        Self::of(PER_CORE * available_parallelism().map_or(1, usize::from))
    }

    fn of(count: usize) -> Self {
        Self(Semaphore::new(count))
    }

    /// Runs the work under a permit. The permit is released immediately afterward, so a slow client does not delay
    /// others.
    ///
    /// # Errors
    /// Never fails, because the semaphore is never closed.
    pub(super) async fn work<T>(&self, work: impl FnOnce() -> T) -> io::Result<T> {
        let _turn = self.0.acquire().await.map_err(io::Error::other)?;
        // Yield to tasks that have become ready. Otherwise the next handshake would start immediately.
        yield_now().await;
        Ok(work())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering::Relaxed},
        },
        time::Duration,
    };

    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn other_tasks_wait_for_a_few_handshakes_and_not_for_all() {
        const HANDSHAKES: usize = 1_000;
        let turns = Arc::new(HandshakeLimiter::of(8));
        let done = Arc::new(AtomicUsize::new(0));
        for _ in 0..HANDSHAKES {
            let turns = turns.clone();
            let done = done.clone();
            tokio::spawn(async move { turns.work(|| done.fetch_add(1, Relaxed)).await.unwrap() });
        }
        // This task is one of the others.
        let mut before = 0;
        let all = async {
            while before < HANDSHAKES {
                yield_now().await;
                let now = done.load(Relaxed);
                assert!(now - before <= 16, "{} handshakes in a row", now - before);
                before = now;
            }
        };
        timeout(Duration::from_secs(20), all).await.unwrap();
    }
}
