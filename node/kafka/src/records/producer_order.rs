//! Keeps the batches of a producer behind one that was refused.
//!
//! A partition takes any sequence as the first one of a producer that it does not know. Clients send up to five batches without
//! waiting for answers. So if the first one is refused, the second one would get ahead of it, and the first one could never be written.
//!
//! If the partition knows the producer, it refuses the second one as out of order. The client must not see that error: librdkafka would
//! start a new epoch in all partitions, and append once more the batches whose outcome it does not know.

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

/// The most refused batches that a connection remembers. A producer has one for each partition at most.
const REFUSED_MAX: usize = 10_000;

/// A producer in a partition. The topic is a hash of what the client calls it, because the refusal may be that there is none.
type Key = (u64, i32, i64);

/// Where a producer has to go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    epoch: i16,
    sequence: i32,
}

/// The earliest and the latest refused batch of a producer.
#[derive(Clone, Copy, Debug)]
struct Awaited {
    first: Position,
    last_sequence: i32,
}

/// The refused batches of one connection that have not come again.
#[derive(Clone, Debug, Default)]
pub(super) struct RejectedBatches {
    awaited: Arc<Mutex<HashMap<Key, Awaited>>>,
    unsettled: Arc<Mutex<HashMap<Key, InFlight>>>,
}

/// The batches of a producer that were handed to a partition and have no outcome yet.
#[derive(Debug)]
struct InFlight {
    term: u64,
    count: usize,
}

/// A batch whose outcome is not known. Drop it once a refusal is noted.
///
/// The leader may lose the lead and win it again between two batches. The first one is then refused, and the second one must not be
/// taken before that is noted. So all unsettled batches of a producer in a partition are for one term.
#[derive(Debug)]
pub(super) struct Unsettled {
    of: RejectedBatches,
    key: Key,
    term: u64,
    /// Whether an earlier batch was unsettled or refused when it was the turn of this one.
    follows_another: bool,
}

impl Unsettled {
    /// The only term in which the batch may be appended.
    pub(super) fn term(&self) -> u64 {
        self.term
    }

    /// Makes a gap in the sequences retriable if an earlier batch may have caused it. A real gap is reported when the batch comes
    /// again and follows no other.
    pub(super) fn for_client(&self, refusal: KafkaError) -> KafkaError {
        if self.follows_another && refusal.code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER {
            return KafkaError { code: ErrorCode::NOT_ENOUGH_REPLICAS, ..refusal };
        }
        refusal
    }
}

impl Drop for Unsettled {
    fn drop(&mut self) {
        if let Entry::Occupied(mut entry) = self.of.unsettled.lock().entry(self.key) {
            entry.get_mut().count -= 1;
            if entry.get().count == 0 {
                entry.remove();
            }
        }
    }
}

/// A batch of a producer on its way into a partition.
#[derive(Clone, Debug)]
pub(super) struct Sequenced {
    refused: RejectedBatches,
    key: Key,
    begin: Position,
    /// The number of sequences after the first one.
    further: i32,
}

impl RejectedBatches {
    /// Follows a batch of this partition; `None` if it has no producer, and so no order.
    pub(super) fn follow(&self, topic: &str, topic_id: u128, index: i32, header: &BatchHeader) -> Option<Sequenced> {
        let topic = self.awaited.lock().hasher().hash_one((topic, topic_id));
        (header.producer_id >= 0).then(|| Sequenced {
            refused: self.clone(),
            key: (topic, index, header.producer_id),
            begin: Position { epoch: header.producer_epoch, sequence: header.base_sequence },
            further: header.last_offset_delta,
        })
    }

    /// Whether there is room to remember more. To end the connection is safe, too: nothing that was sent on it can come late.
    pub(super) fn check_room(&self) -> Result<(), CloseReason> {
        if self.awaited.lock().len() > REFUSED_MAX { Err(CloseReason::Refusals(REFUSED_MAX)) } else { Ok(()) }
    }
}

