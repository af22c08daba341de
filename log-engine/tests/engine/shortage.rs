//! A process that temporarily reaches its open file limit: no log fails permanently, and no entry is lost.

use std::time::{Duration, Instant};

use quorate_log_engine::{LogStart, OpenError, ReadStart, RepairError, Shortage};

use crate::support::{Fixture, PowerCut, command, segment_path, wait};

/// An open log with small segments, on the same writer thread as another log.
fn beside(other: &Fixture) -> Fixture {
    let mut fixture = Fixture::closed(1_000);
    fixture.engine = other.engine.clone();
    fixture.open().unwrap();
    fixture
}

/// Sets the open file limit to the number that is open now.
fn take_files(fixture: &Fixture) {
    fixture.barrier();
    fixture.disk.set_open_files_max(Some(fixture.disk.open_files()));
}

type Change = fn(&Fixture) -> quorate_log_engine::LogStart;

#[test]
fn a_log_without_a_file_for_its_next_segment_waits_and_the_others_go_on() {
    // Start a new segment by appends alone, by a truncation or by a restart. Each change returns where the log starts
    // afterwards.
    let changes: [Change; 3] = [
        |_| LogStart::default(),
        |fixture| {
            fixture.log().truncate_after(Some(1)).unwrap();
            LogStart::default()
        },
        |fixture| {
            let start = LogStart { index: 40, term: 1, offset: 80 };
            fixture.log().restart_at(start, "state".into(), Box::new(|_| ()));
            start
        },
    ];
    for (case, change) in changes.into_iter().enumerate() {
        let other = Fixture::new(1 << 20);
        let mut fixture = beside(&other);
        let kept = fixture.append_batches(1, 3);
        take_files(&fixture);
        let start = change(&fixture);
        let first = fixture.log().next_index();
        let later: Vec<_> = (0..30)
            .map(|at| fixture.append_later(vec![command(2, first + at, fixture.log().end_offset(), "x")]))
            .collect();
        // The thread still finishes the work of the other log, again and again.
        for _ in 0..3 {
            other.append_batches(1, 1);
        }
        assert!(later.last().unwrap().try_recv().is_err(), "{case}: it has a file");
        assert!(fixture.log().failure().is_none(), "{case}");
        assert_eq!(fixture.read(ReadStart::Index(first), u64::MAX, 1).unwrap().0[0].index, first, "{case}: it is read");
        fixture.disk.set_open_files_max(None);
        later.iter().for_each(|done| wait(done).unwrap());
        fixture.vote(5, 1).unwrap();
        fixture.power_cut_and_open(PowerCut::LoseAll).unwrap();
        let entries = fixture.read_all().unwrap();
        assert_eq!((fixture.log().start().index, fixture.log().next_index()), (start.index, first + 30), "{case}");
        let before = (first - start.index) as usize;
        assert_eq!(entries.len(), before + 30, "{case}");
        assert!(entries.iter().zip(&kept).take(before).all(|(entry, kept)| entry.index == kept.index), "{case}");
    }
}

#[test]
fn a_node_that_ends_meanwhile_tells_whoever_waits() {
    let fixture = Fixture::new(1_000);
    fixture.append_batches(1, 1);
    take_files(&fixture);
    let later: Vec<_> = (1..30).map(|index| fixture.append_later(vec![command(1, index, 2, "later")])).collect();
    drop(fixture);
    let failure = wait(later.last().unwrap()).unwrap_err();
    assert!(failure.storage_full && failure.to_string().contains("open files"), "{failure}");
}

#[test]
fn whoever_needs_a_file_more_gets_that_of_a_segment_kept_open_for_reading() {
    let mut fixture = Fixture::closed(1_000);
    fixture.engine = crate::support::engine(0);
    fixture.open().unwrap();
    fixture.append_batches(1, 30);
    fixture.barrier();
    let read = |index| fixture.read(ReadStart::Index(index), index + 1, 1).unwrap();
    read(0);
    // The active segment, the one that was read, and one more: a new segment needs two, its file and its directory.
    fixture.disk.set_open_files_max(Some(3));
    let segment = fixture.log().segments()[2].base_index;
    assert_eq!(read(segment).0[0].index, segment, "another reader");
    fixture.append_batches(1, 30);
    assert!(fixture.engine.stats().open_segments < 2);
}

