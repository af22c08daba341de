//! The disk of the logs is unmounted or mounted again. The journal must not take its logs for removed ones.

use std::{io::IoSlice, path::PathBuf, thread, time::Duration};

use quorate_faulty_vfs::{Fault, Filter, OperationKind};
use quorate_log_engine::{JournalOptions, Vfs, recover_journal};

use super::{Node, directory, first_segment, start::crashed, until};
use crate::support::{Disk, engine, journal_options, journaled_engine, wait};

/// The number of the log that is the landmark. The only other log is number 0.
const LANDMARK: usize = 1;

fn with_landmark(journal: JournalOptions) -> JournalOptions {
    JournalOptions { landmark: Some(directory(LANDMARK)), ..journal }
}

/// Removes the logs, and returns their files. The landmark goes first: while it is there, a missing log was removed.
fn unmount(disk: &Disk, vfs: &dyn Vfs) -> Vec<(PathBuf, Vec<u8>)> {
    let files = disk.contents().into_iter().filter(|(path, _)| path.starts_with("/replicas")).collect();
    [LANDMARK, 0].iter().for_each(|log| vfs.remove_directory(&directory(*log)).unwrap());
    files
}

/// Restores the logs, with the landmark last.
fn mount(vfs: &dyn Vfs, files: &[(PathBuf, Vec<u8>)]) {
    for log in [0, LANDMARK].map(directory) {
        vfs.create_directory(&log).unwrap();
        for (path, bytes) in files.iter().filter(|(path, _)| path.starts_with(&log)) {
            vfs.create(path).unwrap().write_all_at(&[IoSlice::new(bytes)], 0).unwrap();
        }
    }
}

#[test]
fn a_start_without_the_disk_of_the_logs_keeps_the_journal() {
    let disk = crashed(2);
    let vfs = disk.vfs();
    let journal = with_landmark(journal_options(vfs.clone(), true));
    let logs = unmount(&disk, &*vfs);
    let error = journaled_engine(1, journal).err().unwrap().to_string();
    assert!(error.contains("/replicas/1") && error.contains("is its disk mounted?"), "{error}");
    mount(&*vfs, &logs);
    assert_eq!(Node::start(&disk, 2).lengths(), [1, 1]);
}

#[test]
fn a_start_keeps_the_journal_if_the_disk_of_the_logs_is_unmounted_during_the_replay() {
    let disk = crashed(2);
    let vfs = disk.vfs();
    let journal = with_landmark(journal_options(vfs.clone(), true));
    disk.close_writes();
    let replay = thread::spawn(move || recover_journal(&journal));
    disk.wait_for_write();
    let logs = unmount(&disk, &*vfs);
    disk.open_gates();
    let error = replay.join().unwrap().unwrap_err().to_string();
    assert!(error.contains("is its disk mounted?"), "{error}");
    mount(&*vfs, &logs);
    assert_eq!(Node::start(&disk, 2).lengths(), [1, 1]);
}

#[test]
fn an_erasure_keeps_the_unreplayed_writes_of_a_log_whose_disk_is_mounted_at_that_moment() {
    let disk = crashed(2);
    disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(0)), Fault::Broken);
    let vfs = disk.vfs();
    let journal = with_landmark(journal_options(vfs.clone(), true));
    recover_journal(&journal).unwrap();
    disk.heal_all();
    let logs = unmount(&disk, &*vfs);
    disk.close_gate(OperationKind::List);
    let erasure = thread::spawn(move || engine(1 << 20).erase_journal(&journal, &[], 1));
    disk.wait_at_gate(OperationKind::List);
    mount(&*vfs, &logs);
    disk.open_gates();
    assert!(erasure.join().unwrap().unwrap());
    assert_eq!(Node::start(&disk, 2).lengths(), [1, 1]);
}

#[test]
fn a_log_that_has_failed_is_forgotten_only_if_it_is_missing_on_a_mounted_disk() {
    let mut node = Node::with_journal(2, 1, with_landmark);
    let is_stuck = |node: &Node| node.engine.stats().writers.journals_out_of_use == 1;
    node.disk.inject(Filter::on(OperationKind::SyncFile).suffix(first_segment(0)).nth(0), Fault::Broken);
    wait(&node.append(0, "entry")).unwrap();
    // The segment of a closed log is synced at once.
    node.logs.clear();
    until("the journal is stuck", || is_stuck(&node));
    let logs = unmount(&node.disk, &*node.vfs);

    // The delay counts the checks of the landmark, and lets the disk return during one.
    let delay = Duration::from_millis(20);
    let landmark = Filter::on(OperationKind::List).suffix(format!("/{LANDMARK}"));
    let checks = node.disk.inject(landmark, Fault::Slow { min: delay, max: delay });
    let stays_stuck = || {
        let enough = node.disk.struck(checks) + 10;
        until("the journal checks the landmark", || {
            assert!(is_stuck(&node), "the journal has forgotten a log that was not removed");
            node.disk.struck(checks) >= enough
        });
    };
    stays_stuck();
    mount(&*node.vfs, &logs);
    stays_stuck();
    node.vfs.remove_directory(&directory(0)).unwrap();
    until("the log is forgotten", || !is_stuck(&node));
}

#[test]
fn a_log_that_has_failed_is_not_replayed_while_its_disk_is_not_mounted() {
    let mut node = Node::with_journal(2, 1, with_landmark);
    node.disk.inject(Filter::on(OperationKind::SyncFile).suffix(first_segment(0)).nth(0), Fault::Broken);
    wait(&node.append(0, "entry")).unwrap();
    node.logs.clear();
    until("the journal is stuck", || node.engine.stats().writers.journals_out_of_use == 1);
    let logs = unmount(&node.disk, &*node.vfs);
    let error = node.engine.replay_failed_logs().unwrap_err().to_string();
    assert!(error.contains("is its disk mounted?"), "{error}");
    mount(&*node.vfs, &logs);
    node.engine.replay_failed_logs().unwrap();
    assert_eq!(node.open(0, false).unwrap().next_index(), 1);
}