impl Sequenced {
    /// Refuses the batch if an earlier one was refused and has not come again. Call it when it is the turn of this batch, after
    /// [`bind`](Self::bind): then an earlier batch is either unsettled there or noted here.
    ///
    /// `next` is the sequence with which the partition goes on. The refused batch may have come to it by another node, which led the
    /// partition in between.
    pub(super) fn check(&self, next: impl FnOnce() -> Option<i32>) -> Result<(), KafkaError> {
        let mut refused = self.refused.awaited.lock();
        let Some(&Awaited { first, last_sequence }) = refused.get(&self.key) else { return Ok(()) };
        if first.epoch > self.begin.epoch {
            return Ok(());
        }
        let missing = distance(self.begin.sequence, first.sequence);
        if first.epoch == self.begin.epoch && missing < 0 {
            let mut awaited = first.sequence;
            if let Some(next) = next().filter(|next| distance(first.sequence, *next) > 0) {
                refused.remove(&self.key);
                if distance(self.begin.sequence, last_sequence) > 0 {
                    let first = Position { sequence: last_sequence, ..first };
                    refused.insert(self.key, Awaited { first, last_sequence });
                }
                // A batch between the first one and this one may have been refused, too.
                if distance(next, self.begin.sequence) <= 0 {
                    return Ok(());
                }
                awaited = next;
            }
            let message = format!("the batch with sequence {awaited} was refused and has to come first");
            return Err(KafkaError::new(ErrorCode::NOT_ENOUGH_REPLICAS, message));
        }
        // A new epoch begins anew. Otherwise this is the refused batch, or an earlier one.
        if first.epoch < self.begin.epoch || missing <= self.further {
            refused.remove(&self.key);
        }
        Ok(())
    }

    /// Binds the batch to the term of those before it, if they have no outcome yet, or else to the current one.
    pub(super) fn bind(&self, current: impl FnOnce() -> u64) -> Unsettled {
        let mut unsettled = self.refused.unsettled.lock();
        let InFlight { term, count } =
            unsettled.entry(self.key).or_insert_with(|| InFlight { term: current(), count: 0 });
        *count += 1;
        let is_earlier = |Awaited { first, .. }: &Awaited| distance(first.sequence, self.begin.sequence) > 0;
        let follows_another = *count > 1 || self.refused.awaited.lock().get(&self.key).is_some_and(is_earlier);
        Unsettled { of: self.refused.clone(), key: self.key, term: *term, follows_another }
    }

