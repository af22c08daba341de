//! Checks that differ for Kafka clients, and the attribution of anomalies to kinds of clients.

use proptest::prelude::*;

use super::{
    check, found,
    generate::{GROUP, MEMBER, PARTITION, clean},
    kinds,
    mutate::History,
};
use crate::{
    checker::AnomalyKind::{GroupRegress, LostWrite},
    history::{Call, ClientKind, KAFKA_FROM, Operation, Outcome},
};

const KAFKA_MEMBER: u32 = KAFKA_FROM + MEMBER;

/// Makes the group a Kafka client.
fn as_kafka(operations: &mut [Operation]) {
    operations.iter_mut().filter(|of| of.process == MEMBER).for_each(|of| of.process = KAFKA_MEMBER);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_group_of_kafka_clients_in_order_passes_and_one_that_goes_back_is_found(seed: u64) {
        found(seed, &[], |history| as_kafka(&mut history.operations));
        found(seed, &[GroupRegress], |history| {
            history.take_a_commit_back();
            as_kafka(&mut history.operations);
        });
    }
}

/// A short history of a group: commits, reads of the committed offset, and members that begin, each 10 ns after the one
/// before.
#[derive(Clone, Copy)]
enum Step {
    /// An acknowledged commit.
    Commits(u64),
    /// A commit whose answer was lost.
    MayCommit(u64),
    IsAt(u64),
    /// A member gets the partition, and its first record has this offset.
    Begins(u64),
}

fn goes_back(steps: &[Step]) -> bool {
    let mut history = Vec::new();
    let mut add = |at: usize, process, call| {
        let invoked_ns = 100 + 10 * at as u64;
        history.push(Operation { process, partition: PARTITION, invoked_ns, completed_ns: invoked_ns + 5, call });
    };
    add(0, KAFKA_MEMBER, Call::Assigned { group: GROUP });
    for (at, step) in (1..).zip(steps) {
        let commit = |offset, outcome| Call::Commit { group: GROUP, offset, outcome };
        match *step {
            Step::Commits(offset) => add(at, KAFKA_MEMBER, commit(offset, Outcome::Ok(()))),
            Step::MayCommit(offset) => add(at, KAFKA_MEMBER, commit(offset, Outcome::unseen())),
            Step::IsAt(offset) => add(at, 250, Call::Committed { group: GROUP, outcome: Outcome::Ok(Some(offset)) }),
            Step::Begins(offset) => {
                let member = KAFKA_MEMBER + at as u32;
                add(at, member, Call::Assigned { group: GROUP });
                add(at, member, Call::Poll { outcome: Outcome::Ok(vec![(offset, None)]) });
            }
        }
    }
    kinds(&history).contains(&GroupRegress)
}

#[test]
fn a_commit_may_arrive_late_and_what_it_does_not_explain_is_found() {
    use Step::{Begins, Commits, IsAt, MayCommit};
    assert!(!goes_back(&[Commits(5), IsAt(5), Commits(9), IsAt(9), Begins(9)]));
    assert!(goes_back(&[Commits(5), Commits(9), IsAt(5)]), "it was replaced");
    assert!(goes_back(&[Commits(5), IsAt(7)]), "nobody committed it");
    // The response to the first commit was lost. It arrives after the second one, and the group continues from there.
    assert!(!goes_back(&[MayCommit(5), Commits(9), IsAt(5), Begins(5), Commits(7), IsAt(7), Begins(7)]));
    assert!(goes_back(&[MayCommit(5), Commits(9), IsAt(4)]));
    assert!(goes_back(&[Commits(3), MayCommit(5), IsAt(5), IsAt(3)]), "the commit had arrived");
    assert!(!goes_back(&[Commits(3), MayCommit(5), IsAt(3), IsAt(5)]));
}

#[test]
fn a_member_that_begins_before_the_committed_offset_is_found() {
    use Step::{Begins, Commits, MayCommit};
    assert!(!goes_back(&[Begins(0), Commits(9), Begins(9)]));
    assert!(!goes_back(&[Commits(9), Begins(12)]), "records may be deleted");
    assert!(!goes_back(&[Commits(5), MayCommit(9), Begins(5)]));
    assert!(goes_back(&[Commits(5), Commits(9), Begins(5)]));
    assert!(goes_back(&[Commits(5), Begins(0)]));
}

#[test]
fn an_anomaly_counts_for_the_clients_that_it_concerns() {
    let anomalies = |history: &[Operation]| check(history).clients.into_values().map(|done| done.anomalies);
    let mut history = History::new(clean(7), 7);
    history.lose_an_acknowledged_record_nobody_polled();
    assert_eq!(kinds(&history.operations), [LostWrite].into());
    assert_eq!(anomalies(&history.operations).collect::<Vec<_>>(), [1, 0]);
    // The same with Kafka's producers.
    for operation in &mut history.operations {
        match &mut operation.call {
            Call::Send { .. } | Call::Append { .. } => operation.process += KAFKA_FROM,
            Call::Poll { outcome: Outcome::Ok(reads) } | Call::Drain { outcome: Outcome::Ok(reads) } => {
                reads.iter_mut().filter_map(|(_, value)| value.as_mut()).for_each(|value| value.process += KAFKA_FROM);
            }
            _ => {}
        }
    }
    assert_eq!(anomalies(&history.operations).collect::<Vec<_>>(), [0, 1]);
    let done = check(&history.operations).clients[&ClientKind::Kafka];
    assert!(done.acknowledged > 1_000 && done.records_polled == 0, "{done:?}");
}
