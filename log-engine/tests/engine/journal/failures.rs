//! Writes and syncs that fail while the node runs.

use std::{
    sync::mpsc,
    time::{Duration, Instant},
};

use quorate_faulty_vfs::{Fault, Filter, OperationKind};
use quorate_log_engine::Vote;

use super::{Node, directory, files, first_segment, until};
use crate::support::{Fixture, command, wait};

fn syncs_of(log: usize) -> Filter {
    Filter::on(OperationKind::SyncFile).suffix(first_segment(log))
}

#[test]
fn a_failed_background_sync_loses_nothing_and_stops_one_log() {
    let mut node = Node::new(2);
    node.disk.inject(syncs_of(0).nth(0), Fault::Broken);
    // The journal cannot use its regions again, as one log still needs it. The other log continues.
    let mut acknowledged = 0;
    while wait(&node.append(0, "needed")).is_ok() {
        acknowledged += 1;
        wait(&node.append(1, "more")).unwrap();
    }
    until("the journal is stuck", || node.engine.stats().writers.journals_out_of_use == 1);
    (0..20).for_each(|_| wait(&node.append(1, "more")).unwrap());
    assert!(acknowledged >= 1 && node.engine.stats().writers.journal_misses > 0);
    // A new process puts back what the disk has lost. The same one would not notice that it is lost.
    drop(node.logs.remove(0));
    let refused = node.open(0, false).err().unwrap().to_string();
    assert!(refused.contains("must be replayed"), "{refused}");
    let node = Node::start(&node.crash(), 2);
    assert!(node.lengths()[0] >= acknowledged && node.lengths()[1] == acknowledged + 20, "{:?}", node.lengths());
}

#[test]
fn a_log_whose_sync_has_failed_opens_whole_after_a_replay() {
    let mut node = Node::new(1);
    node.disk.inject(syncs_of(0), Fault::Broken);
    let acknowledged = (0..).take_while(|_| wait(&node.append(0, &"needed".repeat(200))).is_ok()).last().unwrap() + 1;
    drop(node.logs.remove(0));
    assert!(node.open(0, false).is_err() && node.engine.replay_failed_logs().is_err());
    node.disk.heal_all();
    assert!(node.open(0, false).is_err(), "a later sync proves nothing");
    node.engine.replay_failed_logs().unwrap();
    drop(node.open(0, false).unwrap());
    // Without the journal, only the segment has the entries.
    assert!(node.engine.close_journal().unwrap());
    assert!(Node::start(&node.crash(), 1).lengths()[0] >= acknowledged);
}

#[test]
fn without_a_working_journal_each_log_syncs_its_own_file() {
    for kind in [OperationKind::SyncFile, OperationKind::Write] {
        let node = Node::new(2);
        wait(&node.append(0, "in the journal")).unwrap();
        node.disk.inject(Filter::on(kind).suffix(".journal"), Fault::Broken);
        assert_eq!(node.engine.stats().writers.journals_out_of_use, 0);
        (0..2).for_each(|number| wait(&node.append(number, "in the segment")).unwrap());
        let writers = node.engine.stats().writers;
        assert!(writers.journals_out_of_use == 1 && writers.journal_misses == 2, "{writers:?}");
        node.disk.heal_all();
        (0..2).for_each(|number| wait(&node.append(number, "in the segment")).unwrap());
        assert_eq!(node.restart().lengths(), [3, 2]);
    }
}

#[test]
fn a_segment_that_takes_no_write_is_not_made_up_for_by_the_journal() {
    let node = Node::new(2);
    node.disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(0)).nth(0), Fault::Broken);
    let done = [node.append(0, "refused"), node.append(1, "taken")];
    assert!(wait(&done[0]).is_err() && wait(&done[1]).is_ok());
    assert!(node.journal_holds("taken") && !node.journal_holds("refused"));
    assert_eq!(node.restart().lengths(), [0, 1]);
}

#[test]
fn buffered_entries_that_cannot_be_written_are_kept_for_the_next_open() {
    let mut node = Node::new(1);
    wait(&node.append(0, "written")).unwrap();
    node.disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(0)), Fault::Broken);
    wait(&node.append(0, "buffered")).unwrap();
    wait(&node.append(0, &"beyond the block".repeat(300))).unwrap_err();
    drop(node.logs.remove(0));
    assert!(node.open(0, false).is_err(), "the file lacks an acknowledged entry");
    node.disk.heal_all();
    assert_eq!(node.open(0, false).unwrap().next_index(), 2);
}

