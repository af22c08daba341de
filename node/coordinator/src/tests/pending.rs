//! Offsets in transactions.

use quorate_protocol::GroupRequest;

use super::*;
use crate::{
    Arrival, Caller, Enlistment, KafkaOffset, OffsetsOf, PendingCommit, PendingRefusal, Requester, TransactionRefusal,
};

const FIRST: PartitionId = PartitionId { topic: TopicId(1), index: 0 };
const PRODUCER: i64 = 7;

pub(super) fn pending(member: OffsetsOf, number: u64, offset: u64) -> PendingCommit {
    PendingCommit {
        group: group(),
        by: Requester::default(),
        member,
        producer_id: PRODUCER,
        enlistment: Enlistment { number, is_ordered: false },
        arrival: Arrival { opened: 1, arrived: 2 },
        offsets: vec![(FIRST, KafkaOffset { offset, leader_epoch: -1, metadata: String::new() })],
    }
}

pub(super) fn no_member() -> OffsetsOf {
    OffsetsOf::Kafka(Caller { member: String::new(), instance: None, generation: -1 })
}

fn offset(state: &CoordinatorState) -> Option<u64> {
    state.committed(&group(), None).first().map(|(_, committed)| committed.offset)
}

fn loaded(rows: &[Row]) -> CoordinatorState {
    let mut state = CoordinatorState::default();
    rows.iter().for_each(|row| state.load(row.clone()));
    state
}

#[test]
fn pending_offsets_make_readers_wait_and_apply_with_the_commit_marker() {
    let mut state = CoordinatorState::default();
    let topics = Known::with(1, &[("orders", 1, 1)]);
    state.commit_in_transaction(pending(no_member(), 1, 10), 0, Duration::ZERO).unwrap();
    let mut rows = state.take_changes();
    let read = GroupRequest::Committed { group: group(), partitions: Some(vec![FIRST]) };
    for mut state in [loaded(&rows), loaded(&state.snapshot(&topics))] {
        assert_eq!(state.handle(&read, &topics, 0), Err(Refusal::Unstable(group())));
        let (OffsetsOf::Kafka(caller), offsets) = (no_member(), pending(no_member(), 1, 0).offsets) else { panic!() };
        state.ask(
            crate::Ticket(0),
            crate::KafkaRequest::Commit { group: group(), caller, offsets },
            &topics,
            Duration::ZERO,
        );
        assert_eq!(state.take_answers()[0].1, Err(crate::KafkaRefusal::Rebalancing));
        assert_eq!(state.delete(&group()), Err(Refusal::InTransaction(group())));
        assert_eq!(
            state.commit(&group(), Committer::Outside, &[(FIRST, None)], 0),
            Err(Refusal::InTransaction(group()))
        );
    }
    state.mark(1, PRODUCER, true, 0, 3);
    state.commit_in_transaction(pending(no_member(), 2, 20), 0, Duration::ZERO).unwrap();
    state.mark(1, PRODUCER, true, 0, 4);
    assert_eq!((offset(&state), state.pending_transactions().len()), (Some(10), 1));
    state.mark(2, PRODUCER, false, 0, 5);
    rows.extend(state.take_changes());
    let mut state = loaded(&rows);
    assert_eq!((offset(&state), state.handle(&read, &topics, 0).is_ok()), (Some(10), true));
}

#[test]
fn only_the_owner_of_a_partition_adds_its_offset_and_a_later_plain_commit_wins() {
    let mut state = CoordinatorState::default();
    let topics = Known::with(1, &[("orders", 1, 1)]);
    let epoch = join_as(&mut state, 1, settings(&["orders"]), &topics).epoch;
    let later = join_as(&mut state, 2, settings(&["orders"]), &topics).epoch;
    let of_other =
        state.commit_in_transaction(pending(OffsetsOf::Native(MemberId(2), later), 1, 10), 0, Duration::ZERO);
    assert!(matches!(of_other, Err(PendingRefusal::Group(Refusal::Fenced { .. }))));
    assert!(state.commit_in_transaction(pending(no_member(), 1, 10), 0, Duration::ZERO).is_err());

    state.commit_in_transaction(pending(OffsetsOf::Native(MemberId(1), epoch), 1, 10), 0, Duration::ZERO).unwrap();
    state.commit(&group(), Committer::Member { member: MemberId(1), epoch }, &[(FIRST, Some(12))], 0).unwrap();
    let mut state = loaded(&state.take_changes());
    state.mark(1, PRODUCER, true, 0, 3);
    assert_eq!(offset(&state), Some(12));
}

#[test]
fn offsets_that_miss_their_aborted_transaction_do_not_join_the_next_one() {
    let mut state = CoordinatorState::default();
    state.mark(1, PRODUCER, false, 0, 5);
    let mut commit = |opened| {
        let enlistment = Enlistment { number: 2, is_ordered: true };
        let arrival = Arrival { opened, arrived: 7 };
        state.commit_in_transaction(
            PendingCommit { enlistment, arrival, ..pending(no_member(), 2, 10) },
            0,
            Duration::ZERO,
        )
    };
    assert_eq!((commit(1), commit(6)), (Err(PendingRefusal::Transaction(TransactionRefusal::StaleConnection)), Ok(())));
}

#[test]
fn a_recovery_lowers_pending_offsets_like_committed_ones() {
    let mut state = CoordinatorState::default();
    state.commit_in_transaction(pending(no_member(), 1, 10), 100, Duration::ZERO).unwrap();
    let recovered = |kept_until, decided_at_ms| crate::Recovered { partition: FIRST, kept_until, decided_at_ms };
    state.pending.take_back(&[recovered(2, 50), recovered(6, 150)]);
    state.mark(1, PRODUCER, true, 200, 3);
    assert_eq!(offset(&state), Some(6));
}
