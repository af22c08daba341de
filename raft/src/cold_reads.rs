//! Disk reads for consumers of old records.

use std::sync::Arc;

use quorate_log_engine::{ColdRead, Frame, ReadError, TimeLookup, TimeLookupStep};
use tokio::sync::Semaphore;

/// Maximum concurrent disk reads that a node runs for consumers; further ones wait. It is a fraction of the runtime's
/// 512 blocking threads, so that many readers of old records leave enough threads to Raft, the store and the opening of
/// logs.
const COLD_READS_MAX: usize = 64;
/// Maximum lookups by timestamp among them. The first one in a partition reads much, and each may decompress a batch.
const LOOKUPS_MAX: usize = 4;

/// An error while reading records.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The disk failed, or the log is damaged there.
    #[error(transparent)]
    Log(#[from] ReadError),
    /// The entries with this offset have been purged, or this replica has not received their replacement yet.
    #[error("this replica does not have offset {0}")]
    Missing(u64),
    /// The records are in the archive, and cannot be read there.
    #[error(transparent)]
    Archive(#[from] quorate_archive::ArchiveError),
    /// The read did not finish: it panicked, or the node is stopping.
    #[error("the read was aborted: {0}")]
    BrokenOff(String),
}

/// The reads of old records on one node, bounded in number. Raft's own reads do not wait here.
#[derive(Clone, Debug)]
pub struct ColdReads {
    all: Arc<Semaphore>,
    lookups: Arc<Semaphore>,
}

impl Default for ColdReads {
    /// Allows 64 concurrent reads, including 4 lookups by timestamp.
    fn default() -> Self {
        let [all, lookups] = [COLD_READS_MAX, LOOKUPS_MAX].map(|max| Arc::new(Semaphore::new(max)));
        Self { all, lookups }
    }
}

impl ColdReads {
    /// Runs a read off the async threads, once a slot is free.
    pub(crate) async fn run(&self, read: ColdRead) -> Result<Vec<Frame>, FetchError> {
        self.blocking(move || read.run()).await?.map_err(FetchError::Log)
    }

    /// Runs one step of a lookup off the async threads. The step is planned only when it has a slot, because a plan
    /// needs memory.
    pub(crate) async fn look_up(&self, plan: impl FnOnce() -> TimeLookup) -> Result<TimeLookupStep, FetchError> {
        let prepare = || {
            let lookup = plan();
            move || lookup.run()
        };
        self.in_lookup_slot(prepare).await?.map_err(FetchError::Log)
    }

    /// Runs work that may read or decompress off the async threads, in one of the slots for lookups.
    pub(crate) async fn decode<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, FetchError> {
        self.in_lookup_slot(|| work).await
    }

    async fn in_lookup_slot<T: Send + 'static, W: FnOnce() -> T + Send + 'static>(
        &self,
        prepare: impl FnOnce() -> W,
    ) -> Result<T, FetchError> {
        let turn = self.lookups.clone().acquire_owned().await;
        let turn = turn.map_err(|closed| FetchError::BrokenOff(closed.to_string()))?;
        let work = prepare();
        self.blocking(move || {
            let _turn = turn;
            work()
        })
        .await
    }

    /// Runs blocking work off the async threads, once a slot is free.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, FetchError> {
        let broken_off = |error: &dyn std::error::Error| FetchError::BrokenOff(error.to_string());
        let permit = self.all.clone().acquire_owned().await.map_err(|closed| broken_off(&closed))?;
        let run = move || {
            // Released by the thread itself, which keeps running even if the caller stops waiting.
            let _permit = permit;
            work()
        };
        tokio::task::spawn_blocking(run).await.map_err(|error| broken_off(&error))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering::SeqCst},
        mpsc,
    };

    use super::*;

    #[tokio::test]
    async fn a_read_that_panics_is_an_error_and_gives_its_room_back() {
        let reads = ColdReads::default();
        let broken = reads.blocking(|| panic!("a bug")).await;
        let Err(FetchError::BrokenOff(reason)) = broken.map(|(): ()| ()) else { panic!("no error") };
        assert!(reason.contains("panicked"), "{reason}");
        assert_eq!(reads.all.available_permits(), COLD_READS_MAX);
    }

    #[tokio::test]
    async fn no_more_than_the_bound_run_at_once_also_if_nobody_waits_for_them() {
        let reads = ColdReads::default();
        let running = Arc::new(AtomicUsize::new(0));
        let (release, released) = mpsc::channel::<()>();
        let released = Arc::new(Mutex::new(released));
        let read = || {
            let reads = reads.clone();
            let running = running.clone();
            let released = released.clone();
            tokio::spawn(async move {
                let work = move || {
                    running.fetch_add(1, SeqCst);
                    let _ = released.lock().unwrap().recv();
                };
                reads.blocking(work).await.unwrap();
            })
        };
        let tasks: Vec<_> = (0..2 * COLD_READS_MAX).map(|_| read()).collect();
        while running.load(SeqCst) < COLD_READS_MAX {
            tokio::task::yield_now().await;
        }
        tasks.iter().take(COLD_READS_MAX / 2).for_each(tokio::task::JoinHandle::abort);
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        assert_eq!(running.load(SeqCst), COLD_READS_MAX, "those that were given up still hold their room");
        drop(release);
        for task in tasks.into_iter().skip(COLD_READS_MAX / 2) {
            task.await.unwrap();
        }
        // The aborted reads free their slots, too.
        let all_back = reads.all.acquire_many(COLD_READS_MAX as u32);
        drop(tokio::time::timeout(std::time::Duration::from_secs(5), all_back).await.unwrap().unwrap());
    }
}
