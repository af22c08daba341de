//! Preserves the order of an idempotent producer's batches after one is rejected.
//!
//! A partition accepts any first sequence number from an unknown producer, and clients keep up to five batches in
//! flight. If the first batch is rejected, the second would overtake it, and the first could never be written.
//!
//! If the partition knows the producer, it rejects the second batch as out of order. The client must not see that
//! error: librdkafka would bump the epoch for all partitions and append the batches with unknown outcomes a second
//! time.

use std::{
    cmp::Ordering,
    collections::{HashMap, hash_map::Entry},
    hash::BuildHasher,
    sync::Arc,
};

use parking_lot::Mutex;
use quorate_kafka_protocol::ErrorCode;
use quorate_record::BatchHeader;

use crate::wire::{close_reason::CloseReason, error::KafkaError};

/// The maximum number of rejections that a connection tracks. A producer has at most one per partition.
const REJECTED_MAX: usize = 10_000;

/// A producer in a partition. The topic is a hash of the name and id in the request, because the batch may have been
/// rejected for an unknown topic.
type Key = (u64, i32, i64);

/// The epoch and sequence number at which a producer must resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    epoch: i16,
    sequence: i32,
}

/// The earliest and the latest rejected batch of a producer.
#[derive(Clone, Copy, Debug)]
struct Awaited {
    first: Position,
    last_sequence: i32,
}

/// The rejected batches of one connection that have not been retried yet.
#[derive(Clone, Debug, Default)]
pub(super) struct RejectedBatches {
    awaited: Arc<Mutex<HashMap<Key, Awaited>>>,
    in_flight: Arc<Mutex<HashMap<Key, InFlight>>>,
}

/// The batches of a producer that were submitted to a partition and have no outcome yet.
#[derive(Debug)]
struct InFlight {
    term: u64,
    count: usize,
}

/// A guard for a batch whose outcome is not yet known. Drop it only after recording any rejection.
///
/// The leader may lose and regain leadership between two batches. The first is then rejected, and the second must not
/// be accepted before that rejection is recorded. All in-flight batches of a producer in a partition are therefore
/// bound to one term.
#[derive(Debug)]
pub(super) struct InFlightGuard {
    of: RejectedBatches,
    key: Key,
    term: u64,
    /// True if an earlier batch was in flight or rejected when this one reached the head of the queue.
    follows_another: bool,
}

impl InFlightGuard {
    /// Returns the only term in which the batch may be appended.
    pub(super) fn term(&self) -> u64 {
        self.term
    }

    /// Rejects the producer's oldest batch on this connection if an earlier one may be in flight on another.
    pub(super) fn check_first(&self, may_overtake: impl FnOnce() -> bool) -> Result<(), KafkaError> {
        if self.follows_another || !may_overtake() {
            return Ok(());
        }
        let message = "the partition has no earlier batch of this producer; retry those that a previous leader has \
             received first";
        Err(KafkaError::new(ErrorCode::NOT_ENOUGH_REPLICAS, message))
    }

    /// Makes a sequence gap retriable if an earlier batch may have caused it. A real gap is reported when the batch is
    /// retried with no earlier batch outstanding.
    pub(super) fn for_client(&self, error: KafkaError) -> KafkaError {
        if self.follows_another && error.code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER {
            return KafkaError { code: ErrorCode::NOT_ENOUGH_REPLICAS, ..error };
        }
        error
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        if let Entry::Occupied(mut entry) = self.of.in_flight.lock().entry(self.key) {
            entry.get_mut().count -= 1;
            if entry.get().count == 0 {
                entry.remove();
            }
        }
    }
}

/// A batch of an idempotent producer that is being appended to a partition.
#[derive(Clone, Debug)]
pub(super) struct SequencedBatch {
    rejected: RejectedBatches,
    key: Key,
    begin: Position,
    /// The number of sequence numbers after the first.
    last_delta: i32,
}

impl RejectedBatches {
    /// Starts tracking a batch. Returns `None` if it has no producer id, and therefore no ordering guarantee.
    pub(super) fn track(
        &self,
        topic: &str,
        topic_id: u128,
        index: i32,
        header: &BatchHeader,
    ) -> Option<SequencedBatch> {
        let topic = self.awaited.lock().hasher().hash_one((topic, topic_id));
        (header.producer_id >= 0).then(|| SequencedBatch {
            rejected: self.clone(),
            key: (topic, index, header.producer_id),
            begin: Position { epoch: header.producer_epoch, sequence: header.base_sequence },
            last_delta: header.last_offset_delta,
        })
    }

    /// Fails if too many rejections are tracked. Closing the connection is also safe for ordering: nothing that was
    /// sent on it can arrive later.
    pub(super) fn check_capacity(&self) -> Result<(), CloseReason> {
        if self.awaited.lock().len() > REJECTED_MAX {
            Err(CloseReason::TooManyRejections(REJECTED_MAX))
        } else {
            Ok(())
        }
    }
}

