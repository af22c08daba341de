//! The record accumulator: buffers the unsent records of one partition in batches.

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use quorate_cluster_config::PartitionIndex;
use quorate_record::{BatchBuilder, Compression, Record};
use tokio::sync::{Notify, watch};

use super::{
    delivery::{BatchCompletion, Delivery, UnobservedFailures},
    error::ProduceError,
    linger::LingerDeadlines,
};
use crate::active_clock;

/// Settings of the batches of one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Batching {
    pub(crate) batch_bytes: usize,
    pub(crate) linger: Duration,
    pub(crate) compression: Compression,
}

/// A batch that is not sent yet.
#[derive(Debug)]
pub(super) struct OpenBatch {
    pub(super) builder: BatchBuilder,
    /// Bytes that its records take up in the producer's buffer.
    pub(super) reserved: usize,
    /// Measured by `active_clock`.
    pub(super) opened_at: Instant,
    /// The time at which it is sent even if it is not full.
    pub(super) due_at: Instant,
    pub(super) completion: Arc<BatchCompletion>,
    /// For a conditional batch: the end offset that the partition must have.
    pub(super) expected_end_offset: Option<u64>,
}

/// The result of adding a record.
#[derive(Debug)]
pub(super) enum Pushed {
    Taken(Delivery),
    /// There is no open batch, or it has no space for the record. Only for [`Room::InOpenBatch`].
    NoRoom,
}

/// The batches that a record may be added to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BatchChoice {
    /// Into the open batch, or a new one.
    Any,
    /// Into the open batch only.
    InOpenBatch,
}

/// Accepts records from senders and passes batches to the partition's task. Its memory is bounded by the producer's
/// buffer, in which every sender reserves space first.
#[derive(Debug)]
pub(super) struct Accumulator {
    partition: PartitionIndex,
    batching: Batching,
    deadlines: Arc<LingerDeadlines>,
    failures: Arc<UnobservedFailures>,
    state: Mutex<State>,
    changed: Notify,
    /// True if the partition's task is over.
    ended: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct State {
    /// Full or flushed, in order.
    ready: VecDeque<OpenBatch>,
    open: Option<OpenBatch>,
    /// The completions of all batches from the oldest one that is neither acknowledged nor failed.
    unfinished: VecDeque<Arc<BatchCompletion>>,
    closed: bool,
}

impl Accumulator {
    pub(super) fn new(
        partition: PartitionIndex,
        batching: Batching,
        deadlines: Arc<LingerDeadlines>,
        failures: Arc<UnobservedFailures>,
    ) -> Self {
        let state = Mutex::default();
        let changed = Notify::new();
        let ended = watch::Sender::new(false);
        Self { partition, batching, deadlines, failures, state, changed, ended }
    }

    /// Adds a record for which `reserved` bytes of the producer's buffer are held. `batch_bytes_max` is the topic's
    /// limit for a batch.
    pub(super) fn push(
        &self,
        record: &Record,
        reserved: usize,
        room: BatchChoice,
        batch_bytes_max: usize,
    ) -> Result<Pushed, ProduceError> {
        let batch_bytes = self.batching.batch_bytes.min(batch_bytes_max);
        let mut state = self.lock();
        if state.closed {
            return Err(ProduceError::Closed);
        }
        let fits = state.open.as_ref().map(|open| open.builder.size_after(record) <= batch_bytes);
        match (fits, room) {
            (Some(true), _) | (None, BatchChoice::Any) => {}
            (Some(false), _) => {
                let full = state.open.take();
                state.ready.extend(full);
                self.changed.notify_one();
                if room == BatchChoice::InOpenBatch {
                    return Ok(Pushed::NoRoom);
                }
            }
            (None, BatchChoice::InOpenBatch) => return Ok(Pushed::NoRoom),
        }
        let mut open = match state.open.take() {
            Some(open) => open,
            None => {
                // The task's timer must learn of the new batch.
                self.changed.notify_one();
                self.new_batch(&mut state, BatchBuilder::new(self.batching.compression))
            }
        };
        // A batch has at most as many records as bytes, and its bytes fit 32 bits.
        let delivery = open.completion.delivery(open.builder.len() as u32);
        open.builder.push(record);
        open.completion.set_records(open.builder.len());
        open.reserved += reserved;
        if open.builder.estimated_size() >= batch_bytes {
            state.ready.push_back(open);
            self.changed.notify_one();
        } else {
            state.open = Some(open);
        }
        Ok(Pushed::Taken(delivery))
    }

