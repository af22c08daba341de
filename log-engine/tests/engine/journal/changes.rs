//! Enabling and disabling the journal, and its interaction with other changes to a log's files.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use quorate_faulty_vfs::PowerCut;
use quorate_log_engine::{Frame, LogStart, journal_is_needed, recover_journal};

use super::files;
use crate::support::{Disk, Fixture, JOURNAL, command, engine, image, journal_options, segment_path, wait};

/// An open log of an engine with a journal.
fn journaled(segment_bytes: u64) -> Fixture {
    let mut fixture = Fixture { journaled: true, ..Fixture::closed(segment_bytes) };
    fixture.open().unwrap();
    fixture.options.must_exist = true;
    fixture
}

fn images(frames: &[Frame]) -> Vec<Frame> {
    frames.iter().map(image).collect()
}

#[test]
fn a_log_from_before_the_journal_opens_and_so_does_one_after_it() {
    let mut fixture = Fixture::new(1 << 20);
    let mut frames: Vec<Frame> = fixture.append_batches(1, 3);
    fixture.close();
    // There was no journal, so none must exist.
    fixture.options.must_exist = false;
    fixture.journaled = true;
    fixture.open().unwrap();
    fixture.options.must_exist = true;
    frames.extend(fixture.append_batches(2, 3));
    fixture.engine.close_journal().unwrap();
    frames.extend(fixture.append_batches(3, 3));
    assert!(files(&fixture.disk).is_empty());
    // An engine that knows no journal finds everything.
    fixture.journaled = false;
    fixture.power_cut_and_open(PowerCut::LoseAll).unwrap();
    let expected: Vec<_> = frames.iter().map(crate::support::image).collect();
    assert_eq!(fixture.read_all().unwrap(), expected);
}

#[test]
fn who_wants_no_journal_any_more_puts_it_back_first() {
    let mut fixture = Fixture { journaled: true, ..Fixture::closed(1 << 20) };
    fixture.open().unwrap();
    fixture.append_batches(1, 3);
    fixture.disk.power_cut(PowerCut::LoseAll);
    let recovery = recover_journal(&journal_options(fixture.disk.vfs(), true)).unwrap();
    assert!(recovery.logs == 1 && recovery.bytes > 300, "{recovery:?}");
    fixture.journaled = false;
    fixture.options.must_exist = true;
    fixture.power_cut_and_open(PowerCut::LoseAll).unwrap();
    assert_eq!(fixture.log().next_index(), 3);
    let again = recover_journal(&journal_options(fixture.disk.vfs(), true)).unwrap();
    assert_eq!(again.logs, 0, "it is empty now");
}

#[test]
fn a_journal_can_come_and_go_with_a_crash_each_time() {
    let mut fixture = Fixture::closed(1 << 20);
    fixture.open().unwrap();
    let mut frames = Vec::new();
    let journal = Path::new(JOURNAL);
    for turn in 1..9_u64 {
        frames.extend(fixture.append_batches(turn, turn % 5 + 1));
        fixture.disk.power_cut(if turn % 3 == 0 { PowerCut::KeepAll } else { PowerCut::LoseAll });
        // A node knows from its key-value store whether there must be a journal.
        fixture.options.must_exist = fixture.journaled;
        fixture.journaled = turn % 2 == 1;
        if !fixture.journaled {
            recover_journal(&journal_options(fixture.disk.vfs(), true)).unwrap();
            fixture.engine = engine(1 << 20);
        }
        fixture.open().unwrap();
        assert_eq!(journal_is_needed(&*fixture.disk.fork().vfs(), journal), fixture.journaled);
        assert_eq!(fixture.read_all().unwrap(), images(&frames), "turn {turn}");
    }
}

#[test]
fn a_journal_is_needed_unless_it_was_closed_or_replayed() {
    let needed = |disk: &Disk| journal_is_needed(&*disk.fork().vfs(), Path::new(JOURNAL));
    assert!(!needed(&Disk::default()));
    let fixture = journaled(1 << 20);
    fixture.append_batches(1, 1);
    assert!(needed(&fixture.disk), "the node runs");
    let crashed = fixture.disk.fork();
    crashed.power_cut(PowerCut::LoseAll);
    assert!(needed(&crashed));
    recover_journal(&journal_options(crashed.vfs(), true)).unwrap();
    assert!(!needed(&crashed));
    fixture.engine.close_journal().unwrap();
    assert!(!needed(&fixture.disk));
    fixture.disk.damage(&Path::new(JOURNAL).join("current"), |bytes| bytes[9] ^= 1);
    assert!(needed(&fixture.disk), "nobody knows");
}

