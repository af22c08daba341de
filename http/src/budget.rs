//! The memory for bodies and answers.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use crate::problem::Problem;

/// How long a request waits for memory.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a reader waits that could answer with what it has.
const SHORT_WAIT_MAX: Duration = Duration::from_millis(20);

/// Bytes that may be in memory at once. What is claimed is free again once the claim is dropped.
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

    /// Waits until so many bytes are free, or all of them if there are fewer.
    pub(crate) async fn claim(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Problem> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.all);
        match timeout(self.wait_max, self.free.clone().acquire_many_owned(bytes)).await {
            Ok(Ok(claim)) => Ok(claim),
            _ => Err(Problem::overloaded(
                "other requests have all memory for HTTP: try again, send fewer at once, or raise limits.http_bytes_in_flight",
            )),
        }
    }

    /// Waits for the right to exceed the budget. Without it, bodies that hold memory and need more would all wait for each other.
    pub(crate) async fn overdraft(&self) -> Option<OwnedSemaphorePermit> {
        self.overdraft.clone().acquire_owned().await.ok()
    }
}

/// The part of a budget that readers may have. However slow they are, the rest is left for those who write.
#[derive(Clone, Debug)]
pub(crate) struct ReadersBudget {
    whole: ByteBudget,
    part: ByteBudget,
}

/// Memory of a reader. It is free again once this is dropped.
#[derive(Debug)]
pub(crate) struct ReadersClaim([OwnedSemaphorePermit; 2]);

impl ReadersBudget {
    /// Half of a budget.
    pub(crate) fn half_of(whole: &ByteBudget) -> Self {
        Self { whole: whole.clone(), part: ByteBudget::new(whole.all as usize / 2) }
    }

    /// The same memory for a reader that holds some of it: others may be waiting for that, so its claims give up soon.
    pub(crate) fn impatient(&self) -> Self {
        let impatient = |budget: &ByteBudget| ByteBudget { wait_max: SHORT_WAIT_MAX, ..budget.clone() };
        Self { whole: impatient(&self.whole), part: impatient(&self.part) }
    }

    /// Waits until so many bytes are free, or all of the part if there are fewer.
    pub(crate) async fn claim(&self, bytes: usize) -> Result<ReadersClaim, Problem> {
        let part = self.part.claim(bytes).await?;
        let whole = self.whole.claim(part.num_permits()).await?;
        Ok(ReadersClaim([part, whole]))
    }
}

impl ReadersClaim {
    /// Keeps the memory for these bytes for as long as any part of them is needed, and gives back the rest.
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