    /// Queues a conditional batch after all others. It is appended only if the partition then ends at
    /// `expected_end_offset`. Returns the delivery of its first record.
    pub(super) fn push_conditional(
        &self,
        builder: BatchBuilder,
        reserved: usize,
        expected_end_offset: u64,
    ) -> Result<Delivery, ProduceError> {
        let mut state = self.lock();
        if state.closed {
            return Err(ProduceError::Closed);
        }
        let open = state.open.take();
        state.ready.extend(open);
        let mut batch = self.new_batch(&mut state, builder);
        batch.completion.set_records(batch.builder.len());
        batch.reserved = reserved;
        batch.expected_end_offset = Some(expected_end_offset);
        let delivery = batch.completion.delivery(0);
        state.ready.push_back(batch);
        self.changed.notify_one();
        Ok(delivery)
    }

    fn new_batch(&self, state: &mut State, builder: BatchBuilder) -> OpenBatch {
        let completion = Arc::new(BatchCompletion::new(self.partition, Arc::clone(&self.failures)));
        state.unfinished.push_back(Arc::clone(&completion));
        let opened_at = active_clock::now();
        let due_at = self.deadlines.of_new_batch(self.batching.linger, opened_at);
        OpenBatch { builder, reserved: 0, opened_at, due_at, completion, expected_end_offset: None }
    }

    /// Puts taken batches back, in front of all others.
    pub(super) fn put_back(&self, batches: Vec<OpenBatch>) {
        let mut state = self.lock();
        for batch in batches.into_iter().rev() {
            state.ready.push_front(batch);
        }
        self.changed.notify_one();
    }

    pub(super) fn next_is_conditional(&self) -> bool {
        self.lock().ready.front().is_some_and(|batch| batch.expected_end_offset.is_some())
    }

    /// The next batch that is full, flushed or has lingered long enough.
    pub(super) fn take_due(&self, now: Instant) -> Option<OpenBatch> {
        let mut state = self.lock();
        if let Some(ready) = state.ready.pop_front() {
            return Some(ready);
        }
        let closed = state.closed;
        state.open.take_if(|open| closed || now >= open.due_at)
    }

    /// Returns the time at which [`take_due`](Self::take_due) will return a batch.
    pub(super) fn next_due(&self) -> Option<Instant> {
        let state = self.lock();
        match (state.ready.front(), &state.open) {
            (Some(ready), _) => Some(ready.opened_at),
            (None, Some(open)) if state.closed => Some(open.opened_at),
            (None, Some(open)) => Some(open.due_at),
            (None, None) => None,
        }
    }

    pub(super) fn oldest_opened_at(&self) -> Option<Instant> {
        let state = self.lock();
        state.ready.front().or(state.open.as_ref()).map(|batch| batch.opened_at)
    }

    pub(super) fn take_opened_until(&self, limit: Instant) -> Vec<OpenBatch> {
        let mut state = self.lock();
        let count = state.ready.iter().take_while(|batch| batch.opened_at <= limit).count();
        let mut taken: Vec<_> = state.ready.drain(..count).collect();
        if state.ready.is_empty() {
            taken.extend(state.open.take_if(|open| open.opened_at <= limit));
        }
        taken
    }

    /// Makes the open batch due, and returns the completions of all unfinished batches.
    pub(super) fn flush(&self) -> Vec<Arc<BatchCompletion>> {
        let mut state = self.lock();
        let open = state.open.take();
        state.ready.extend(open);
        self.changed.notify_one();
        state.unfinished.iter().filter(|completion| !completion.is_complete()).cloned().collect()
    }

    /// Takes no more records; all batches become due.
    pub(super) fn close(&self) {
        self.lock().closed = true;
        self.changed.notify_one();
    }

    /// Returns true if it is closed and all its batches were taken.
    pub(super) fn is_drained(&self) -> bool {
        let state = self.lock();
        state.closed && state.ready.is_empty() && state.open.is_none()
    }

    /// Batches end in about the order in which they were opened, and thousands may wait, so this checks only the
    /// oldest.
    pub(super) fn forget_finished(&self) {
        let mut state = self.lock();
        while state.unfinished.pop_front_if(|completion| completion.is_complete()).is_some() {}
    }

    pub(super) fn unfinished(&self) -> Vec<Arc<BatchCompletion>> {
        self.lock().unfinished.iter().filter(|completion| !completion.is_complete()).cloned().collect()
    }

    /// Returns after a batch was opened or became due, or the accumulator was closed, since the last return.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    pub(super) fn end(&self) {
        self.ended.send_replace(true);
    }

