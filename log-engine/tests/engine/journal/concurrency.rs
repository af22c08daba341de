//! Syncs and rolls of segments, which run beside the rounds of the journal.

use quorate_faulty_vfs::{Fault, Filter, OperationKind};

use super::{Node, first_segment, until};
use crate::support::wait;

fn large() -> String {
    "large".repeat(30_000)
}

#[test]
fn segments_sync_concurrently_and_a_write_during_a_sync_gets_another_one() {
    let node = Node::new(5);
    node.disk.close_syncs();
    let mut done = Vec::from_iter((0..5).map(|log| node.append(log, &large())));
    until("five syncs run", || node.syncs() == 5);
    done.push(node.append(0, &large()));
    until("the next write begins", || node.engine.stats().writers.bytes > 6 * 150_000);
    assert!(done.iter().all(|done| done.try_recv().is_err()), "nothing is acknowledged unsynced");
    node.disk.open_gates();
    done.iter().for_each(|done| wait(done).unwrap());
    assert_eq!(node.syncs(), 6);
    assert_eq!(node.restart().lengths(), [2, 1, 1, 1, 1]);
}

#[test]
fn a_write_enters_the_journal_only_after_the_sync_before_it_has_succeeded() {
    for succeeds in [true, false] {
        let node = Node::new(2);
        node.disk.close_syncs();
        let first = node.append(0, &large());
        node.disk.wait_for_sync();
        let second = node.append(0, "second");
        let other = node.append(1, "other");
        until("the other log has its round", || node.journal_holds("other") || node.journal_holds("second"));
        assert!(!node.journal_holds("second"));
        if !succeeds {
            node.disk.inject(Filter::syncs().suffix(first_segment(0)), Fault::Broken);
        }
        node.disk.open_gates();
        assert_eq!([first, second, other].map(|done| wait(&done).is_ok()), [succeeds, succeeds, true]);
        assert_eq!(node.journal_holds("second"), succeeds);
    }
}

#[test]
fn a_roll_delays_only_its_own_log() {
    let node = Node::new(2);
    wait(&node.append(0, "first")).unwrap();
    node.disk.close_gate(OperationKind::SyncDirectory);
    node.logs[0].seal().unwrap();
    let after = node.append(0, "after");
    node.disk.wait_at_gate(OperationKind::SyncDirectory);
    ["small", &large()].iter().for_each(|text| wait(&node.append(1, text)).unwrap());
    assert!(after.try_recv().is_err());
    node.disk.open_gates();
    wait(&after).unwrap();
    assert_eq!(node.restart().lengths(), [2, 2]);
}

#[test]
fn other_logs_write_while_the_journal_syncs_and_each_log_keeps_its_order() {
    let node = Node::new(4);
    let written = || node.engine.stats().writers.bytes;
    node.disk.close_syncs();
    let mut done = vec![node.append(0, "first")];
    node.disk.wait_for_sync();
    for log in [1, 3] {
        let before = written();
        done.push(node.append(log, "second"));
        until("the next round is written to its segment", || written() > before);
    }
    done.push(node.append(3, "third"));
    done.extend((0..3).map(|log| node.append(log, &large())));
    until("a segment syncs", || node.syncs() >= 2);
    assert!(written() < 2 * 150_000, "the other two wait for their writes in the journal");
    assert!(!node.journal_holds("second"), "only the newest round may be torn");
    assert!(done.iter().all(|done| done.try_recv().is_err()), "nothing is acknowledged unsynced");
    node.disk.open_gates();
    done.iter().for_each(|done| wait(done).unwrap());
    assert_eq!(node.restart().lengths(), [2, 2, 1, 2]);
}
