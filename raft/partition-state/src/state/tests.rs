#![expect(clippy::unwrap_used, reason = "tests")]
mod idempotency;
mod transactions;

use super::*;
use quorate_cluster_config::limits::PRODUCERS_PER_PARTITION_MAX;
use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record};

fn batch(producer_id: i64, producer_epoch: i16, base_sequence: i32, records: usize) -> BatchHeader {
    let mut builder = BatchBuilder::new(Compression::None);
    for _ in 0..records {
        let record = Record { key: None, value: Some("value".into()), headers: Vec::new(), timestamp_ms: 1 };
        builder.push(&record);
    }
    let bytes = builder.build(ProducerStamp { producer_id, producer_epoch, base_sequence }).unwrap();
    BatchHeader::parse(&bytes).unwrap()
}

fn append(index: u64, batch: &BatchHeader, is_of_kafka: bool) -> Append<'_> {
    let kind = if is_of_kafka { FrameKind::KafkaBatch } else { FrameKind::Batch };
    Append { index, batch, kind, expected_end_offset: None, leader_time_ms: 0 }
}

/// A script of appends, one outcome a line: readable as a protocol trace.
fn play(state: &mut PartitionState, script: &[(i64, i16, i32, usize, Option<u64>)]) -> Vec<Outcome> {
    let mut index = 0;
    let play = |&(producer, epoch, sequence, records, expected_end_offset): &(i64, i16, i32, usize, Option<u64>)| {
        index += 1;
        let batch = batch(producer, epoch, sequence, records);
        let before = state.clone();
        let (outcome, undo) = state.advance(&Append { expected_end_offset, ..append(index, &batch, false) });
        let mut undone = state.clone();
        undone.undo(undo);
        assert_eq!(undone, before, "undo restores the state before");
        outcome
    };
    script.iter().map(play).collect()
}

#[test]
fn retries_are_duplicates_and_gaps_are_refused() {
    use Outcome::*;
    let outcomes = play(
        &mut PartitionState::default(),
        &[
            (7, 0, 0, 2, None),    // the first batch
            (7, 0, 2, 3, None),    // the next one
            (7, 0, 0, 2, None),    // the first again
            (7, 0, 9, 1, None),    // a gap
            (8, 0, 4, 1, None),    // nobody knows producer 8
            (-1, -1, -1, 1, None), // no producer at all
            (7, 0, 5, 1, None),
            (7, 0, 2, 3, None),
        ],
    );
    assert_eq!(
        outcomes,
        [
            Appended { base_offset: 0 },
            Appended { base_offset: 2 },
            Duplicate { base_offset: 0 },
            OutOfOrderSequence { expected: 5 },
            UnknownProducer,
            Appended { base_offset: 5 },
            Appended { base_offset: 6 },
            Duplicate { base_offset: 2 },
        ]
    );
}

#[test]
fn exactly_the_last_five_batches_are_remembered() {
    let mut state = PartitionState::default();
    let script: Vec<_> = (0..6).map(|sequence| (1, 0, sequence, 1, None)).collect();
    play(&mut state, &script);
    let outcomes = play(&mut state, &[(1, 0, 1, 1, None), (1, 0, 0, 1, None)]);
    assert_eq!(outcomes, [Outcome::Duplicate { base_offset: 1 }, Outcome::OutOfOrderSequence { expected: 6 }]);
}

#[test]
fn a_new_epoch_begins_at_zero_and_fences_the_old_one() {
    use Outcome::*;
    let outcomes = play(
        &mut PartitionState::default(),
        &[(1, 0, 0, 1, None), (1, 1, 5, 1, None), (1, 1, 0, 1, None), (1, 0, 1, 1, None)],
    );
    let expected = [
        Appended { base_offset: 0 },
        OutOfOrderSequence { expected: 0 },
        Appended { base_offset: 1 },
        Fenced { epoch: 1 },
    ];
    assert_eq!(outcomes, expected);
}

#[test]
fn a_conditional_append_happens_once_even_if_retried() {
    use Outcome::*;
    let outcomes = play(
        &mut PartitionState::default(),
        &[(1, 0, 0, 2, Some(0)), (1, 0, 0, 2, Some(0)), (1, 0, 2, 1, Some(0)), (1, 0, 2, 1, Some(2))],
    );
    let expected = [
        Appended { base_offset: 0 },
        Duplicate { base_offset: 0 },
        EndOffsetMismatch { end_offset: 2 },
        Appended { base_offset: 2 },
    ];
    assert_eq!(outcomes, expected);
}

#[test]
fn sequences_wrap_around() {
    let written = Written { first_sequence: i32::MAX - 1, last_sequence: i32::MAX, base_offset: 3, index: 1 };
    let entry = ProducerEntry::new(0, false).with(written, 0);
    assert_eq!(entry.next_sequence(), 0);
}

