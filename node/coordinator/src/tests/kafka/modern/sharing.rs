//! Tests partition assignment while members join and leave and topics change.

use quorate_cluster_config::TopicId;
use quorate_protocol::{GroupRequest, GroupResponse, GroupState};

use super::*;

#[test]
fn a_partition_goes_to_the_next_member_once_the_last_one_has_given_it_up() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("one");
    let mut other = Client::new("other");
    settle(&mut coordinator, &mut [&mut one]);
    assert_eq!(one.numbers(), [0, 1, 2, 3]);
    other.beat(&mut coordinator).unwrap();
    assert_eq!(other.told, [], "all partitions are taken");
    one.beat(&mut coordinator).unwrap();
    assert_eq!(one.told.len(), 2);
    // It has heard that, and still reads what it has.
    for _ in 0..3 {
        one.beat(&mut coordinator).unwrap();
        other.beat(&mut coordinator).unwrap();
        assert_eq!(other.told, []);
    }
    one.follow();
    one.beat(&mut coordinator).unwrap();
    other.beat(&mut coordinator).unwrap();
    assert_eq!(other.told.len(), 2);
    assert!(other.told.iter().all(|partition| !one.owned.contains(partition)));
}

#[test]
fn what_a_member_has_not_taken_yet_is_not_given_up() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("one");
    let mut other = Client::new("other");
    one.beat(&mut coordinator).unwrap();
    other.beat(&mut coordinator).unwrap();
    // It was told four partitions, and reports none, as it has not begun with them. It does not know yet that it gets
    // only two.
    let report = ModernHeartbeat { owned: Some(Vec::new()), ..one.heartbeat() };
    drop(coordinator.call(KafkaRequest::ModernHeartbeat(report)));
    other.beat(&mut coordinator).unwrap();
    assert_eq!(other.told, []);
    settle(&mut coordinator, &mut [&mut one, &mut other]);
    assert_eq!((one.owned.len(), other.owned.len()), (2, 2));
}

#[test]
fn a_member_that_keeps_revoked_partitions_or_is_silent_is_removed() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("one");
    let mut other = Client::new("other");
    settle(&mut coordinator, &mut [&mut one]);
    other.beat(&mut coordinator).unwrap();
    let began = coordinator.now;
    while one.beat(&mut coordinator).is_ok() {
        other.beat(&mut coordinator).unwrap();
        assert_eq!(other.told, []);
        assert!(coordinator.now <= began + REBALANCE, "it keeps them for ever");
        coordinator.pass(HEARTBEAT_INTERVAL);
    }
    assert!(coordinator.now >= began + REBALANCE);
    settle(&mut coordinator, &mut [&mut other]);
    assert_eq!(other.numbers(), [0, 1, 2, 3]);
    coordinator.pass(SESSION_TIMEOUT - HEARTBEAT_INTERVAL);
    other.beat(&mut coordinator).unwrap();
    coordinator.pass(SESSION_TIMEOUT);
    assert_eq!(other.beat(&mut coordinator), Err(KafkaRefusal::UnknownMember));
}

#[test]
fn new_partitions_and_new_topics_reach_the_members_and_deleted_ones_leave_them() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("one");
    let joining = ModernHeartbeat { topics: None, pattern: Some("or.*|b".to_owned()), ..one.heartbeat() };
    one.say(&mut coordinator, joining).unwrap();
    one.follow();
    for (topics, count) in [
        (&[("orders", 1, 5), ("bills", 2, 1)][..], 5),
        (&[("orders", 1, 5), ("bills", 2, 1), ("oranges", 3, 2)][..], 7),
        (&[("bills", 2, 1), ("oranges", 3, 2), ("b", 4, 1)][..], 3),
    ] {
        coordinator.learn(Known::with(coordinator.topics.index + 1, topics));
        one.beat(&mut coordinator).unwrap();
        one.follow();
        assert_eq!(one.owned.len(), count, "{topics:?}");
        one.beat(&mut coordinator).unwrap();
    }
    // An empty expression stands for none.
    let other =
        ModernHeartbeat { topics: Some(vec!["bills".to_owned()]), pattern: Some(String::new()), ..one.heartbeat() };
    one.say(&mut coordinator, other).unwrap();
    assert_eq!(one.told, [PartitionId { topic: TopicId(2), index: 0 }]);
}

