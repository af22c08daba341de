//! Idempotency keys: scenarios, and long random runs compared against a model.

use std::collections::{HashMap, VecDeque};

use quorate_cluster_config::limits::KEYS_PER_PARTITION_MAX;
use quorate_faulty_vfs::SplitMix64;

use super::*;

fn keyed(key: i64, records: i32) -> BatchHeader {
    BatchHeader { producer_id: key, producer_epoch: 3, base_sequence: records, ..batch(0, 0, 0, 1) }
}

fn append_keyed(batch: &BatchHeader, expected_end_offset: Option<u64>) -> Append<'_> {
    Append { kind: FrameKind::KeyedBatch, expected_end_offset, ..append(1, batch, false) }
}

#[test]
fn a_key_stands_for_its_first_records_and_a_retry_finds_them() {
    use Outcome::*;
    let mut state = PartitionState::default();
    let script = [
        (1, 10, None, Appended { base_offset: 0 }),
        (1, 10, None, Duplicate { base_offset: 0 }),
        (1, 11, None, KeyReused { base_offset: 0 }),
        (2, 10, Some(0), EndOffsetMismatch { end_offset: 1 }),
        (2, 10, Some(1), Appended { base_offset: 1 }),
        // The condition held at the first try.
        (2, 10, Some(1), Duplicate { base_offset: 1 }),
        (2, 11, Some(2), KeyReused { base_offset: 1 }),
        (3, 12, None, Appended { base_offset: 2 }),
    ];
    for (key, records, expected_end_offset, outcome) in script {
        let batch = keyed(key, records);
        let before = state.clone();
        let (found, undo) = state.advance(&append_keyed(&batch, expected_end_offset));
        assert_eq!(found, outcome);
        let mut undone = state.clone();
        undone.undo(undo);
        assert_eq!(undone, before);
    }
}

#[test]
fn a_key_and_a_producer_of_the_same_id_do_not_know_each_other() {
    let mut state = PartitionState::default();
    let of_key = keyed(7, 5);
    let of_producer = BatchHeader { producer_epoch: 0, base_sequence: 0, ..of_key };
    assert_eq!(state.advance(&append_keyed(&of_key, None)).0, Outcome::Appended { base_offset: 0 });
    assert_eq!(state.advance(&append(2, &of_producer, false)).0, Outcome::Appended { base_offset: 1 });
    assert_eq!(state.advance(&append(3, &of_producer, true)).0, Outcome::Duplicate { base_offset: 1 });
    assert_eq!(state.advance(&append_keyed(&of_key, None)).0, Outcome::Duplicate { base_offset: 0 });
    assert_eq!((state.producers().iter().count(), state.keys().iter().len()), (1, 1));
}

/// A model of a partition's keys: the offset and records of each, and the order in which they came.
#[derive(Clone, Default)]
struct Model {
    known: HashMap<i64, (u64, i32)>,
    order: VecDeque<i64>,
    end: u64,
}

impl Model {
    fn append(&mut self, key: i64, records: i32, expected_end_offset: Option<u64>) -> Outcome {
        match self.known.get(&key) {
            Some((base_offset, known)) if *known == records => Outcome::Duplicate { base_offset: *base_offset },
            Some((base_offset, _)) => Outcome::KeyReused { base_offset: *base_offset },
            None if expected_end_offset.is_some_and(|expected| expected != self.end) => {
                Outcome::EndOffsetMismatch { end_offset: self.end }
            }
            None => {
                if self.order.len() == KEYS_PER_PARTITION_MAX {
                    self.known.remove(&self.order.pop_front().unwrap());
                }
                self.order.push_back(key);
                self.known.insert(key, (self.end, records));
                self.end += 1;
                Outcome::Appended { base_offset: self.end - 1 }
            }
        }
    }
}

#[test]
fn any_run_agrees_with_the_model_also_after_entries_were_undone() {
    for seed in 0..8 {
        let mut random = SplitMix64::new(seed);
        let mut below = |bound: u64| random.next_number() % bound;
        let mut state = PartitionState::default();
        let mut model = Model::default();
        let mut first_key = 0;
        for _ in 0..400 {
            let before = state.clone();
            let model_before = model.clone();
            // Most keys are new, so the table is full after a while. Some are as old as the oldest that is known.
            let appends: Vec<(i64, i32, Option<u64>)> = (0..below(120))
                .map(|_| {
                    let expected = (below(10) == 0).then(|| before.end_offset() + below(60));
                    let age = if below(4) == 0 { below(2 * KEYS_PER_PARTITION_MAX as u64).cast_signed() } else { -1 };
                    first_key += i64::from(age < 0);
                    ((first_key - age - 1).max(0), below(8) as i32 / 7, expected)
                })
                .collect();
            let mut undos = Vec::new();
            for (key, records, expected) in &appends {
                let batch = keyed(*key, *records);
                let (outcome, undo) = state.advance(&append_keyed(&batch, *expected));
                assert_eq!(outcome, model.append(*key, *records, *expected), "seed {seed}, key {key}");
                undos.push(undo);
            }
            if below(3) == 0 {
                undos.into_iter().rev().for_each(|undo| state.undo(undo));
                assert!(state == before, "seed {seed}: undo restores the state before");
                model = model_before;
            }
        }
        assert_eq!(state.keys().iter().len(), KEYS_PER_PARTITION_MAX, "seed {seed}: the table was never full");
        assert!(state.keys().iter().map(|batch| batch.key).eq(model.order.iter().copied()), "seed {seed}");
    }
}
