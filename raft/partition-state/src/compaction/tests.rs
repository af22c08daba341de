#![expect(clippy::unwrap_used, reason = "tests")]

use super::*;

const AT: Position = Position { index: 1000, log_start_offset: 0, end_offset: 1000 };
const RETENTION_MS: i64 = 2000;

/// A run with one entry at this log index, whose last record is at the end of the range.
fn replace(state: &Compaction, offsets: Range<u64>, index: u64) -> Replace {
    let table = vec![Row { index, contents: Contents { end: offsets.end, leader_time_ms: 5, timestamp_ms: 6 } }];
    Replace { generation: state.generation, offsets, table, bytes: 70, record_count: 1, dropped_to: 0 }
}

fn with_runs(runs: &[(Range<u64>, u64)]) -> Compaction {
    let add = |state: Compaction, (offsets, index): &(Range<u64>, u64)| {
        state.after(&Step::Replace(replace(&state, offsets.clone(), *index)), AT).unwrap()
    };
    runs.iter().fold(Compaction::default(), add)
}

fn completed(state: &Compaction, clean_to: u64, time_ms: i64, served: Option<u64>) -> Option<Compaction> {
    let generation = state.generation;
    let expired_to = state.expired_to(RETENTION_MS, time_ms);
    let served = served.map(|index| Served { index, purge_index: index + 1 });
    let complete =
        Complete { generation, clean_to, time_ms, is_time_agreed: true, expired_to, served, ..Complete::default() };
    state.after(&Step::Complete(complete), AT)
}

#[test]
fn a_run_replaces_whole_runs_or_follows_the_last_one() {
    let state = with_runs(&[(0..10, 1), (10..20, 2), (20..30, 3), (0..20, 4)]);
    let runs: Vec<_> = state.runs.iter().map(|run| (run.offsets.clone(), run.first_index)).collect();
    assert_eq!(runs, [(0..20, 4), (20..30, 3)]);
    let valid = replace(&state, 20..30, 5);
    let invalid = [
        replace(&state, 31..40, 5),
        replace(&state, 30..1001, 5),
        replace(&state, 30..30, 5),
        replace(&state, 10..30, 5),
        replace(&state, 20..25, 5),
        replace(&state, 20..30, AT.index),
        Replace { generation: state.generation - 1, ..valid.clone() },
        Replace { dropped_to: 1, ..valid.clone() },
    ];
    for step in invalid {
        assert_eq!(state.after(&Step::Replace(step.clone()), AT), None, "{step:?}");
    }
    assert!(state.after(&Step::Replace(valid), AT).is_some());
}

#[test]
fn nothing_is_purged_that_a_retained_record_is_read_from() {
    let state = with_runs(&[(0..10, 50), (10..20, 40), (20..30, 60)]);
    let allowed = |start, index, offset| state.start_max(start).allows(index, offset);
    assert!(allowed(0, 40, 30) && !allowed(0, 41, 30) && !allowed(0, 40, 31));
    assert!(!allowed(19, 41, 30) && allowed(20, 60, 30) && !allowed(20, 61, 30) && allowed(35, 999, 35));
    let missing = state.missing(0, LogStart { index: 45, term: 1, offset: 33 });
    assert_eq!(missing, [10..20, 30..33]);
}

#[test]
fn a_request_is_served_only_by_a_pass_that_has_seen_it() {
    let requested = |state: &Compaction, index| state.after(&Step::Request, Position { index, ..AT }).unwrap();
    let state = requested(&requested(&with_runs(&[(0..10, 1)]), 7), 9);
    let state = completed(&state, 10, 0, Some(7)).unwrap();
    assert_eq!((state.served.index, state.pending), (7, Some(Request { index: 9, end_offset: 1000 })));
    assert_eq!(completed(&state, 10, 0, Some(9)).unwrap().pending, None);
    assert_eq!([completed(&state, 9, 0, None), completed(&state, 11, 0, None)], [None, None]);
}

#[test]
fn tombstones_expire_neither_early_nor_much_late_although_the_marks_are_bounded() {
    let mut state = with_runs(&[(0..1000, 1)]);
    for offset in 1..=1000 {
        let now_ms = offset * 10;
        state = completed(&state, offset as u64, now_ms, None).unwrap();
        let due = (now_ms - RETENTION_MS).max(0) / 10;
        assert!((due - 10..=due).contains(&(state.expired_to(RETENTION_MS, now_ms) as i64)), "{state:?}");
    }
    assert_eq!((state.marks.len(), state.expired_to(i64::MAX, i64::MAX - 1)), (MARKS_MAX, 0));
}

const STEP: &str = "\
    02000000000000000000000000000000000000000a00000000000000010000000000000001000000000000000a0000000000000005000000\
    000000000600000000000000460000000000000001000000000000000000000000000000";
const STATE: &str = "\
    0200000000000000010000000000000000000000000000000a000000000000000100000000000000e8030000000000004600000000000000\
    01000000000000000a0000000000000005000000000000000600000000000000460000000000000000000000000000000100000000000000\
    0a0000000000000008000000000000000101000000000000000a000000000000000800000000000000010000000000000000000000000000\
    0000000001030000000000000004000000000000000003000000000000000400000000000000";

#[test]
fn the_encodings_do_not_change() {
    let hex = |bytes: Bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let step = Step::Replace(replace(&Compaction::default(), 0..10, 1));
    let state = completed(&with_runs(&[(0..10, 1)]).with_survivors(70), 10, 8, Some(3)).unwrap();
    assert_eq!(
        (Step::decode(&step.encode()).unwrap(), Compaction::decode(&state.encode()).unwrap()),
        (step.clone(), state.clone())
    );
    assert_eq!([hex(step.encode()), hex(state.encode())], [STEP, STATE]);
    let bytes = state.encode();
    assert!((0..bytes.len()).all(|cut| Compaction::decode(&bytes[..cut]).is_err()));
    assert!(
        Step::decode(&[0, 0, 0, 0, 0]).is_err() && Step::seals(&Step::Seal.encode()) && !Step::seals(&step.encode())
    );
}
