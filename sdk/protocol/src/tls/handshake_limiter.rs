//! Turns for the work of handshakes. After a change of leader, all clients of a node may come back at once. Their handshakes take the
//! processors for a while, and the other tasks of the node must not stand in line behind all of them.

use std::{io, thread::available_parallelism};

use tokio::{sync::Semaphore, task::yield_now};

/// Handshakes that are worked on at the same time, for each core.
const PER_CORE: usize = 4;

/// Lets a few handshakes be worked on at a time. The others wait in the order in which they came.
#[derive(Debug)]
pub(super) struct Turns(Semaphore);

impl Turns {
    pub(super) fn new() -> Self {
        Self::of(PER_CORE * available_parallelism().map_or(1, usize::from))
    }

    fn of(count: usize) -> Self {
        Self(Semaphore::new(count))
    }

    /// Does the work in its turn. The turn ends with it: a client that takes its time for what comes next holds up nobody.
    ///
    /// # Errors
    /// Never, as long as the turns exist.
    pub(super) async fn work<T>(&self, work: impl FnOnce() -> T) -> io::Result<T> {
        let _turn = self.0.acquire().await.map_err(io::Error::other)?;
        // Lets those tasks go first that are ready by now. Without that, the next handshake would begin at once.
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
        let (turns, done) = (Arc::new(Turns::of(8)), Arc::new(AtomicUsize::new(0)));
        for _ in 0..HANDSHAKES {
            let (turns, done) = (turns.clone(), done.clone());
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
