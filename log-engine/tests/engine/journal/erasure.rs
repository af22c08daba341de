//! Erasing entries from the journal and from the segments while the engine runs.

use std::{io::IoSlice, sync::mpsc, time::Duration};

use quorate_faulty_vfs::{Fault, Filter, Operation, OperationKind};
use quorate_log_engine::{JournalOptions, LogStart, recover_journal};

use super::{Node, directory, files, first_segment, start::crashed, until};
use crate::support::{Disk, PowerCut, engine, journal_options, wait};

fn holds(disk: &Disk, text: &str) -> bool {
    disk.contents().iter().any(|(_, bytes)| bytes.windows(text.len()).any(|bytes| bytes == text.as_bytes()))
}

impl Node {
    fn is_journal_erased(&self, log: usize, index: u64) -> bool {
        self.engine.erase_journal(&journal_options(self.vfs.clone(), true), &[directory(log)], index).unwrap()
    }

    fn erase_journal(&self, log: usize, index: u64) {
        until("the journal is replaced", || self.is_journal_erased(log, index));
    }

    /// Begins a new segment, and returns its first log index.
    fn seal(&self, log: usize) -> u64 {
        let index = self.logs[log].seal().unwrap();
        self.logs[log].checkpoint(index, "state".into());
        index
    }

    fn trim(&self, log: usize, index: u64) {
        let (done, trimmed) = mpsc::channel();
        let done = Box::new(move |result| drop(done.send(result)));
        self.logs[log].trim_prefix(LogStart { index, term: 1, offset: 0 }, done);
        wait(&trimmed).unwrap();
        assert!(self.engine.wait_for_maintenance(Duration::from_secs(60)));
    }
}

#[test]
fn one_replacement_serves_all_logs_and_later_entries_cause_no_other() {
    let node = Node::with_journal(20, 1, |journal| JournalOptions { region_bytes: 1 << 20, ..journal });
    for log in 0..20 {
        wait(&node.append(log, "secret")).unwrap();
        node.seal(log);
        wait(&node.append(log, "request")).unwrap();
    }
    assert!(node.journal_holds("secret"));
    node.disk.record();
    node.disk.close_gate(OperationKind::Create);
    assert!((0..20).all(|log| !node.is_journal_erased(log, 1)));
    node.disk.open_gates();
    node.erase_journal(0, 1);
    for log in 0..20 {
        wait(&node.append(log, "later")).unwrap();
        assert!(node.is_journal_erased(log, 1));
    }
    assert!(!node.journal_holds("secret") && node.journal_holds("later"));
    let is_replacement = |operation: &&Operation| {
        let is_journal = operation.path().is_some_and(|path| path.to_string_lossy().ends_with(".journal.new"));
        is_journal && operation.kind() == Some(OperationKind::Create)
    };
    assert_eq!(node.disk.stop_recording().operations().iter().filter(is_replacement).count(), 1);
    assert_eq!(node.restart().lengths(), [3; 20]);
}

#[test]
fn a_crash_at_any_point_of_a_replacement_loses_no_entry() {
    let node = Node::new(2);
    node.disk.record();
    let mut length = 0;
    let mut append = |count| {
        for _ in 0..count {
            (0..2).for_each(|log| wait(&node.append(log, "entry")).unwrap());
            length += 1;
            node.disk.note(length);
        }
    };
    // The second replacement begins in another region.
    for count in [1, 2] {
        append(count);
        node.is_journal_erased(0, u64::MAX);
        append(1);
        node.erase_journal(0, u64::MAX);
    }
    append(4);
    let journal = node.disk.stop_recording();
    for (operations, disk) in journal.prefixes() {
        let acknowledged = journal.notes(operations).last().unwrap_or(0);
        for cut in [PowerCut::LoseAll, PowerCut::KeepAll].into_iter().chain((0..4).map(PowerCut::KeepSome)) {
            let disk = disk.fork();
            disk.power_cut(cut);
            let lengths = Node::start(&disk, 2).lengths();
            assert!(lengths.iter().all(|length| *length >= acknowledged), "{lengths:?}: {cut:?} after {operations}");
            assert!(!disk.paths().iter().any(|path| path.to_string_lossy().ends_with(".journal.new")));
        }
    }
}

#[test]
fn a_failed_replacement_loses_no_entry_and_is_retried() {
    use OperationKind::{Create, Rename, SyncDirectory, SyncFile, Write};
    let steps = [Create, Write, SyncFile, Rename].map(|kind| Filter::on(kind).suffix(".journal.new"));
    for step in steps.into_iter().chain([Filter::on(SyncDirectory).suffix("journal")]) {
        for heals in [false, true] {
            let node = Node::new(1);
            wait(&node.append(0, "secret")).unwrap();
            let fault = node.disk.inject(step.clone(), Fault::Broken);
            until("two attempts fail", || {
                assert!(!node.is_journal_erased(0, 1));
                node.disk.struck(fault) >= 2
            });
            node.disk.heal_all();
            if heals {
                node.erase_journal(0, 1);
                assert!(!node.journal_holds("secret"));
            }
            wait(&node.append(0, "later")).unwrap();
            assert_eq!(node.restart().lengths(), [2], "{step:?}");
        }
    }
}

