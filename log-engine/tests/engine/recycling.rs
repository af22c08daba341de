//! Reuse of trimmed files. All batches have the same size, so stale frames begin exactly where new ones do.

use std::path::Path;

use quorate_log_engine::{
    Frame, InspectOptions, Inspection, LogFailure, NextOpen, OpenError, SEGMENT_HEADER_SIZE, Tail, inspect,
};

use crate::{
    journal::until,
    support::{DIRECTORY, Fixture, PowerCut, batch, image, wait},
};

const RECORDS: u64 = 80;
const PER_SEGMENT: u64 = 5;
const TRIMMED: u64 = 2 * PER_SEGMENT;

/// The entries that get trimmed are those of term 1.
fn entry(index: u64) -> Frame {
    let term = 1 + u64::from(index >= TRIMMED);
    Frame { index, ..batch(term, 100 + index, index * RECORDS, RECORDS, true) }
}

fn append(fixture: &Fixture) -> Result<(), LogFailure> {
    let appended = fixture.append(vec![entry(fixture.log().next_index())]);
    fixture.barrier();
    appended
}

fn three_full_segments(journaled: bool) -> Fixture {
    let mut fixture = Fixture { journaled, ..Fixture::closed(PER_SEGMENT * entry(0).disk_size() + 1_000) };
    fixture.open().unwrap();
    fixture.log().set_recycling(true);
    (0..3 * PER_SEGMENT).for_each(|_| append(&fixture).unwrap());
    fixture
}

fn trim(fixture: &Fixture) -> Result<(), LogFailure> {
    let trimmed = fixture.trim(TRIMMED, TRIMMED * RECORDS);
    fixture.barrier();
    trimmed
}

/// A log with a spare, and with one entry in a recycled file.
fn recycling() -> Fixture {
    let fixture = three_full_segments(false);
    trim(&fixture).and_then(|()| append(&fixture)).unwrap();
    assert_eq!(files_with_trimmed_records(&fixture), 2);
    fixture
}

fn files_with_trimmed_records(fixture: &Fixture) -> usize {
    let has_some =
        |path: &Path| path.starts_with(DIRECTORY) && fixture.disk.bytes(path).windows(6).any(|at| at == b"term 1");
    fixture.disk.paths().iter().filter(|path| has_some(path)).count()
}

fn check_entries(fixture: &Fixture, acknowledged: u64) {
    let indexes = fixture.log().start().index..fixture.log().next_index().max(acknowledged);
    assert!(
        indexes.start <= TRIMMED && fixture.read_all().unwrap() == Vec::from_iter(indexes.map(|at| image(&entry(at))))
    );
}

fn look(fixture: &Fixture) -> Inspection {
    inspect(&*fixture.disk.vfs(), Path::new(DIRECTORY), InspectOptions { verify: true }, &mut |_| Ok(())).unwrap()
}

#[test]
fn a_crash_at_any_change_neither_loses_an_entry_nor_revives_one() {
    let cuts = [PowerCut::LoseAll, PowerCut::TearLast].into_iter().chain((1..4).map(PowerCut::KeepSome));
    for (cut, journaled) in cuts.flat_map(|cut| [(cut, false), (cut, true)]) {
        for changes in 0.. {
            let mut fixture = three_full_segments(journaled);
            fixture.disk.crash_after(fixture.disk.changes() + changes);
            let is_trimmed = trim(&fixture).is_ok();
            let appended = (0..=PER_SEGMENT).take_while(|_| is_trimmed && append(&fixture).is_ok()).count() as u64;
            fixture.power_cut_and_open(cut).unwrap_or_else(|error| panic!("{cut:?} after {changes} changes: {error}"));
            check_entries(&fixture, 3 * PER_SEGMENT + appended);
            fixture.barrier();
            assert!(!is_trimmed || files_with_trimmed_records(&fixture) == 0, "{cut:?} after {changes} changes");
            if appended > PER_SEGMENT {
                assert!(changes > 30, "{changes}");
                break;
            }
        }
    }
}

#[test]
fn sealed_and_erased_segments_have_no_stale_bytes_even_after_a_power_failure() {
    for seals in [false, true] {
        let mut fixture = recycling();
        if seals {
            fixture.log().seal().unwrap();
            fixture.barrier();
        }
        assert!(fixture.log().erase_before(TRIMMED).unwrap());
        fixture.disk.power_cut(PowerCut::LoseAll);
        assert_eq!(files_with_trimmed_records(&fixture), 0);
        fixture.open().unwrap();
        check_entries(&fixture, 3 * PER_SEGMENT + 1);
    }
}

#[test]
fn trimmed_bytes_expire_without_further_appends() {
    let fixture = recycling();
    fixture.log().set_recycling(false);
    let active = fixture.newest_segment();
    until("the stale tail is truncated", || !fixture.disk.bytes(&active).ends_with(b"RECYCLED"));
    assert_eq!(files_with_trimmed_records(&fixture), 0);
    append(&fixture).unwrap();
    check_entries(&fixture, 3 * PER_SEGMENT + 2);
}

#[test]
fn a_stale_tail_is_no_torn_write_and_hides_no_damage() {
    let mut fixture = recycling();
    let found = look(&fixture);
    assert!(matches!(found.next_open, Some(NextOpen::Opens { torn_bytes: 0, .. })), "{found:?}");
    assert_eq!((found.tail, found.damage), (Tail::Clean, Vec::new()));

    fixture = recycling();
    (0..2).for_each(|_| append(&fixture).unwrap());
    let file = fixture.disk.vfs().open(&fixture.newest_segment()).unwrap();
    file.write_all_at(&[std::io::IoSlice::new(&[0; 4_096])], SEGMENT_HEADER_SIZE as u64).unwrap();
    assert!(matches!(look(&fixture).tail, Tail::Corrupt { .. }));
    assert!(matches!(fixture.open(), Err(OpenError::Corrupt { .. })));
}

#[test]
fn a_roll_into_a_spare_waits_for_file_descriptors() {
    // With one, the roll stalls after the rename.
    for free in [0, 1] {
        let mut fixture = three_full_segments(false);
        trim(&fixture).unwrap();
        fixture.disk.set_open_files_max(Some(fixture.disk.open_files() + free));
        let done = fixture.append_later(vec![entry(3 * PER_SEGMENT)]);
        until("the roll stalls", || fixture.engine.stats().writers.waiting_logs > 0);
        fixture.disk.set_open_files_max(None);
        wait(&done).unwrap();
        fixture.power_cut_and_open(PowerCut::LoseAll).unwrap();
        check_entries(&fixture, 3 * PER_SEGMENT + 1);
    }
}
