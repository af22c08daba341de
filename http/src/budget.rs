//! The memory budget for request and response bodies.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::spawn_blocking,
    time::timeout,
};

use crate::problem::Problem;

/// The maximum time that a request waits for memory.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// The maximum wait of a reader that could already respond with partial results.
const SHORT_WAIT_MAX: Duration = Duration::from_millis(20);
/// The maximum number of threads that decompress and encode records.
const DECODERS_MAX: usize = 2;

/// A limit on bytes in memory. Dropping a claim releases its bytes.
#[derive(Clone, Debug)]
pub(crate) struct ByteBudget {
    free: Arc<Semaphore>,
    all: u32,
    /// Lets one body at a time grow beyond the budget.
    overdraft: Arc<Semaphore>,
    wait_max: Duration,
}

impl ByteBudget {
    pub(crate) fn new(bytes: usize) -> Self {
        let all = u32::try_from(bytes).unwrap_or(u32::MAX);
        Self {
            free: Arc::new(Semaphore::new(all as usize)),
            all,
            overdraft: Arc::new(Semaphore::new(1)),
            wait_max: WAIT_MAX,
        }
    }

    /// Waits until `bytes` are free, capped at the size of the budget.
    pub(crate) async fn claim(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Problem> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.all);
        match timeout(self.wait_max, self.free.clone().acquire_many_owned(bytes)).await {
            Ok(Ok(claim)) => Ok(claim),
            _ => Err(exhausted()),
        }
    }

    /// Waits for the permit to exceed the budget. Without it, uploads that hold memory and need more would deadlock.
    pub(crate) async fn overdraft(&self) -> Option<OwnedSemaphorePermit> {
        self.overdraft.clone().acquire_owned().await.ok()
    }
}

/// The share of a budget that readers may use. The rest stays available to writers, however slow the readers are.
///
/// A read that needs more than the whole share, because of one huge record or window, gets the overdraft instead. Only
/// one read has it at a time.
#[derive(Clone, Debug)]
pub(crate) struct ReadersBudget {
    whole: ByteBudget,
    part: ByteBudget,
    /// The slots for decoding outside the async threads.
    decoders: Arc<Semaphore>,
}

/// A reader's memory reservation, released on drop.
#[derive(Debug)]
pub(crate) struct ReadersClaim {
    /// The same number of bytes in the share and in the whole budget.
    permits: [OwnedSemaphorePermit; 2],
    overdraft: Option<OwnedSemaphorePermit>,
    part: ByteBudget,
}

impl ReadersBudget {
    /// Half of a budget.
    pub(crate) fn half_of(whole: &ByteBudget) -> Self {
        let decoders = Arc::new(Semaphore::new(DECODERS_MAX));
        Self { whole: whole.clone(), part: ByteBudget::new(whole.all as usize / 2), decoders }
    }

    /// Returns the size of the readers' share.
    pub(crate) fn bytes_max(&self) -> usize {
        self.part.all as usize
    }

    /// Returns the same budget with a short timeout, for a reader that already holds memory that others may be waiting
    /// for.
    pub(crate) fn with_short_timeout(&self) -> Self {
        let with_short_timeout = |budget: &ByteBudget| ByteBudget { wait_max: SHORT_WAIT_MAX, ..budget.clone() };
        Self { whole: with_short_timeout(&self.whole), part: with_short_timeout(&self.part), ..self.clone() }
    }

    /// Waits until `bytes` are free, or for the overdraft if they exceed the readers' share.
    pub(crate) async fn claim(&self, bytes: usize) -> Result<ReadersClaim, Problem> {
        let overdraft = match bytes > self.part.all as usize {
            true => {
                Some(timeout(self.part.wait_max, self.part.overdraft()).await.ok().flatten().ok_or_else(exhausted)?)
            }
            false => None,
        };
        let part = self.part.claim(if overdraft.is_some() { 0 } else { bytes }).await?;
        let whole = self.whole.claim(part.num_permits()).await?;
        Ok(ReadersClaim { permits: [part, whole], overdraft, part: self.part.clone() })
    }

    /// Runs `work` outside the async threads, once a slot is free.
    pub(crate) async fn decode<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let slot = self.decoders.clone().acquire_owned().await;
        let work = move || {
            // Released by the thread itself, which keeps running even if the client disconnects.
            let _slot = slot;
            work()
        };
        spawn_blocking(work).await.map_err(|error| Problem::internal(format!("decoding was aborted: {error}")))
    }
}

impl ReadersClaim {
    /// Grows the reservation to at least `bytes` if that needs no waiting. Readers that waited while they hold memory
    /// would deadlock.
    pub(crate) fn try_grow(&mut self, bytes: usize) -> bool {
        if self.overdraft.is_some() || self.try_cover(bytes) {
            return true;
        }
        if bytes > self.part.all as usize {
            self.overdraft = self.part.overdraft.clone().try_acquire_owned().ok();
        }
        self.overdraft.is_some()
    }

    /// Grows the reservation within the share.
    fn try_cover(&mut self, bytes: usize) -> bool {
        let [part, whole] = &mut self.permits;
        if bytes <= part.num_permits() {
            return true;
        }
        let Ok(missing) = u32::try_from(bytes - part.num_permits()) else { return false };
        let more = |held: &OwnedSemaphorePermit| held.semaphore().clone().try_acquire_many_owned(missing).ok();
        let Some((of_part, of_whole)) = more(part).and_then(|of_part| Some((of_part, more(whole)?))) else {
            return false;
        };
        part.merge(of_part);
        whole.merge(of_whole);
        true
    }

    /// Releases all but `bytes`.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        let is_covered = self.try_cover(bytes);
        if is_covered {
            self.overdraft = None;
        }
        let kept = if self.overdraft.is_some() { 0 } else { bytes };
        for permit in &mut self.permits {
            drop(permit.split(permit.num_permits().saturating_sub(kept)));
        }
    }

    /// Ties the reservation to the lifetime of `bytes`.
    pub(crate) fn hold(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Held { bytes, _claim: self })
    }
}

/// Returns the error for a request that gets no memory.
pub(crate) fn exhausted() -> Problem {
    Problem::overloaded(
        "the HTTP memory budget is exhausted: retry, send fewer concurrent requests, or raise limits.http_bytes_in_flight",
    )
}

/// Bytes together with the claim on their memory.
struct Held {
    bytes: Bytes,
    _claim: ReadersClaim,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