#[test]
fn a_journal_is_kept_while_a_segment_needs_it() {
    let mut node = Node::new(2);
    (0..2).for_each(|log| wait(&node.append(log, "secret")).unwrap());
    node.disk.inject(Filter::on(OperationKind::SyncFile).suffix(first_segment(0)).nth(0), Fault::Broken);
    assert!(!node.is_journal_erased(1, 1));
    until("the journal is stuck", || node.engine.stats().writers.journals_out_of_use == 1);
    wait(&node.append(1, "later")).unwrap();
    assert!(!node.is_journal_erased(1, 1));
    let crashed = node.disk.fork();
    crashed.power_cut(PowerCut::LoseAll);
    assert_eq!(Node::start(&crashed, 2).lengths(), [1, 2]);
    drop(node.logs.remove(0));
    node.vfs.remove_directory(&directory(0)).unwrap();
    node.erase_journal(1, 1);
    assert!(!node.journal_holds("secret"));
}

#[test]
fn the_entries_of_a_removed_log_are_erased_with_those_of_any_other() {
    let mut node = Node::with_threads(2, 2);
    wait(&node.append(0, "secret")).unwrap();
    assert!(node.is_journal_erased(1, 1) && node.journal_holds("secret"), "the other log has no entry in the journal");
    drop(node.logs.remove(0));
    node.vfs.remove_directory(&directory(0)).unwrap();
    node.engine.note_removal(&directory(0));
    node.erase_journal(1, 1);
    assert!(!holds(&node.disk, "secret"));
    assert_eq!(files(&node.disk).len(), 2);
}

#[test]
fn truncated_entries_are_erased_whatever_their_index() {
    let node = Node::new(1);
    // Large entries bypass the journal.
    let large = "large".repeat(20_000);
    (0..3).for_each(|_| wait(&node.append(0, &large)).unwrap());
    node.seal(0);
    wait(&node.append(0, "secret")).unwrap();
    node.logs[0].truncate_after(Some(0)).unwrap();
    wait(&node.append(0, &large)).unwrap();
    let index = node.seal(0);
    node.trim(0, index);
    until("the segments are removed", || node.logs[0].erase_before(index).unwrap());
    node.erase_journal(0, index);
    assert!(!holds(&node.disk, "secret"));
}

#[test]
fn segments_count_until_their_files_are_gone() {
    let node = Node::new(1);
    let is_erased = || node.logs[0].erase_before(1).unwrap();
    wait(&node.append(0, "secret")).unwrap();
    node.seal(0);
    wait(&node.append(0, "kept")).unwrap();
    assert!(!is_erased(), "it is not trimmed");
    let copy = node.vfs.create(&directory(0).join(format!("{:020}.log.new", 0))).unwrap();
    copy.write_all_at(&[IoSlice::new(b"secret, as a failed repair leaves it")], 0).unwrap();
    node.disk.inject(Filter::on(OperationKind::Remove).suffix(first_segment(0)), Fault::Broken);
    node.trim(0, 1);
    assert!(node.logs[0].segments().len() == 1 && !is_erased(), "its removal has failed");
    node.disk.heal_all();
    until("the removal is repeated", is_erased);
    node.erase_journal(0, 1);
    let disk = node.crash();
    assert!(!holds(&disk, "secret") && holds(&disk, "kept"));
}

#[test]
fn writes_that_could_not_be_replayed_are_erased_with_their_log_even_without_a_journal() {
    let disk = crashed(2);
    (0..2).for_each(|log| _ = disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(log)), Fault::Broken));
    let journal = journal_options(disk.vfs(), true);
    recover_journal(&journal).unwrap();
    assert!(files(&disk).is_empty());
    disk.heal_all();
    let engine = engine(1 << 20);
    journal.vfs.remove_directory(&directory(0)).unwrap();
    assert!(engine.erase_journal(&journal, &[], 1).unwrap());
    assert!(!holds(&disk, "replicas/0") && holds(&disk, "replicas/1"));
    let node = Node::begin(&disk.fork(), 1);
    assert_eq!(node.open(1, false).unwrap().next_index(), 1, "the other log gets its entry");
    journal.vfs.remove_directory(&directory(1)).unwrap();
    assert!(engine.erase_journal(&journal, &[], 1).unwrap());
    assert!(!holds(&disk, "replicas/1"));
}