    /// Notes the outcome of the batch.
    pub(super) fn note(&self, refusal: &KafkaError) {
        // Java's and others split a batch that is too large, and send the parts with its sequences.
        let is_split = refusal.code == ErrorCode::MESSAGE_TOO_LARGE && self.further > 0;
        if !is_split && !comes_again(refusal.code) {
            return;
        }
        let mut refused = self.refused.awaited.lock();
        let only = Awaited { first: self.begin, last_sequence: self.begin.sequence };
        let awaited = refused.entry(self.key).or_insert(only);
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

/// How far it is from one sequence to another. After the greatest one comes 0 again.
fn distance(from: i32, to: i32) -> i32 {
    // Shifted by a bit, sequences wrap as the numbers of the processor do.
    (to << 1).wrapping_sub(from << 1) >> 1
}

/// Whether clients send the same batch again after this error. After others they give it up and go on.
fn comes_again(code: ErrorCode) -> bool {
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

    fn batch(refused: &RejectedBatches, producer_epoch: i16, base_sequence: i32) -> Sequenced {
        let mut batch = BatchBuilder::new(Compression::None);
        (0..5).for_each(|_| _ = batch.push(&Record::new("value", 0)));
        let batch = batch.build(ProducerStamp { producer_id: 7, producer_epoch, base_sequence }).unwrap();
        refused.follow("topic", 0, 3, &BatchHeader::parse(&batch).unwrap()).unwrap()
    }

    #[test]
    fn later_batches_wait_for_the_first_refused_one_to_come_again() {
        for start in [0, i32::MAX - 4, i32::MAX - 9] {
            let refused = RejectedBatches::default();
            let [first, second, third] =
                [0, 5, 10].map(|after| batch(&refused, 0, start.wrapping_add(after) & i32::MAX));
            // The first one still waits for its turn while the second one is refused.
            second.note(&OVERLOADED.into());
            assert_eq!(third.check(|| None).unwrap_err().code, OVERLOADED);
            assert_eq!(first.check(|| None), Ok(()));
            first.note(&OVERLOADED.into());
            assert!(second.check(|| None).is_err() && third.check(|| None).is_err());
            assert_eq!(first.check(|| None), Ok(()), "it comes again");
            assert_eq!((second.check(|| None), third.check(|| None)), (Ok(()), Ok(())));
            assert!(refused.awaited.lock().is_empty());
        }
    }

    #[test]
    fn later_batches_wait_for_the_parts_of_one_that_was_too_large() {
        let refused = RejectedBatches::default();
        batch(&refused, 0, 0).note(&ErrorCode::MESSAGE_TOO_LARGE.into());
        assert!(batch(&refused, 0, 5).check(|| None).is_err());
        let part = Sequenced { further: 1, ..batch(&refused, 0, 0) };
        assert_eq!((part.check(|| None), batch(&refused, 0, 5).check(|| None)), (Ok(()), Ok(())));
    }

    #[test]
    fn a_refused_batch_that_has_come_by_another_node_holds_up_nothing() {
        let refused = RejectedBatches::default();
        batch(&refused, 0, 5).note(&ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
        for unwritten in [None, Some(0), Some(5)] {
            assert!(batch(&refused, 0, 10).check(|| unwritten).is_err(), "{unwritten:?}");
        }
        assert_eq!(batch(&refused, 0, 20).check(|| Some(20)), Ok(()));
        assert!(refused.awaited.lock().is_empty());
    }

    #[test]
    fn a_batch_waits_for_the_second_refused_one_if_only_the_first_was_written() {
        let refused = RejectedBatches::default();
        let [first, second, third] = [0, 5, 10].map(|sequence| batch(&refused, 0, sequence));
        first.note(&ErrorCode::REQUEST_TIMED_OUT.into());
        second.note(&ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
        let refusal = third.check(|| Some(5)).unwrap_err();
        assert_eq!(refusal.code, OVERLOADED);
        third.note(&refusal);
        assert_eq!(third.check(|| Some(5)), Ok(()), "if it comes again with the same gap, the partition decides");
    }

    #[test]
    fn only_the_oldest_batch_in_flight_is_out_of_order() {
        let (refused, gap) = (RejectedBatches::default(), ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
        let bound = |sequence| batch(&refused, 0, sequence).bind(|| 1);
        let (first, second) = (bound(5), bound(10));
        assert_eq!(first.for_client(gap.into()).code, gap);
        drop(first);
        assert_eq!(second.for_client(gap.into()).code, OVERLOADED);
        assert_eq!(second.for_client(ErrorCode::INVALID_PRODUCER_EPOCH.into()).code, ErrorCode::INVALID_PRODUCER_EPOCH);
        drop(second);
        assert_eq!(bound(10).for_client(gap.into()).code, gap);
    }

    #[test]
    fn a_later_refusal_is_remembered_when_an_earlier_refused_batch_turns_out_to_be_written() {
        let refused = RejectedBatches::default();
        let [first, second, third, fourth] = [0, 5, 10, 15].map(|sequence| batch(&refused, 0, sequence));
        third.note(&OVERLOADED.into());
        first.note(&ErrorCode::REQUEST_TIMED_OUT.into());
        // The first one is not committed, so it may still be lost.
        let gap = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
        assert_eq!(second.bind(|| 1).for_client(gap.into()).code, OVERLOADED);
        assert_eq!(second.check(|| Some(5)), Ok(()));
        assert!(fourth.check(|| Some(10)).is_err());
        assert_eq!((third.check(|| Some(10)), fourth.check(|| Some(10))), (Ok(()), Ok(())));
    }

    #[test]
    fn batches_are_for_the_term_of_the_first_one_until_all_have_an_outcome() {
        let refused = RejectedBatches::default();
        let bound = |term| batch(&refused, 0, 0).bind(|| term);
        let [first, second, third] = [3, 5, 5].map(bound);
        assert_eq!(
            [&first, &second, &third].map(Unsettled::term),
            [3; 3],
            "the leader has lost the lead and won it again"
        );
        drop((first, third));
        assert_eq!(bound(5).term(), 3);
        drop(second);
        assert_eq!(bound(5).term(), 5);
        assert!(refused.unsettled.lock().is_empty());
    }

    #[test]
    fn a_new_epoch_and_a_batch_that_was_given_up_hold_up_nothing() {
        let refused = RejectedBatches::default();
        batch(&refused, 0, 0).note(&ErrorCode::INVALID_RECORD.into());
        assert_eq!(batch(&refused, 0, 5).check(|| None), Ok(()));
        batch(&refused, 0, 5).note(&OVERLOADED.into());
        assert_eq!(batch(&refused, 1, 0).check(|| None), Ok(()));
        assert!(refused.awaited.lock().is_empty());
    }
}
