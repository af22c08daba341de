//! The memory budget for request and response bodies.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use crate::problem::Problem;

/// The maximum time that a request waits for memory.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// The maximum wait of a reader that could already respond with partial results.
const SHORT_WAIT_MAX: Duration = Duration::from_millis(20);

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
            _ => Err(Problem::overloaded(
                "the HTTP memory budget is exhausted: retry, send fewer concurrent requests, or raise limits.http_bytes_in_flight",
            )),
        }
    }

    /// Waits for the permit to exceed the budget. Without it, uploads that hold memory and need more would deadlock.
    pub(crate) async fn overdraft(&self) -> Option<OwnedSemaphorePermit> {
        self.overdraft.clone().acquire_owned().await.ok()
    }
}

/// The share of a budget that readers may use. The rest stays available to writers, however slow the readers are.
#[derive(Clone, Debug)]
pub(crate) struct ReadersBudget {
    whole: ByteBudget,
    part: ByteBudget,
}

/// A reader's memory reservation, released on drop.
#[derive(Debug)]
pub(crate) struct ReadersClaim([OwnedSemaphorePermit; 2]);

impl ReadersBudget {
    /// Half of a budget.
    pub(crate) fn half_of(whole: &ByteBudget) -> Self {
        Self { whole: whole.clone(), part: ByteBudget::new(whole.all as usize / 2) }
    }

    /// Returns the same budget with a short timeout, for a reader that already holds memory that others may be waiting
    /// for.
    pub(crate) fn with_short_timeout(&self) -> Self {
        let with_short_timeout = |budget: &ByteBudget| ByteBudget { wait_max: SHORT_WAIT_MAX, ..budget.clone() };
        Self { whole: with_short_timeout(&self.whole), part: with_short_timeout(&self.part) }
    }

    /// Waits until `bytes` are free, capped at the readers' share.
    pub(crate) async fn claim(&self, bytes: usize) -> Result<ReadersClaim, Problem> {
        let part = self.part.claim(bytes).await?;
        let whole = self.whole.claim(part.num_permits()).await?;
        Ok(ReadersClaim([part, whole]))
    }
}

impl ReadersClaim {
    /// Ties the reservation to the lifetime of `bytes` and releases the excess.
    pub(crate) fn hold(mut self, bytes: Bytes) -> Bytes {
        for claim in &mut self.0 {
            drop(claim.split(claim.num_permits().saturating_sub(bytes.len())));
        }
        Bytes::from_owner(Held { bytes, _claim: self })
    }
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
