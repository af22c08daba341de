//! Tests joining, rejoining and rejected joins.

use quorate_protocol::{GroupRequest, Heartbeat, MemberId};

use super::*;
use crate::{Refusal, tests::settings};

#[test]
fn a_client_without_an_id_gets_one() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("");
    one.beat(&mut coordinator).unwrap();
    assert_eq!((&*one.id, one.told.len()), ("new", 4));
    assert!(one.epoch > 0);
}

#[test]
fn a_client_whose_epoch_or_partitions_are_not_its_own_joins_again() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("one");
    let mut other = Client::new("other");
    settle(&mut coordinator, &mut [&mut one, &mut other]);
    for (epoch, owned) in [(one.epoch + 1, None), (one.epoch, Some(other.owned.clone()))] {
        let wrong = ModernHeartbeat { epoch, owned, ..one.heartbeat() };
        assert_eq!(one.say(&mut coordinator, wrong), Err(KafkaRefusal::FencedEpoch));
    }
    let mut again = Client::new("one");
    again.beat(&mut coordinator).unwrap();
    assert!(again.epoch > one.epoch);
    assert_eq!(again.told, one.owned, "it gets back what it had");
    assert_eq!(one.beat(&mut coordinator), Err(KafkaRefusal::FencedEpoch), "its former life is over");
    let mut unknown = Client { id: "nobody".to_owned(), ..one };
    assert_eq!(unknown.beat(&mut coordinator), Err(KafkaRefusal::UnknownMember));
}

#[test]
fn an_answer_that_was_lost_is_given_again() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("one");
    let mut other = Client::new("other");
    settle(&mut coordinator, &mut [&mut one]);
    other.beat(&mut coordinator).unwrap();
    let before = one.clone();
    one.beat(&mut coordinator).unwrap();
    let told = one.told.clone();
    let mut one = before;
    one.beat(&mut coordinator).unwrap();
    assert_eq!((one.told.len(), &one.told), (2, &told));
}

#[test]
fn a_static_member_that_leaves_for_a_while_finds_its_partitions_again() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::named("one", "worker");
    let mut other = Client::new("other");
    settle(&mut coordinator, &mut [&mut one, &mut other]);
    let had = one.owned.clone();
    let theirs = other.epoch;
    let mut next = Client::named("next", "worker");
    assert_eq!(next.beat(&mut coordinator), Err(KafkaRefusal::UnreleasedInstance));
    one.leave(&mut coordinator, -2).unwrap();
    coordinator.hand_over();
    other.beat(&mut coordinator).unwrap();
    next.beat(&mut coordinator).unwrap();
    assert_eq!(next.told, had);
    other.beat(&mut coordinator).unwrap();
    assert_eq!(other.epoch, theirs, "nobody else is disturbed");
    let mut former = Client { epoch: next.epoch, ..one };
    assert_eq!(former.beat(&mut coordinator), Err(KafkaRefusal::FencedInstance));
    // If it does not come back, the others get its partitions.
    next.leave(&mut coordinator, -2).unwrap();
    for _ in 0..=SESSION_TIMEOUT.as_secs() / HEARTBEAT_INTERVAL.as_secs() {
        coordinator.pass(HEARTBEAT_INTERVAL);
        other.beat(&mut coordinator).unwrap();
    }
    assert_eq!(other.told.len(), 4);
    assert!(matches!(other.leave(&mut coordinator, -2), Err(KafkaRefusal::Invalid(_))), "it has no name");
}

#[test]
fn a_member_that_leaves_or_is_removed_by_a_tool_leaves_its_partitions_to_the_others() {
    let mut coordinator = Coordinator::new();
    let mut clients = [Client::new("a"), Client::new("b"), Client::named("c", "worker")];
    let [a, b, c] = &mut clients;
    settle(&mut coordinator, &mut [a, b, c]);
    a.leave(&mut coordinator, -1).unwrap();
    assert!(coordinator.call(leave("", Some("worker"))).is_ok());
    assert_eq!(c.beat(&mut coordinator), Err(KafkaRefusal::UnknownMember));
    b.beat(&mut coordinator).unwrap();
    assert_eq!(b.told.len(), 4);
}