#[test]
fn a_group_does_what_most_members_ask_for() {
    let mut coordinator = Coordinator::new();
    coordinator.topics = Known::with(1, &[("bills", 2, 4), ("orders", 1, 4)]);
    let mut clients = ["a", "b"].map(Client::new);
    for client in &mut clients {
        let topics = Some(vec!["orders".to_owned(), "bills".to_owned()]);
        let joining = ModernHeartbeat { assignor: Some("range".to_owned()), topics, ..client.heartbeat() };
        client.say(&mut coordinator, joining).unwrap();
        client.follow();
    }
    let [one, other] = &mut clients;
    settle(&mut coordinator, &mut [one, other]);
    assert_eq!((one.numbers(), other.numbers()), (vec![0, 1, 0, 1], vec![2, 3, 2, 3]));
    let unknown = ModernHeartbeat { assignor: Some("sticky".to_owned()), ..one.heartbeat() };
    assert_eq!(one.say(&mut coordinator, unknown), Err(KafkaRefusal::UnknownAssignor("sticky".to_owned())));
}

#[test]
fn members_go_on_under_another_coordinator_also_if_it_has_not_heard_of_their_topics_yet() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::new("one");
    let mut other = Client::new("other");
    settle(&mut coordinator, &mut [&mut one, &mut other]);
    let before = (one.clone(), other.clone());
    let topics = coordinator.topics.clone();
    coordinator.topics = Known::default();
    coordinator.hand_over();
    settle(&mut coordinator, &mut [&mut one, &mut other]);
    assert_eq!((&one.owned, &other.owned), (&before.0.owned, &before.1.owned));
    let mut third = Client::new("third");
    third.beat(&mut coordinator).unwrap();
    coordinator.learn(topics);
    settle(&mut coordinator, &mut [&mut one, &mut other, &mut third]);
    assert_eq!(third.owned.len(), 1);
    // A new coordinator restarts the session.
    coordinator.pass(SESSION_TIMEOUT - HEARTBEAT_INTERVAL);
    coordinator.hand_over();
    coordinator.pass(SESSION_TIMEOUT - HEARTBEAT_INTERVAL);
    third.beat(&mut coordinator).unwrap();
    coordinator.pass(HEARTBEAT_INTERVAL);
    assert_eq!(one.beat(&mut coordinator), Err(KafkaRefusal::UnknownMember));
}

#[test]
fn the_tools_of_both_sides_see_the_group() {
    let mut coordinator = Coordinator::new();
    let mut one = Client::named("one", "worker");
    settle(&mut coordinator, &mut [&mut one]);
    let Ok(GroupResponse::Group(info)) =
        coordinator.state.handle(&GroupRequest::Describe { group: group() }, &coordinator.topics, 0)
    else {
        panic!("the group was not found");
    };
    assert_eq!((info.state, info.members.len()), (GroupState::Stable, 1));
    assert_eq!((&*info.members[0].settings.client, info.members[0].assigned.len()), ("test (Kafka)", 4));
    let summary = coordinator.state.list().remove(0);
    assert_eq!((summary.state, summary.member_count), (GroupState::Stable, 1));
    let Ok(KafkaAnswer::ModernGroup(info)) = coordinator.call(KafkaRequest::DescribeModern { group: group() }) else {
        panic!("the group was not found");
    };
    assert_eq!((info.state, info.assignor, info.members[0].target.len()), ("Stable", "uniform", 4));
    let Ok(KafkaAnswer::Group(info)) = coordinator.call(KafkaRequest::Describe { group: group() }) else {
        panic!("the group was not found");
    };
    assert_eq!((info.state, &*info.kind, info.members.len()), ("Stable", "consumer", 1));
    let Ok(KafkaAnswer::Groups(groups)) = coordinator.call(KafkaRequest::List) else { panic!("there is no list") };
    assert!(groups[0].is_modern && groups[0].state == "Stable");
}