impl SequencedBatch {
    /// Rejects the batch if an earlier one was rejected and has not been retried. Call this when the batch reaches the
    /// head of the queue, after [`bind`](Self::bind), so that an earlier batch is either seen there as in flight or
    /// here as rejected.
    ///
    /// `next` returns the sequence number that the partition expects. The rejected batch may have reached the partition
    /// through another node that was the leader in the meantime.
    pub(super) fn check(&self, next: impl FnOnce() -> Option<i32>) -> Result<(), KafkaError> {
        let mut rejected = self.rejected.awaited.lock();
        let Some(&Awaited { first, last_sequence }) = rejected.get(&self.key) else { return Ok(()) };
        if first.epoch > self.begin.epoch {
            return Ok(());
        }
        let missing = distance(self.begin.sequence, first.sequence);
        if first.epoch == self.begin.epoch && missing < 0 {
            let mut awaited = first.sequence;
            if let Some(next) = next().filter(|next| distance(first.sequence, *next) > 0) {
                rejected.remove(&self.key);
                if distance(self.begin.sequence, last_sequence) > 0 {
                    let first = Position { sequence: last_sequence, ..first };
                    rejected.insert(self.key, Awaited { first, last_sequence });
                }
                // A batch between the first one and this one may also have been rejected.
                if distance(next, self.begin.sequence) <= 0 {
                    return Ok(());
                }
                awaited = next;
            }
            let message = format!("the batch with sequence number {awaited} was rejected and must be retried first");
            return Err(KafkaError::new(ErrorCode::NOT_ENOUGH_REPLICAS, message));
        }
        // A new epoch resets the sequence. Otherwise, this is the rejected batch or an earlier one.
        if first.epoch < self.begin.epoch || missing <= self.last_delta {
            rejected.remove(&self.key);
        }
        Ok(())
    }

    /// Binds the batch to the term of earlier in-flight batches or, if there are none, to the current term.
    pub(super) fn bind(&self, current: impl FnOnce() -> u64) -> InFlightGuard {
        let mut in_flight = self.rejected.in_flight.lock();
        let InFlight { term, count } =
            in_flight.entry(self.key).or_insert_with(|| InFlight { term: current(), count: 0 });
        *count += 1;
        let is_earlier = |Awaited { first, .. }: &Awaited| distance(first.sequence, self.begin.sequence) > 0;
        let follows_another = *count > 1 || self.rejected.awaited.lock().get(&self.key).is_some_and(is_earlier);
        InFlightGuard { of: self.rejected.clone(), key: self.key, term: *term, follows_another }
    }

    /// Records that the batch was rejected, if the client will retry it.
    pub(super) fn record_rejection(&self, error: &KafkaError) {
        // The Java client and others split an oversized batch and send the parts with its sequence numbers.
        let is_split = error.code == ErrorCode::MESSAGE_TOO_LARGE && self.last_delta > 0;
        if !is_split && !is_retried(error.code) {
            return;
        }
        let mut rejected = self.rejected.awaited.lock();
        let only = Awaited { first: self.begin, last_sequence: self.begin.sequence };
        let awaited = rejected.entry(self.key).or_insert(only);
        match self.begin.epoch.cmp(&awaited.first.epoch) {
            Ordering::Greater => *awaited = only,
            Ordering::Equal if distance(self.begin.sequence, awaited.first.sequence) > 0 => awaited.first = self.begin,
            Ordering::Equal if distance(awaited.last_sequence, self.begin.sequence) > 0 => {
                awaited.last_sequence = self.begin.sequence
            }
            _ => {}
        }
    }
}

/// Returns the signed distance between two sequence numbers, which wrap to 0 after `i32::MAX`.
fn distance(from: i32, to: i32) -> i32 {
    // Shifted left by one bit, sequence numbers wrap like 32-bit integers.
    (to << 1).wrapping_sub(from << 1) >> 1
}