#[test]
fn what_is_written_during_a_background_sync_that_fails_is_not_acknowledged() {
    let node = Node::new(1);
    let delay = Duration::from_millis(100);
    node.disk.inject(syncs_of(0).nth(0), Fault::Slow { min: delay, max: delay });
    let failed = node.disk.inject(syncs_of(0).nth(0), Fault::Broken);
    // The fourth entry begins the second region. The segment is then synced in the background.
    (0..4).for_each(|_| wait(&node.append(0, "small")).unwrap());
    // Too large for the journal. The system does not report the failure to a second sync, but these bytes are lost,
    // too.
    wait(&node.append(0, &"large".repeat(20_000))).unwrap_err();
    assert_eq!(node.disk.struck(failed), 1);
    assert_eq!(node.restart().lengths(), [4]);
}

#[test]
fn a_journal_that_could_not_be_closed_is_kept_however_often_one_tries() {
    for writer_threads in [1, 2] {
        let node = Node::with_threads(2, writer_threads);
        (0..2).for_each(|number| wait(&node.append(number, "entry")).unwrap());
        node.disk.inject(syncs_of(0).nth(0), Fault::Broken);
        for _ in 0..2 {
            let error = node.engine.close_journal().unwrap_err().to_string();
            assert!(error.contains("the next startup"), "{error}");
            assert_eq!(files(&node.disk).len(), writer_threads);
        }
        assert_eq!(node.restart().lengths(), [1, 1]);
    }
}

#[test]
fn a_log_that_has_failed_is_forgotten_once_it_is_removed() {
    let mut node = Node::new(2);
    node.disk.inject(syncs_of(0).nth(0), Fault::Broken);
    while wait(&node.append(0, "lost")).is_ok() {}
    // Until then, the journal cannot use its regions again.
    (0..10).for_each(|_| wait(&node.append(1, "before")).unwrap());
    wait(&node.append(1, "not in the journal")).unwrap();
    assert!(!node.journal_holds("not in the journal"));
    drop(node.logs.remove(0));
    node.vfs.remove_directory(&directory(0)).unwrap();
    let begun = Instant::now();
    while !node.journal_holds("after") {
        wait(&node.append(0, "after")).unwrap();
        assert!(begun.elapsed() < Duration::from_secs(60), "the journal is not used again");
    }
    until("the journal says that it is in use", || node.engine.stats().writers.journals_out_of_use == 0);
}

/// On a copy-on-write file system, even the blocks that a file has need space to be written.
#[test]
fn an_idle_log_survives_a_disk_without_space_for_its_mark_and_its_buffer() {
    let node = Node::new(2);
    let (done, saved) = mpsc::channel();
    node.logs[0]
        .save_vote(Vote { term: 1, voted_for: 1, committed: false }, Box::new(move |result| drop(done.send(result))));
    wait(&saved).unwrap();
    let full = node.disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(0)), Fault::Full);
    wait(&node.append(0, "buffered")).unwrap();
    node.logs[0].mark_if_idle();
    until("the mark finds no space", || node.disk.struck(full) > 0);
    (0..4).for_each(|_| wait(&node.append(1, "fills the region")).unwrap());
    until("the buffer finds no space", || node.engine.stats().writers.journals_out_of_use > 0);
    node.disk.heal_all();
    wait(&node.append(0, "after the mark")).unwrap();
    assert_eq!(node.restart().lengths(), [2, 4]);
}

#[test]
fn an_append_behind_a_postponed_mark_fails_on_a_full_disk() {
    let fixture = Fixture::new(1 << 20);
    fixture.vote(1, 1).unwrap();
    let full = fixture.disk.inject(Filter::on(OperationKind::Write), Fault::Full);
    fixture.log().mark_if_idle();
    until("the mark is tried again", || fixture.disk.struck(full) > 1);
    assert!(fixture.append(vec![command(1, 0, 0, "no room")]).unwrap_err().storage_full);
}
