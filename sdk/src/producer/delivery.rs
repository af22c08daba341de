//! Delivery futures: the acknowledgment of a record and of its batch.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, Waker},
};

use parking_lot::{Mutex, MutexGuard};
use quorate_cluster_config::PartitionIndex;

use super::error::ProduceError;

/// The partition and offset of an appended record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordMetadata {
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset.
    pub offset: u64,
    /// True if the batch had already been appended by an earlier attempt whose response was lost. The record is in the
    /// log only once.
    pub duplicate: bool,
}

/// A future that resolves when the record is durable on a majority of replicas, or has failed.
///
/// Dropping it does not cancel the record. If a dropped delivery fails, the producer's next `flush` or `close` returns
/// the error.
#[derive(Debug)]
#[must_use = "await it to get the record's offset, or drop it and let `flush` report errors"]
pub struct Delivery {
    batch: Arc<BatchCompletion>,
    /// The record's position in its batch.
    index: u32,
    waker_slot: Option<usize>,
    observed: bool,
}

/// The first offset of an acknowledged batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchAck {
    pub(super) base_offset: u64,
    pub(super) duplicate: bool,
}

/// The outcome of one batch, awaited by the deliveries of its records.
#[derive(Debug)]
pub(super) struct BatchCompletion {
    partition: PartitionIndex,
    /// Records of the batch so far.
    records: AtomicUsize,
    failures: Arc<UnobservedFailures>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    outcome: Option<Result<BatchAck, ProduceError>>,
    wakers: Vec<Option<Waker>>,
    /// Deliveries dropped before there was an outcome.
    dropped: u32,
}

/// The first error that no delivery showed to the caller.
#[derive(Debug, Default)]
pub(super) struct UnobservedFailures(Mutex<Option<ProduceError>>);

impl UnobservedFailures {
    /// The first error since the last call.
    pub(super) fn take(&self) -> Option<ProduceError> {
        self.0.lock().take()
    }

    fn add(&self, error: &ProduceError) {
        self.0.lock().get_or_insert_with(|| error.clone());
    }
}

impl BatchCompletion {
    pub(super) fn new(partition: PartitionIndex, failures: Arc<UnobservedFailures>) -> Self {
        Self { partition, records: AtomicUsize::new(0), failures, state: Mutex::default() }
    }

    pub(super) fn set_records(&self, records: usize) {
        self.records.store(records, Ordering::Relaxed);
    }

    pub(super) fn records(&self) -> usize {
        self.records.load(Ordering::Relaxed)
    }

    pub(super) fn delivery(self: &Arc<Self>, index: u32) -> Delivery {
        Delivery { batch: Arc::clone(self), index, waker_slot: None, observed: false }
    }

    /// Ends the batch. Only the first outcome counts.
    pub(super) fn complete(&self, outcome: Result<BatchAck, ProduceError>) {
        let wakers = {
            let mut state = self.lock();
            if state.outcome.is_some() {
                return;
            }
            if let (Err(error), 1..) = (&outcome, state.dropped) {
                self.failures.add(error);
            }
            state.outcome = Some(outcome);
            std::mem::take(&mut state.wakers)
        };
        wakers.into_iter().flatten().for_each(Waker::wake);
    }

    pub(super) fn is_complete(&self) -> bool {
        self.lock().outcome.is_some()
    }

    /// Waits for the outcome, success or failure.
    pub(super) async fn ended(&self) {
        let mut slot = None;
        std::future::poll_fn(|context| self.poll_outcome(&mut slot, context).map(|_| ())).await;
    }

    fn poll_outcome(&self, slot: &mut Option<usize>, context: &Context<'_>) -> Poll<Result<BatchAck, ProduceError>> {
        let mut state = self.lock();
        if let Some(outcome) = &state.outcome {
            return Poll::Ready(outcome.clone());
        }
        let index = *slot.get_or_insert(state.wakers.len());
        if index >= state.wakers.len() {
            state.wakers.resize(index + 1, None);
        }
        match state.wakers.get_mut(index) {
            Some(Some(waker)) => waker.clone_from(context.waker()),
            Some(empty) => *empty = Some(context.waker().clone()),
            None => {}
        }
        Poll::Pending
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Future for Delivery {
    type Output = Result<RecordMetadata, ProduceError>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        this.batch.poll_outcome(&mut this.waker_slot, context).map(|outcome| {
            this.observed = true;
            let BatchAck { base_offset, duplicate } = outcome?;
            let offset = base_offset + u64::from(this.index);
            Ok(RecordMetadata { partition: this.batch.partition, offset, duplicate })
        })
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        if self.observed {
            return;
        }
        let mut state = self.batch.lock();
        match &state.outcome {
            Some(Err(error)) => self.batch.failures.add(error),
            Some(Ok(_)) => {}
            None => {
                state.dropped += 1;
                if let Some(waker) = self.waker_slot.and_then(|slot| state.wakers.get_mut(slot)) {
                    *waker = None;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn batch() -> (Arc<BatchCompletion>, Arc<UnobservedFailures>) {
        let failures = Arc::new(UnobservedFailures::default());
        (Arc::new(BatchCompletion::new(4, Arc::clone(&failures))), failures)
    }

    #[tokio::test]
    async fn each_record_of_a_batch_learns_its_own_offset() {
        let (batch, _) = batch();
        let deliveries = [batch.delivery(0), batch.delivery(1)];
        let waiting = tokio::spawn(futures::future::join_all(deliveries));
        tokio::task::yield_now().await;
        batch.complete(Ok(BatchAck { base_offset: 10, duplicate: false }));
        let offsets: Vec<_> = waiting.await.into_iter().flatten().flatten().map(|metadata| metadata.offset).collect();
        assert_eq!(offsets, [10, 11]);
    }

    #[test]
    fn an_error_is_kept_for_flush_only_if_nobody_saw_it() {
        let (seen, failures) = batch();
        let delivery = seen.delivery(0);
        seen.complete(Err(ProduceError::Closed));
        assert_eq!(delivery.now_or_never(), Some(Err(ProduceError::Closed)));
        assert_eq!(failures.take(), None);

        let (dropped_before, failures) = batch();
        drop(dropped_before.delivery(0));
        assert_eq!(failures.take(), None);
        dropped_before.complete(Err(ProduceError::Closed));
        assert_eq!(failures.take(), Some(ProduceError::Closed));
        assert_eq!(failures.take(), None);

        let (dropped_after, failures) = batch();
        let delivery = dropped_after.delivery(0);
        dropped_after.complete(Err(ProduceError::Closed));
        drop(delivery);
        assert_eq!(failures.take(), Some(ProduceError::Closed));
    }

    #[test]
    fn only_the_first_outcome_counts() {
        let (batch, _) = batch();
        batch.complete(Err(ProduceError::Closed));
        batch.complete(Ok(BatchAck { base_offset: 0, duplicate: false }));
        assert_eq!(batch.delivery(0).now_or_never(), Some(Err(ProduceError::Closed)));
    }
}
