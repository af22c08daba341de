//! A log that is reopened or removed while a task still holds its previous instance.

use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

use quorate_faulty_vfs::OperationKind;
use quorate_log_engine::{Completion, Log, LogStart, Vote};

use super::{Node, directory, until};
use crate::support::{command, wait};

const VOTE: Vote = Vote { term: 1, voted_for: 1, committed: true };

fn is_rejected(write: impl FnOnce(Completion)) -> bool {
    let (done, result) = mpsc::channel();
    write(Box::new(move |result| drop(done.send(result))));
    wait(&result).is_err()
}

fn drain(log: &Log) {
    let (done, result) = mpsc::channel();
    log.barrier(move || drop(done.send(Ok(()))));
    wait(&result).unwrap();
}

/// Reopens the first log, and returns its previous instance.
fn reopen(node: &mut Node) -> Log {
    let reopened = node.open(0, false).unwrap();
    std::mem::replace(&mut node.logs[0], reopened)
}

#[test]
fn a_late_seal_of_the_previous_instance_loses_no_entry() {
    let mut node = Node::new(1);
    wait(&node.append(0, "first")).unwrap();
    let previous = reopen(&mut node);
    wait(&node.append(0, "second")).unwrap();
    previous.seal();
    drain(&previous);
    assert_eq!(node.restart().lengths(), [2]);
}

#[test]
fn the_previous_instance_rejects_every_write_and_does_not_fail() {
    let mut node = Node::new(1);
    assert!(!is_rejected(|done| node.logs[0].save_vote(VOTE, done)));
    wait(&node.append(0, "first")).unwrap();
    let previous = reopen(&mut node);
    let files = node.disk.contents();
    let start = LogStart { index: 1, term: 1, offset: 0 };

    previous.mark_if_idle();
    assert!(is_rejected(|done| drop(previous.append(vec![command(1, 1, 0, "late")], done))));
    assert!(is_rejected(|done| previous.save_vote(VOTE, done)));
    previous.truncate_after(None).unwrap_err();
    assert!(is_rejected(|done| previous.trim_prefix(start, done)));
    assert!(is_rejected(|done| previous.restart_at(start, "state".into(), done)));
    assert_eq!(previous.seal(), None);
    drain(&previous);

    assert!(node.disk.contents() == files);
    assert!(previous.failure().is_none(), "{:?}", previous.failure());
    assert_eq!(node.engine.troubles(), 0);
}

#[test]
fn a_queued_roll_of_a_closed_log_uses_the_file_that_was_prepared() {
    let node = Arc::new(Node::new(1));
    wait(&node.append(0, &"large".repeat(120_000))).unwrap();
    assert!(node.engine.wait_for_maintenance(Duration::from_secs(60)));
    node.disk.close_syncs();
    let syncing = node.append(0, "second");
    node.disk.wait_for_sync();
    node.logs[0].seal().unwrap();
    let closer = node.clone();
    let closing = std::thread::spawn(move || closer.engine.close_log(&closer.vfs, &directory(0)));
    until("the log is closed", || node.logs[0].truncate_after(Some(1)).is_err());
    node.disk.open_gates();
    closing.join().unwrap().unwrap();
    wait(&syncing).unwrap();
    assert!(node.logs[0].failure().is_none(), "{:?}", node.logs[0].failure());
    assert!(node.logs[0].segments()[1].durable);
}

#[test]
fn an_open_waits_for_the_queued_writes_of_the_previous_instance() {
    let node = Arc::new(Node::new(1));
    wait(&node.append(0, "first")).unwrap();
    node.disk.close_gate(OperationKind::SyncDirectory);
    node.logs[0].seal().unwrap();
    let queued = node.append(0, "second");
    node.disk.wait_at_gate(OperationKind::SyncDirectory);
    let opener = node.clone();
    let opening = std::thread::spawn(move || opener.open(0, false));
    // An empty truncation changes nothing.
    until("the previous instance is closed", || node.logs[0].truncate_after(Some(1)).is_err());
    node.disk.open_gates();
    assert_eq!(opening.join().unwrap().unwrap().next_index(), 2);
    wait(&queued).unwrap();
    assert_eq!(node.engine.troubles(), 0);
}
