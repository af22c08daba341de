//! Logs whose last entries cannot be replayed at startup. The journal keeps these entries for later startups.

use std::path::Path;

use quorate_faulty_vfs::{Fault, Filter, OperationKind};
use quorate_log_engine::{FailureKind, journal_is_needed};

use super::{Node, directory, first_segment, start::crashed, start::start};
use crate::support::{Disk, JOURNAL, PowerCut, journal_options};

fn is_marked(disk: &Disk, log: usize) -> bool {
    disk.paths().contains(&directory(log).join("incomplete"))
}

#[test]
fn a_log_that_cannot_take_back_its_entries_is_refused_until_a_start_succeeds() {
    for kind in [OperationKind::Read, OperationKind::Write, OperationKind::SyncFile] {
        let disk = crashed(3);
        disk.inject(Filter::on(kind).suffix(first_segment(1)), Fault::Broken);
        // The first start empties the journal.
        for _ in 0..3 {
            let node = Node::begin(&disk, 1);
            assert!(is_marked(&disk, 1));
            let error = node.open(1, false).err().unwrap();
            let text = error.to_string();
            assert!(error.kind() == FailureKind::Device && text.contains("the disk is broken"), "{text}");
            assert!([0, 2].iter().all(|number| node.open(*number, false).unwrap().next_index() == 1), "{kind:?}");
            disk.power_cut(PowerCut::LoseAll);
        }
        disk.heal_all();
        let node = Node::start(&disk, 3);
        assert_eq!(node.lengths(), [1; 3], "{kind:?}");
        assert!(!is_marked(&disk, 1));
        node.engine.close_journal().unwrap();
        assert_eq!(node.restart().lengths(), [1; 3]);
    }
}

#[test]
fn what_a_log_could_not_take_back_outlives_a_clean_stop() {
    let disk = crashed(2);
    disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(0)), Fault::Broken);
    for _ in 0..2 {
        let error = Node::begin(&disk, 1).engine.close_journal().unwrap_err().to_string();
        assert!(error.contains("could not be replayed"), "{error}");
        assert!(journal_is_needed(&*disk.fork().vfs(), Path::new(JOURNAL)), "an older build must not open that log");
    }
    disk.heal_all();
    let node = Node::start(&disk, 2);
    assert_eq!(node.lengths(), [1, 1]);
    node.engine.close_journal().unwrap();
    assert!(!journal_is_needed(&*disk.fork().vfs(), Path::new(JOURNAL)));
}

#[test]
fn a_crash_while_a_log_refuses_its_entries_or_takes_them_loses_nothing() {
    let disk = crashed(3);
    disk.record();
    // Two logs refuse, then one of them, then none.
    for refusing in [1..3, 2..3, 0..0] {
        disk.heal_all();
        for log in refusing {
            disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(log)), Fault::Broken);
        }
        drop(Node::begin(&disk, 1));
    }
    let journal = disk.stop_recording();
    assert!(journal.len() > 40, "{} operations", journal.len());
    for (length, disk) in journal.prefixes() {
        for cut in [PowerCut::LoseAll, PowerCut::KeepAll].into_iter().chain((0..6).map(PowerCut::KeepSome)) {
            let disk = disk.fork();
            disk.power_cut(cut);
            assert_eq!(Node::start(&disk, 3).lengths(), [1; 3], "{cut:?} after {length} operations");
        }
    }
}

#[test]
fn a_log_that_goes_on_without_its_mark_gets_no_old_bytes() {
    let disk = crashed(1);
    disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(0)), Fault::Broken);
    drop(Node::begin(&disk, 1));
    disk.heal_all();
    // An operator decides to do without the last entries.
    disk.lose(&directory(0).join("incomplete"));
    let kept = disk.bytes(&Path::new(JOURNAL).join("refused"));
    let node = Node::start(&disk, 1);
    assert_eq!(node.lengths(), [0]);
    assert!(!disk.paths().contains(&Path::new(JOURNAL).join("refused")), "{} bytes are left", kept.len());
}

#[test]
fn a_damaged_file_of_refused_entries_is_left_for_the_operator() {
    let disk = crashed(2);
    disk.inject(Filter::on(OperationKind::Write).suffix(first_segment(0)), Fault::Broken);
    drop(Node::begin(&disk, 1));
    disk.heal_all();
    let refused = Path::new(JOURNAL).join("refused");
    for at in [9, 4_096 + 20, 4_096 + 100] {
        let disk = disk.fork();
        disk.damage(&refused, |bytes| bytes[at] ^= 1);
        let error = start(&disk).err().unwrap().to_string();
        assert!(error.contains("/journal/refused") && error.contains("those logs cannot be opened"), "{error}");
        disk.lose(&refused);
        let node = Node::begin(&disk, 1);
        assert!(node.open(0, false).is_err() && node.open(1, false).unwrap().next_index() == 1);
    }
}

#[test]
fn a_log_whose_directory_cannot_be_read_does_not_count_as_removed() {
    let disk = crashed(2);
    disk.inject(Filter::on(OperationKind::List).suffix("/0").nth(0), Fault::Broken);
    let node = Node::begin(&disk, 1);
    assert!(node.open(0, false).is_err() && node.open(1, false).unwrap().next_index() == 1);
    drop(node);
    assert_eq!(Node::start(&disk, 2).lengths(), [1, 1]);
}

#[test]
fn a_log_that_is_refused_by_a_start_that_fails_is_whole_after_the_next_one() {
    let disk = crashed(2);
    let writes = |log| Filter::on(OperationKind::Write).suffix(first_segment(log)).nth(0);
    disk.inject(writes(0), Fault::Broken);
    disk.inject(writes(1), Fault::Full);
    // The journal stays in force because of the second log.
    start(&disk).unwrap_err();
    assert!(is_marked(&disk, 0));
    assert_eq!(Node::start(&disk, 2).lengths(), [1, 1]);
    disk.power_cut(PowerCut::LoseAll);
    assert_eq!(Node::start(&disk, 2).lengths(), [1, 1]);
}

#[test]
fn a_replay_that_has_failed_is_repeated_without_a_restart() {
    let disk = crashed(2);
    disk.inject(Filter::on(OperationKind::SyncFile).suffix(first_segment(1)), Fault::Broken);
    let node = Node::start(&disk, 1);
    let options = journal_options(node.vfs.clone(), true);
    node.engine.replay_incomplete_logs(&options).unwrap();
    assert!(node.open(1, false).is_err());
    disk.heal_all();
    node.engine.replay_incomplete_logs(&options).unwrap();
    assert_eq!(node.open(1, false).unwrap().next_index(), 1);
    node.engine.close_journal().unwrap();
    assert_eq!(Node::start(&node.crash(), 2).lengths(), [1, 1]);
}