    pub(super) async fn ended(&self) {
        // Cannot fail: `self` holds the sender.
        _ = self.ended.subscribe().wait_for(|ended| *ended).await;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn accumulator(batch_bytes: usize, linger: Duration) -> Accumulator {
        let batching = Batching { batch_bytes, linger, compression: Compression::None };
        Accumulator::new(0, batching, Arc::default(), Arc::default())
    }

    fn push(accumulator: &Accumulator, bytes: usize) {
        let record = Record::new(vec![0; bytes], 0);
        assert!(matches!(accumulator.push(&record, bytes, BatchChoice::Any, usize::MAX).unwrap(), Pushed::Taken(_)));
    }

    #[test]
    fn a_batch_lingers_from_its_first_record_on() {
        let accumulator = accumulator(1000, Duration::from_secs(60));
        push(&accumulator, 10);
        let due = accumulator.next_due().unwrap();
        push(&accumulator, 10);
        assert_eq!(accumulator.next_due(), Some(due));
        assert!(accumulator.take_due(due - Duration::from_millis(1)).is_none());
        assert_eq!(accumulator.take_due(due).unwrap().builder.len(), 2);
    }

    #[test]
    fn a_full_batch_is_due_at_once_and_none_exceeds_the_size() {
        let accumulator = accumulator(300, Duration::from_secs(60));
        for _ in 0..4 {
            push(&accumulator, 100);
        }
        let now = Instant::now();
        let first = accumulator.take_due(now).unwrap();
        assert_eq!((first.builder.len(), first.reserved), (2, 200));
        assert!(first.builder.estimated_size() <= 300);
        assert!(accumulator.take_due(now).is_none());
    }

    #[test]
    fn a_record_larger_than_a_batch_goes_alone() {
        let accumulator = accumulator(300, Duration::from_secs(60));
        push(&accumulator, 1000);
        assert_eq!(accumulator.take_due(Instant::now()).unwrap().builder.len(), 1);
    }

    #[test]
    fn a_sticky_record_never_opens_a_batch() {
        let accumulator = accumulator(300, Duration::from_secs(60));
        let sticky = |bytes| {
            accumulator.push(&Record::new(vec![0; bytes], 0), bytes, BatchChoice::InOpenBatch, usize::MAX).unwrap()
        };
        assert!(matches!(sticky(10), Pushed::NoRoom));
        push(&accumulator, 10);
        assert!(matches!(sticky(10), Pushed::Taken(_)));
        assert!(matches!(sticky(250), Pushed::NoRoom));
        assert_eq!(accumulator.take_due(Instant::now()).unwrap().builder.len(), 2, "a full batch must not linger");
    }

    #[test]
    fn a_conditional_batch_is_due_at_once_behind_all_that_was_there() {
        let accumulator = accumulator(1000, Duration::from_secs(60));
        push(&accumulator, 10);
        let mut builder = BatchBuilder::new(Compression::None);
        builder.push(&Record::new("conditional", 0));
        drop(accumulator.push_conditional(builder, 20, 1).unwrap());
        push(&accumulator, 30);
        assert!(!accumulator.next_is_conditional());
        assert_eq!(accumulator.take_due(Instant::now()).unwrap().expected_end_offset, None);
        assert!(accumulator.next_is_conditional());
        let conditional = accumulator.take_due(Instant::now()).unwrap();
        assert_eq!((conditional.expected_end_offset, conditional.reserved), (Some(1), 20));
        assert!(accumulator.take_due(Instant::now()).is_none(), "later records still linger");
        accumulator.flush();
        accumulator.put_back(vec![conditional]);
        assert!(accumulator.next_is_conditional());
    }

    #[test]
    fn flushing_and_closing_make_everything_due() {
        let accumulator = accumulator(1000, Duration::from_secs(60));
        push(&accumulator, 10);
        assert_eq!(accumulator.flush().len(), 1);
        assert!(accumulator.take_due(Instant::now()).is_some());
        push(&accumulator, 10);
        accumulator.close();
        assert!(!accumulator.is_drained());
        assert!(accumulator.take_due(Instant::now()).is_some());
        assert!(accumulator.is_drained());
        assert!(accumulator.push(&Record::default(), 0, BatchChoice::Any, usize::MAX).is_err());
        assert_eq!(accumulator.unfinished().len(), 2, "sent but not yet acknowledged");
    }

    #[test]
    fn only_batches_opened_by_then_expire() {
        let accumulator = accumulator(100, Duration::ZERO);
        push(&accumulator, 90);
        let between = Instant::now();
        std::thread::sleep(Duration::from_millis(2));
        push(&accumulator, 10);
        assert_eq!(accumulator.take_opened_until(between).len(), 1);
        assert!(accumulator.next_due().is_some());
    }
}
