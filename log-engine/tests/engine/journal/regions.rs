//! Reuse of the regions of a journal file.

use std::{
    sync::mpsc,
    time::{Duration, Instant},
};

use quorate_faulty_vfs::{Fault, Filter, OperationKind};
use quorate_log_engine::{JournalOptions, JournalRecovery, recover_journal};

use super::{Node, directory, files, first_segment, until};
use crate::support::{Disk, PowerCut, journal_options, wait};

const PAGE: usize = 4_096;

/// The number of the round that begins at this page of the journal, and the first round needed by then.
fn round(disk: &Disk, page: usize) -> [u64; 2] {
    let bytes = disk.bytes(&files(disk)[0]);
    [16, 24].map(|at| u64::from_le_bytes(bytes[page * PAGE + at..][..8].try_into().unwrap()))
}

/// A node whose two regions are full, with three rounds each, while the first one is not settled yet. No round says
/// that it is.
fn full() -> Node {
    let entry = "entry ".repeat(500);
    for attempt in 1..20 {
        let node = Node::new(1);
        let delay = Duration::from_millis(50 * attempt);
        let segments = Filter::on(OperationKind::SyncFile).suffix(".log");
        node.disk.inject(segments, Fault::Slow { min: delay, max: delay });
        (0..6).for_each(|_| wait(&node.append(0, &entry)).unwrap());
        // After the first region comes a page for an empty round.
        if round(&node.disk, 7) == [6, 1] {
            node.disk.heal_all();
            return node;
        }
    }
    panic!("the segment is always synced before the second region is full");
}

#[test]
fn a_region_is_used_again_only_after_a_synced_round_has_said_that_it_is_not_needed() {
    let node = full();
    node.disk.record();
    let mut acknowledged = 6;
    let begun = Instant::now();
    // While the first region is not settled, the log syncs its own file.
    while round(&node.disk, 1)[0] == 1 {
        wait(&node.append(0, &"again ".repeat(500))).unwrap();
        acknowledged += 1;
        node.disk.note(acknowledged);
        assert!(begun.elapsed() < Duration::from_secs(60), "the region is not used again");
    }
    let journal = node.disk.stop_recording();
    for (length, disk) in journal.prefixes() {
        let least = journal.notes(length).last().unwrap_or(6);
        for cut in [PowerCut::LoseAll, PowerCut::KeepAll].into_iter().chain((0..8).map(PowerCut::KeepSome)) {
            let disk = disk.fork();
            disk.power_cut(cut);
            assert!(Node::start(&disk, 1).lengths()[0] >= least, "{cut:?} after {length} operations");
        }
    }
}

#[test]
fn a_log_may_have_bytes_in_the_journals_of_several_threads() {
    let mut node = Node::with_threads(1, 2);
    for length in 1..12 {
        // Each time, the next thread serves the log.
        wait(&node.append(0, &format!("entry {length}"))).unwrap();
        if length % 4 == 0 {
            node = node.restart();
        } else {
            node.logs.clear();
            node.logs.push(node.open(0, false).unwrap());
        }
        assert_eq!(node.lengths(), [length]);
    }
    let used = files(&node.disk).iter().filter(|path| node.disk.bytes(path)[PAGE..].starts_with(b"QJRD")).count();
    assert_eq!(used, 2);
    assert_eq!(node.restart().lengths(), [11]);
}

#[test]
fn a_quiet_node_soon_needs_nothing_of_its_journal() {
    let settle_interval = Duration::from_millis(1);
    let node = Node::with_journal(2, 1, |journal| JournalOptions { settle_interval, ..journal });
    (0..2).for_each(|log| wait(&node.append(log, "entry")).unwrap());
    // An empty round says that the others are not needed.
    until("the journal gives up its rounds", || {
        let pages = 1..node.disk.bytes(&files(&node.disk)[0]).len() / PAGE;
        pages.map(|page| round(&node.disk, page)).any(|[number, needed_from]| number > 2 && number == needed_from)
    });
    let (done, is_done) = mpsc::channel();
    node.logs[0].barrier(move || _ = done.send(()));
    is_done.recv().unwrap();
    let syncs = node.syncs();
    std::thread::sleep(Duration::from_millis(20));
    assert_eq!(node.syncs(), syncs, "a quiet node writes nothing");
    let disk = node.crash();
    // One bad page of it does no harm anymore.
    disk.damage(&files(&disk)[0], |bytes| bytes[PAGE + 100] ^= 1);
    assert_eq!(recover_journal(&journal_options(disk.fork().vfs(), true)).unwrap(), JournalRecovery::default());
    assert_eq!(Node::start(&disk, 2).lengths(), [1, 1]);
}

#[test]
fn no_write_waits_for_the_sync_of_a_log_that_was_closed() {
    let waits = |delay: Duration| {
        let mut node = Node::new(2);
        wait(&node.append(0, "entry")).unwrap();
        let sync = Filter::on(OperationKind::SyncFile).suffix(first_segment(0));
        node.disk.inject(sync, Fault::Slow { min: delay, max: delay });
        node.disk.record();
        drop(node.logs.remove(0));
        // The first one may share its round with the close.
        (0..2).for_each(|_| wait(&node.append(0, "of the other log")).unwrap());
        let done = node.disk.stop_recording();
        done.operations().iter().any(|done| done.path().is_some_and(|path| path.starts_with(directory(0))))
    };
    assert!((1..8).any(|attempt| !waits(Duration::from_millis(100 * attempt))), "each write comes after that sync");
}