#[test]
fn a_log_that_is_restarted_from_a_snapshot_is_the_old_or_the_new_one_after_each_crash() {
    let fixture = journaled(1 << 20);
    fixture.disk.record();
    let start = LogStart { index: 40, term: 1, offset: 80 };
    fixture.append_batches(1, 3);
    fixture.disk.note(1);
    fixture.restart(start).unwrap();
    fixture.disk.note(2);
    (0..8).for_each(|_| drop(fixture.append_batches(2, 1)));
    fixture.disk.note(3);
    let journal = fixture.disk.stop_recording();
    for (length, disk) in journal.prefixes() {
        let done = journal.notes(length).last().unwrap_or(0);
        for cut in [PowerCut::LoseAll, PowerCut::KeepAll, PowerCut::Any(length as u64)] {
            let mut crashed = Fixture { disk: disk.fork(), journaled: true, ..Fixture::closed(1 << 20) };
            crashed.options.must_exist = true;
            crashed.power_cut_and_open(cut).unwrap();
            let found = crashed.log().start();
            let next = crashed.log().next_index();
            let context = format!("{cut:?} after {length} operations: {found:?}, {next}");
            assert!(found == start && next >= if done == 3 { 48 } else { 40 } || done < 2 && next <= 3, "{context}");
            assert!(done != 1 || next >= 3, "{context}");
        }
    }
}

#[test]
fn a_log_on_a_full_disk_goes_on_once_there_is_room() {
    let mut fixture = journaled(100_000);
    let mut frames = fixture.append_batches(1, 3);
    fixture.disk.set_capacity(Some(fixture.disk.bytes_used() + 10_000));
    let failure = loop {
        let next = fixture.log().next_index();
        let frame = command(1, next, fixture.log().end_offset(), &"text ".repeat(200));
        match fixture.append(vec![frame.clone()]) {
            Ok(()) => frames.push(frame),
            Err(failure) => break failure,
        }
    };
    assert!(failure.storage_full, "{failure}");
    fixture.disk.set_capacity(None);
    fixture.opened = None;
    let vfs = fixture.vfs.clone().unwrap();
    fixture.open_on(vfs).unwrap();
    // The disk may have had room for the last entry, but not for the zeros after it.
    let mut found = fixture.read_all().unwrap();
    assert!(found.starts_with(&images(&frames)) && found.len() <= frames.len() + 1);
    found.extend(images(&fixture.append_batches(2, 5)));
    fixture.power_cut_and_open(PowerCut::LoseAll).unwrap();
    assert!(fixture.read_all().unwrap() == found);
}

#[test]
fn writes_that_wait_for_an_open_file_are_kept() {
    let mut fixture = journaled(1_000);
    let mut frames = fixture.append_batches(1, 3);
    fixture.barrier();
    fixture.disk.set_open_files_max(Some(fixture.disk.open_files()));
    let later: Vec<Frame> = (3..40).map(|index| command(2, index, 6, "later")).collect();
    let done: Vec<_> = later.iter().map(|frame| fixture.append_later(vec![frame.clone()])).collect();
    frames.extend(later);
    let begun = Instant::now();
    while fixture.engine.stats().writers.waiting_logs == 0 {
        assert!(begun.elapsed() < Duration::from_secs(60), "there is a file");
        std::thread::yield_now();
    }
    assert!(done.last().unwrap().try_recv().is_err());
    fixture.disk.set_open_files_max(None);
    done.iter().for_each(|done| wait(done).unwrap());
    fixture.power_cut_and_open(PowerCut::LoseAll).unwrap();
    assert!(fixture.read_all().unwrap() == images(&frames));
}

#[test]
fn a_repaired_segment_stays_repaired() {
    let mut fixture = journaled(700);
    let mut frames = Vec::new();
    while fixture.log().segments().len() < 2 {
        frames.extend(fixture.append_batches(1, 1));
    }
    fixture.barrier();
    // The journal still has bytes of the first segment.
    fixture.disk.damage(&segment_path(0), |bytes| bytes[200..400].fill(0xaa));
    assert!(fixture.log().scrub().damages > 0);
    let peer = |indexes: std::ops::Range<u64>| Ok(frames[indexes.start as usize..indexes.end as usize].to_vec());
    fixture.log().repair(0, &mut { peer }).unwrap();
    let repaired = fixture.disk.bytes(&segment_path(0));
    frames.extend(fixture.append_batches(1, 1));
    fixture.power_cut_and_open(PowerCut::LoseAll).unwrap();
    assert_eq!(fixture.disk.bytes(&segment_path(0)), repaired);
    assert_eq!((fixture.read_all().unwrap(), fixture.log().scrub().damages), (images(&frames), 0));
}