#[test]
fn a_log_that_cannot_be_opened_for_want_of_files_is_as_it_was() {
    let mut fixture = Fixture::closed(1_000);
    for files in 0.. {
        fixture.disk.set_open_files_max(Some(files));
        match fixture.open() {
            Ok(()) => break,
            Err(error) => assert_eq!(error.shortage(), Some(Shortage::Files), "a new one with {files} files: {error}"),
        }
    }
    fixture.disk.set_open_files_max(None);
    let kept = fixture.append_batches(1, 20);
    fixture.options.must_exist = true;
    for files in 0.. {
        fixture.disk.set_open_files_max(Some(files));
        match fixture.open() {
            Ok(()) => break,
            Err(error) => assert_eq!(error.shortage(), Some(Shortage::Files), "with {files} files: {error}"),
        }
    }
    fixture.disk.set_open_files_max(None);
    assert_eq!(fixture.read_all().unwrap().len(), kept.len());
}

#[test]
fn more_logs_than_there_may_be_are_refused_until_one_is_closed() {
    let first = Fixture::new(1_000);
    first.engine.set_open_logs_max(2);
    let mut second = beside(&first);
    let mut third = Fixture::closed(1_000);
    third.engine = first.engine.clone();
    let refused = third.open().unwrap_err();
    assert!(matches!(&refused, OpenError::Io { .. }) && refused.shortage() == Some(Shortage::Files), "{refused}");
    second.close();
    third.open().unwrap();
}

#[test]
fn a_full_disk_and_a_used_up_quota_are_told_from_a_broken_one() {
    let fixture = Fixture::new(1_000);
    fixture.append_batches(1, 1);
    fixture.disk.set_capacity(Some(fixture.disk.bytes_used()));
    let begun = Instant::now();
    let failure = loop {
        let next = fixture.log().next_index();
        if let Err(failure) = fixture.append(vec![command(1, next, 2, "no room for this")]) {
            break failure;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "there is room");
    };
    assert!(failure.storage_full, "{failure}");
}

#[test]
fn a_repair_touches_no_log_that_was_opened_anew_meanwhile() {
    let mut fixture = Fixture::closed(1_000);
    fixture.engine = crate::support::shared_engine(0);
    fixture.open().unwrap();
    let entries = fixture.append_batches(1, 30);
    fixture.close();
    fixture.disk.damage(&segment_path(1), |bytes| bytes[200..].fill(0xaa));
    fixture.options.settled_through = Some(29);
    let vfs = fixture.disk.vfs();
    fixture.open_on(vfs.clone()).unwrap();
    let mut before = None;
    let old = fixture.opened.take().unwrap().log;
    let result = old.repair(1, &mut |indexes| {
        if before.is_none() {
            let (done, drained) = std::sync::mpsc::channel();
            old.barrier(move || done.send(()).unwrap());
            drained.recv().unwrap();
            fixture.open_on(vfs.clone()).unwrap();
            fixture.barrier();
            before = Some(fixture.disk.contents());
        }
        Ok(entries[indexes.start as usize..indexes.end as usize].to_vec())
    });
    assert!(matches!(result, Err(RepairError::Outdated { segment: 1 })), "{result:?}");
    assert!(before == Some(fixture.disk.contents()), "the files of the new log were changed");
    let report =
        fixture.log().repair(1, &mut |indexes| Ok(entries[indexes.start as usize..indexes.end as usize].to_vec()));
    assert!(report.unwrap().entries > 0);
    assert_eq!(fixture.read_all().unwrap().len(), 30);
}