#[test]
fn members_of_different_kinds_are_never_mixed_and_an_empty_group_changes_its_kind() {
    let mut coordinator = Coordinator::with_offset();
    let told = coordinator.form(&["classic"]);
    let mut one = Client::new("one");
    assert_eq!(one.beat(&mut coordinator), Err(KafkaRefusal::ClassicMembers(1)));
    coordinator.call(leave(&told[0].member, None)).unwrap();
    one.beat(&mut coordinator).unwrap();

    assert_eq!(coordinator.call(KafkaRequest::Join(joining("classic", ""))), Err(KafkaRefusal::ModernMembers(1)));
    let own = Heartbeat { join: Some(settings(&["orders"])), ..crate::tests::beat(1, 0, &[]) };
    let joined = coordinator.state.heartbeat(&own, &coordinator.topics);
    assert!(matches!(joined, Err(Refusal::KafkaMembers { members: 1, .. })));
    assert!(matches!(coordinator.state.delete(&group()), Err(Refusal::NotEmpty { members: 1, .. })));
    one.leave(&mut coordinator, -1).unwrap();

    // Each coordinator knows the kind that came last.
    coordinator.hand_over();
    assert!(coordinator.call(KafkaRequest::DescribeModern { group: group() }).is_ok());
    coordinator.form(&["classic"]);
    coordinator.hand_over();
    assert_eq!(coordinator.call(KafkaRequest::DescribeModern { group: group() }), Err(KafkaRefusal::NotModern));
    coordinator.call(leave("classic-1", None)).unwrap();
    coordinator.state.heartbeat(&own, &coordinator.topics).unwrap();
    assert_eq!(one.beat(&mut coordinator), Err(KafkaRefusal::OwnMembers(1)));
    assert_eq!(coordinator.call(KafkaRequest::DescribeModern { group: group() }), Err(KafkaRefusal::NotModern));
    let leaving = GroupRequest::Leave { group: group(), member: MemberId(1) };
    coordinator.state.handle(&leaving, &coordinator.topics, 0).unwrap();
    one.beat(&mut coordinator).unwrap();
    one.leave(&mut coordinator, -1).unwrap();
    coordinator.state.delete(&group()).unwrap();
    coordinator.save();
    coordinator.hand_over();
    assert_eq!(coordinator.state.group_count(), 0);
}

#[test]
fn what_makes_no_sense_or_is_too_much_changes_nothing() {
    let mut coordinator = Coordinator::new();
    let one = Client::new("one");
    let joining = one.heartbeat();
    let many = |count| Some((0..count).map(|number| format!("{number:0>200}")).collect());
    let refusal = |coordinator: &mut Coordinator, heartbeat| {
        coordinator.call(KafkaRequest::ModernHeartbeat(heartbeat)).unwrap_err()
    };
    for invalid in [
        ModernHeartbeat { rebalance_timeout: None, ..joining.clone() },
        ModernHeartbeat { topics: None, ..joining.clone() },
        ModernHeartbeat { owned: Some(vec![at(0)]), ..joining.clone() },
        ModernHeartbeat { instance: Some(String::new()), ..joining.clone() },
        ModernHeartbeat { epoch: -3, ..joining.clone() },
    ] {
        assert!(matches!(refusal(&mut coordinator, invalid), KafkaRefusal::Invalid(_)));
    }
    for pattern in ["(", "(a{1000}){1000}", &"x".repeat(5_000)] {
        let pattern = ModernHeartbeat { pattern: Some(pattern.to_owned()), ..joining.clone() };
        assert!(matches!(refusal(&mut coordinator, pattern), KafkaRefusal::Pattern(_)));
    }
    let large = ModernHeartbeat { topics: many(6_000), ..joining.clone() };
    assert_eq!(refusal(&mut coordinator, large), KafkaRefusal::GroupFull);
    assert_eq!(coordinator.state.group_count(), 0);
    assert_eq!(coordinator.written.len(), 0);
    coordinator.topics = Known::with(2, &[("orders", 1, 10_001)]);
    assert!(matches!(refusal(&mut coordinator, joining), KafkaRefusal::LimitReached(_)));
}