/// Returns true if clients resend the same batch after this error. After other errors, they drop the batch and
/// continue.
fn is_retried(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CORRUPT_MESSAGE
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::KAFKA_STORAGE_ERROR
    )
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record};

    use super::*;

    const OVERLOADED: ErrorCode = ErrorCode::NOT_ENOUGH_REPLICAS;

    fn batch(rejected: &RejectedBatches, producer_epoch: i16, base_sequence: i32) -> SequencedBatch {
        let mut batch = BatchBuilder::new(Compression::None);
        (0..5).for_each(|_| _ = batch.push(&Record::new("value", 0)));
        let batch = batch.build(ProducerStamp { producer_id: 7, producer_epoch, base_sequence }).unwrap();
        rejected.track("topic", 0, 3, &BatchHeader::parse(&batch).unwrap()).unwrap()
    }

    #[test]
    fn later_batches_wait_for_the_retry_of_the_first_rejected_one() {
        for start in [0, i32::MAX - 4, i32::MAX - 9] {
            let rejected = RejectedBatches::default();
            let [first, second, third] =
                [0, 5, 10].map(|after| batch(&rejected, 0, start.wrapping_add(after) & i32::MAX));
            // The first batch is still queued when the second is rejected.
            second.record_rejection(&OVERLOADED.into());
            assert_eq!(third.check(|| None).unwrap_err().code, OVERLOADED);
            assert_eq!(first.check(|| None), Ok(()));
            first.record_rejection(&OVERLOADED.into());
            assert!(second.check(|| None).is_err() && third.check(|| None).is_err());
            assert_eq!(first.check(|| None), Ok(()), "it is retried");
            assert_eq!((second.check(|| None), third.check(|| None)), (Ok(()), Ok(())));
            assert!(rejected.awaited.lock().is_empty());
        }
    }

    #[test]
    fn later_batches_wait_for_the_parts_of_one_that_was_too_large() {
        let rejected = RejectedBatches::default();
        batch(&rejected, 0, 0).record_rejection(&ErrorCode::MESSAGE_TOO_LARGE.into());
        assert!(batch(&rejected, 0, 5).check(|| None).is_err());
        let part = SequencedBatch { last_delta: 1, ..batch(&rejected, 0, 0) };
        assert_eq!((part.check(|| None), batch(&rejected, 0, 5).check(|| None)), (Ok(()), Ok(())));
    }

    #[test]
    fn a_rejected_batch_written_through_another_node_blocks_nothing() {
        let rejected = RejectedBatches::default();
        batch(&rejected, 0, 5).record_rejection(&ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
        for unwritten in [None, Some(0), Some(5)] {
            assert!(batch(&rejected, 0, 10).check(|| unwritten).is_err(), "{unwritten:?}");
        }
        assert_eq!(batch(&rejected, 0, 20).check(|| Some(20)), Ok(()));
        assert!(rejected.awaited.lock().is_empty());
    }

    #[test]
    fn a_batch_waits_for_the_second_rejected_one_if_only_the_first_was_written() {
        let rejected = RejectedBatches::default();
        let [first, second, third] = [0, 5, 10].map(|sequence| batch(&rejected, 0, sequence));
        first.record_rejection(&ErrorCode::REQUEST_TIMED_OUT.into());
        second.record_rejection(&ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
        let error = third.check(|| Some(5)).unwrap_err();
        assert_eq!(error.code, OVERLOADED);
        third.record_rejection(&error);
        assert_eq!(third.check(|| Some(5)), Ok(()), "on a retry with the same gap, the partition decides");
    }

    #[test]
    fn only_the_oldest_batch_in_flight_is_out_of_order() {
        let rejected = RejectedBatches::default();
        let gap = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
        let bound = |sequence| batch(&rejected, 0, sequence).bind(|| 1);
        let first = bound(5);
        let second = bound(10);
        assert_eq!(first.for_client(gap.into()).code, gap);
        drop(first);
        assert_eq!(second.for_client(gap.into()).code, OVERLOADED);
        assert_eq!(second.for_client(ErrorCode::INVALID_PRODUCER_EPOCH.into()).code, ErrorCode::INVALID_PRODUCER_EPOCH);
        drop(second);
        assert_eq!(bound(10).for_client(gap.into()).code, gap);
    }

    #[test]
    fn a_later_rejection_is_kept_when_an_earlier_rejected_batch_was_written() {
        let rejected = RejectedBatches::default();
        let [first, second, third, fourth] = [0, 5, 10, 15].map(|sequence| batch(&rejected, 0, sequence));
        third.record_rejection(&OVERLOADED.into());
        first.record_rejection(&ErrorCode::REQUEST_TIMED_OUT.into());
        // The first one is not committed, so it may still be lost.
        let gap = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
        assert_eq!(second.bind(|| 1).for_client(gap.into()).code, OVERLOADED);
        assert_eq!(second.check(|| Some(5)), Ok(()));
        assert!(fourth.check(|| Some(10)).is_err());
        assert_eq!((third.check(|| Some(10)), fourth.check(|| Some(10))), (Ok(()), Ok(())));
    }

    #[test]
    fn in_flight_batches_are_bound_to_the_term_of_the_first() {
        let rejected = RejectedBatches::default();
        let bound = |term| batch(&rejected, 0, 0).bind(|| term);
        let [first, second, third] = [3, 5, 5].map(bound);
        assert_eq!(
            [&first, &second, &third].map(InFlightGuard::term),
            [3; 3],
            "the leader has lost and regained leadership"
        );
        drop((first, third));
        assert_eq!(bound(5).term(), 3);
        drop(second);
        assert_eq!(bound(5).term(), 5);
        assert!(rejected.in_flight.lock().is_empty());
    }

    #[test]
    fn a_new_epoch_and_an_abandoned_batch_block_nothing() {
        let rejected = RejectedBatches::default();
        batch(&rejected, 0, 0).record_rejection(&ErrorCode::INVALID_RECORD.into());
        assert_eq!(batch(&rejected, 0, 5).check(|| None), Ok(()));
        batch(&rejected, 0, 5).record_rejection(&OVERLOADED.into());
        assert_eq!(batch(&rejected, 1, 0).check(|| None), Ok(()));
        assert!(rejected.awaited.lock().is_empty());
    }
}
