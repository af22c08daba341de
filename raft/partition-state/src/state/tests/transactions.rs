//! Transactional batches and markers.

use bytes::BytesMut;

use super::*;
use crate::IdleProducer;
use Outcome::*;

/// A state that checks, for each entry, that it can be undone and survives a checkpoint.
#[derive(Default)]
struct Log {
    state: PartitionState,
    index: u64,
}

impl Log {
    fn add(&mut self, kind: FrameKind, number: Option<u64>, batch: &BatchHeader) -> Outcome {
        self.index += 1;
        let before = self.state.clone();
        let append = append(self.index, batch, false);
        let (outcome, undo) = self.state.advance(&Append { kind, expected_end_offset: number, ..append });
        let mut undone = self.state.clone();
        undone.undo(undo);
        assert_eq!(undone, before);
        if self.state.has_transactions() {
            let mut encoded = BytesMut::new();
            self.state.encode(&mut encoded);
            assert_eq!(PartitionState::decode(&mut encoded.freeze(), 5).unwrap(), self.state);
        }
        outcome
    }

    fn write(&mut self, (producer, epoch): (i64, i16), number: u64, sequence: i32) -> Outcome {
        self.add(FrameKind::KafkaTransactionalBatch, Some(number), &batch(producer, epoch, sequence, 2))
    }

    fn mark(&mut self, (producer, epoch): (i64, i16), number: u64, commit: bool) -> Outcome {
        self.add(FrameKind::Marker, Some(number), &batch(producer, epoch, commit.into(), 1))
    }

    fn open(&self) -> Vec<(u64, u64)> {
        self.state.transactions().open().iter().map(|open| (open.number, open.first_offset)).collect()
    }
}

#[test]
fn a_number_is_opened_once_and_closed_once() {
    let mut log = Log::default();
    let producer = (7, 0);
    assert_eq!(log.write(producer, 10, 0), Appended { base_offset: 0 });
    assert_eq!(log.write((8, 0), 11, 0), Appended { base_offset: 2 });
    assert_eq!(log.write(producer, 10, 0), Duplicate { base_offset: 0 });
    assert_eq!(log.write(producer, 12, 2), OtherTransaction);
    assert_eq!(log.add(FrameKind::KafkaBatch, None, &batch(7, 0, 2, 1)), OtherTransaction);
    assert_eq!(log.open(), [(10, 0), (11, 2)]);

    assert_eq!(log.mark(producer, 10, true), Appended { base_offset: 4 });
    assert_eq!(log.mark(producer, 10, false), Noted, "a repeated marker takes no offset");
    assert_eq!(log.write(producer, 10, 2), TransactionClosed);
    assert_eq!((log.open(), log.state.end_offset()), (vec![(11, 2)], 5));
}

#[test]
fn a_late_marker_leaves_the_next_transaction_alone() {
    let mut log = Log::default();
    let producer = (7, 0);
    log.write(producer, 10, 0);
    log.mark(producer, 10, true);
    assert_eq!(log.write(producer, 12, 2), Appended { base_offset: 3 });
    assert_eq!(log.mark(producer, 10, true), Noted);
    assert_eq!(log.open(), [(12, 3)]);
    assert_eq!(log.write(producer, 12, 2), Duplicate { base_offset: 3 });
}

#[test]
fn a_marker_that_overtakes_the_first_batch_keeps_it_out() {
    let mut log = Log::default();
    assert_eq!(log.mark((7, 0), 10, false), Noted);
    assert_eq!(log.write((7, 0), 10, 0), TransactionClosed);
    // The marker says nothing about the sequence of a producer that was evicted.
    assert_eq!(log.write((7, 0), 11, 40), Appended { base_offset: 0 });
}

#[test]
fn no_batch_is_the_duplicate_of_an_aborted_one() {
    let mut log = Log::default();
    let producer = (7, 0);
    log.write(producer, 10, 0);
    log.mark(producer, 10, false);
    assert_eq!(log.write(producer, 11, 0), OutOfOrderSequence { expected: 2 });
    assert_eq!(log.write(producer, 11, 2), Appended { base_offset: 3 });
}

#[test]
fn a_marker_raises_the_epoch_and_a_native_producer_begins_each_at_zero() {
    let mut log = Log::default();
    let native = |log: &mut Log, epoch, number, sequence| {
        log.add(FrameKind::TransactionalBatch, Some(number), &batch(7, epoch, sequence, 2))
    };
    assert_eq!(native(&mut log, 0, 10, 2), OutOfOrderSequence { expected: 0 });
    assert_eq!(native(&mut log, 0, 10, 0), Appended { base_offset: 0 });
    log.mark((7, 1), 10, true);
    assert_eq!(native(&mut log, 0, 11, 2), Fenced { epoch: 1 });
    assert_eq!(native(&mut log, 1, 11, 2), OutOfOrderSequence { expected: 0 });
    assert_eq!(native(&mut log, 4, 11, 0), Appended { base_offset: 3 });
    assert_eq!(native(&mut log, 4, 10, 2), TransactionClosed);
}

#[test]
fn open_transactions_are_limited_and_their_producers_stay() {
    let mut state = PartitionState::default();
    let mut add = |producer: usize, kind, number| {
        let batch = batch(producer as i64, 0, 0, 1);
        state.advance(&Append { kind, expected_end_offset: number, ..append(producer as u64, &batch, true) }).0
    };
    for producer in 0..OPEN_TRANSACTIONS_MAX {
        add(producer, FrameKind::KafkaTransactionalBatch, Some(producer as u64 + 1));
    }
    assert_eq!(add(OPEN_TRANSACTIONS_MAX, FrameKind::KafkaTransactionalBatch, Some(5_000)), TooManyTransactions);
    for producer in OPEN_TRANSACTIONS_MAX..=PRODUCERS_PER_PARTITION_MAX {
        assert!(matches!(add(producer, FrameKind::KafkaBatch, None), Appended { .. }));
    }
    assert!(state.producer(0).is_some() && state.producer(OPEN_TRANSACTIONS_MAX as i64).is_none());
    assert_eq!(state.expire(&[IdleProducer { producer_id: 0, last_index: 0 }]).0, Expired { count: 0 });
}

#[test]
fn aborted_ranges_go_with_their_records() {
    let mut log = Log::default();
    log.write((7, 0), 10, 0);
    log.mark((7, 0), 10, false);
    log.state.trim(1);
    assert!(!log.state.transactions().is_empty());
    let before = log.state.clone();
    let (_, undo) = log.state.trim(2);
    assert!(log.state.transactions().is_empty());
    log.state.undo(undo);
    assert_eq!(log.state, before);
}
