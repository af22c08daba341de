//! Tests that users cannot act for other users' native members.

use quorate_protocol::GroupRequest;

use super::*;
use crate::Requester;

pub(super) fn user(name: &str) -> Requester {
    Requester { user: Some(Name::parse(name).unwrap()), manages: false }
}

/// A coordinator with a member of anna's, whose id is 1.
fn joined(topics: &Known) -> (CoordinatorState, u64) {
    let mut state = CoordinatorState::default();
    state.handle_for(&user("anna"), &join_request(1, None), topics, 0).unwrap();
    let epoch = state.epoch(&group(), MemberId(1)).unwrap();
    (state, epoch)
}

fn join_request(member: u128, was: Option<u128>) -> GroupRequest {
    let instance = was.is_none().then(|| Name::parse("desk").unwrap());
    let join = Some(MemberSettings { instance, ..settings(&["orders"]) });
    GroupRequest::Heartbeat(Heartbeat { join, was: was.map(MemberId), ..beat(member, 0, &[]) })
}

/// What a member may ask.
fn requests(epoch: u64) -> Vec<GroupRequest> {
    let committer = Committer::Member { member: MemberId(1), epoch };
    vec![
        GroupRequest::Heartbeat(beat(1, epoch, &[at(0)])),
        GroupRequest::Commit { group: group(), committer, offsets: vec![(at(0), Some(7))] },
        GroupRequest::Leave { group: group(), member: MemberId(1) },
    ]
}

/// The same state as another coordinator loads it.
fn moved(state: &mut CoordinatorState, topics: &Known) -> CoordinatorState {
    let mut other = CoordinatorState::default();
    state.take_changes().into_iter().for_each(|row| other.load(row));
    let mut third = CoordinatorState::default();
    other.snapshot(topics).into_iter().for_each(|row| third.load(row));
    third
}

#[test]
fn nobody_speaks_for_the_member_of_another_user_or_takes_its_place() {
    let topics = Known::with(1, &[("orders", 1, 1)]);
    let (mut state, epoch) = joined(&topics);
    for mut state in [moved(&mut state, &topics), state] {
        for stranger in [user("bob"), Requester::default()] {
            let taking = [join_request(1, None), join_request(2, Some(1))];
            for request in requests(epoch).into_iter().chain(taking) {
                let refused = state.handle_for(&stranger, &request, &topics, 0).unwrap_err();
                assert!(matches!(refused, Refusal::UnknownMember { member: MemberId(1), .. }), "{refused}");
            }
            let refused = state.handle_for(&stranger, &join_request(2, None), &topics, 0);
            assert!(matches!(refused, Err(Refusal::InstanceTaken { .. })), "{refused:?}");
        }
        assert_eq!(state.epoch(&group(), MemberId(1)), Some(epoch), "nothing has changed");
        for request in requests(epoch) {
            state.handle_for(&user("anna"), &request, &topics, 0).unwrap();
        }
        assert_eq!(state.epoch(&group(), MemberId(1)), None, "it has left");
    }
}

#[test]
fn who_manages_a_group_may_remove_its_members() {
    let topics = Known::with(1, &[("orders", 1, 1)]);
    let (mut state, _) = joined(&topics);
    let admin = Requester { manages: true, ..user("bob") };
    state.handle_for(&admin, &GroupRequest::Leave { group: group(), member: MemberId(1) }, &topics, 0).unwrap();
    assert_eq!(state.member_total(), 0);
    state.take_changes();
    assert!(state.snapshot(&topics).iter().all(|row| !matches!(row, Row::MemberOwner { .. })), "nobody is owned");
}

#[test]
fn members_that_older_builds_have_written_down_belong_to_nobody() {
    let topics = Known::with(1, &[("orders", 1, 1)]);
    let mut state = CoordinatorState::default();
    let epoch = join(&mut state, 1, &topics).epoch;
    for (by, request) in [user("anna"), user("bob"), Requester::default()].iter().zip(requests(epoch)) {
        state.handle_for(by, &request, &topics, 0).unwrap();
    }
}