#[test]
fn a_full_table_refuses_newcomers_and_evicts_nobody() {
    let mut state = PartitionState::default();
    let newcomer = batch(0, 0, 0, 1);
    for id in 0..PRODUCERS_PER_PARTITION_MAX as i64 {
        let batch = BatchHeader { producer_id: id, ..newcomer };
        state.advance(&append(id as u64, &batch, false));
    }
    let outcomes = play(&mut state, &[(i64::MAX, 0, 0, 1, None), (0, 0, 1, 1, None)]);
    assert_eq!(outcomes[0], Outcome::TooManyProducers);
    assert!(matches!(outcomes[1], Outcome::Appended { .. }));
}

#[test]
fn in_a_full_table_the_longest_idle_of_kafkas_clients_makes_room() {
    let mut state = PartitionState::default();
    let newcomer = batch(0, 0, 0, 1);
    let of = |producer_id| BatchHeader { producer_id, ..newcomer };
    for id in 0..PRODUCERS_PER_PARTITION_MAX as i64 {
        state.advance(&append(id as u64, &of(id), (100..103).contains(&id)));
    }
    // Producer 100 writes again, so 101 has been idle longest of the three.
    state.advance(&append(20_000, &BatchHeader { base_sequence: 1, ..of(100) }, true));
    // Newcomers of both kinds take the places of Kafka clients.
    let newcomers = [(20_001, false, 101), (20_002, true, 102), (20_003, true, 100), (20_004, true, 20_002)];
    for (id, is_of_kafka, evicted) in newcomers {
        assert!(state.producer(evicted).is_some());
        let before = state.clone();
        let (outcome, undo) = state.advance(&append(id as u64, &of(id), is_of_kafka));
        assert!(matches!(outcome, Outcome::Appended { .. }), "{outcome:?}");
        assert!(state.producer(evicted).is_none() && state.producer(id).is_some() && state.producers.is_full());
        let mut undone = state.clone();
        undone.undo(undo);
        assert!(undone == before, "undo restores the state before");
    }
    for id in [20_005, 20_006] {
        state.advance(&append(id as u64, &of(id), false));
    }
    let (outcome, _) = state.advance(&append(20_007, &of(20_007), true));
    assert_eq!(outcome, Outcome::TooManyProducers, "our own producers stay");
}

#[test]
fn one_of_kafkas_clients_goes_on_after_it_was_forgotten() {
    let mut state = PartitionState::default();
    let mut write = |index, producer_epoch, base_sequence| {
        let batch = batch(7, producer_epoch, base_sequence, 2);
        state.advance(&append(index, &batch, true)).0
    };
    assert_eq!(write(1, 3, 40), Outcome::Appended { base_offset: 0 });
    assert_eq!(write(2, 3, 40), Outcome::Duplicate { base_offset: 0 });
    assert_eq!(write(3, 3, 44), Outcome::OutOfOrderSequence { expected: 42 });
    assert_eq!(write(4, 3, 42), Outcome::Appended { base_offset: 2 });
    assert_eq!(write(5, 2, 44), Outcome::Fenced { epoch: 3 });
    assert_eq!(write(6, 4, 44), Outcome::OutOfOrderSequence { expected: 0 });
}

#[test]
fn a_trim_moves_the_start_forward_only_and_never_beyond_the_end() {
    let mut state = PartitionState::default();
    play(&mut state, &[(1, 0, 0, 4, None)]);
    for (before, expected) in [(2, 2), (1, 2), (9, 4)] {
        let untouched = state.clone();
        let (outcome, undo) = state.trim(before);
        assert_eq!(outcome, Outcome::Trimmed { log_start_offset: expected });
        assert_eq!((state.log_start_offset(), state.end_offset()), (expected, 4));
        let mut undone = state.clone();
        undone.undo(undo);
        assert_eq!(undone, untouched);
    }
}

#[test]
fn an_expired_producer_is_unknown_and_one_that_has_written_meanwhile_is_not() {
    use Outcome::*;
    let mut state = PartitionState::default();
    play(&mut state, &[(1, 0, 0, 1, None), (2, 0, 0, 1, None), (2, 0, 1, 1, None)]);
    let before = state.clone();
    // Both were seen idle after their first batches, at log indexes 1 and 2.
    let idle = [(1, 1), (2, 2), (3, 9)].map(|(producer_id, last_index)| IdleProducer { producer_id, last_index });
    let (outcome, undo) = state.expire(&idle);
    assert_eq!(outcome, Expired { count: 1 });
    let outcomes = play(&mut state.clone(), &[(1, 0, 1, 1, None), (1, 0, 0, 1, None), (2, 0, 2, 1, None)]);
    assert_eq!(outcomes, [UnknownProducer, Appended { base_offset: 3 }, Appended { base_offset: 4 }]);
    state.undo(undo);
    assert_eq!(state, before);
}
