//! Tests joining, rejoining and protocol selection.

use super::*;
use crate::tests::{Heartbeat, beat, join_as, settings};

#[test]
fn two_members_join_together_and_a_third_makes_them_join_again() {
    let mut coordinator = Coordinator::new();
    let told = coordinator.form(&["a", "b"]);
    assert_eq!((told[0].generation, told[1].generation), (1, 1), "programs started together share their first one");
    assert_eq!(told[0].members, ["a-1", "b-1"]);
    assert!(told[0].leads() && told[1].members.is_empty());
    let third = coordinator.join("c");
    assert!(coordinator.take(third).is_none(), "it waits for the others");
    assert_eq!(coordinator.beat(&told[0]), Err(KafkaRefusal::Rebalancing));
    let again = [0, 1].map(|index: usize| {
        let id = &told[index].member;
        coordinator.ask(KafkaRequest::Join(joining(&id[..1], id)))
    });
    let told: Vec<_> =
        [again[0], again[1], third].map(|ticket| Told::of(coordinator.take(ticket).unwrap())).into_iter().collect();
    assert!(told.iter().all(|told| told.generation == 2 && told.leader == "a-1"));
    coordinator.assign(&told);
}

#[test]
fn a_client_that_joins_in_one_step_is_a_member_at_once() {
    let mut coordinator = Coordinator::new();
    let ticket = coordinator.ask(KafkaRequest::Join(KafkaJoin { in_two_steps: false, ..joining("a", "") }));
    coordinator.pass(Duration::from_secs(1));
    assert_eq!(Told::of(coordinator.take(ticket).unwrap()).member, "a-1");
    let forged = coordinator.call(KafkaRequest::Join(joining("b", "b-7")));
    assert_eq!(forged, Err(KafkaRefusal::UnknownMember), "nobody gave out this id");
}

#[test]
fn a_join_whose_answer_was_lost_is_answered_again_without_a_rebalance() {
    let mut coordinator = Coordinator::new();
    let told = coordinator.form(&["a", "b"]);
    let again = coordinator.call(KafkaRequest::Join(joining("b", "b-1")));
    assert_eq!(Told::of(again), told[1]);
    // The leader has seen that its topics have changed.
    let leader = coordinator.ask(KafkaRequest::Join(joining("a", "a-1")));
    assert!(coordinator.take(leader).is_none());
    assert_eq!(coordinator.beat(&told[1]), Err(KafkaRefusal::Rebalancing));
}

#[test]
fn a_static_member_comes_back_to_its_assignment_without_a_rebalance() {
    let mut coordinator = Coordinator::new();
    let named = |id: &str, number: u32| KafkaJoin {
        instance: Some("worker".to_owned()),
        new_member: format!("w-{number}"),
        ..joining("w", id)
    };
    let other = coordinator.join("a");
    let first = coordinator.ask(KafkaRequest::Join(named("", 1)));
    coordinator.pass(Duration::from_secs(1));
    let told = [other, first].map(|ticket| Told::of(coordinator.take(ticket).unwrap()));
    coordinator.assign(&told);

    let back = Told::of(coordinator.call(KafkaRequest::Join(named("", 2))));
    assert_eq!((back.generation, &*back.member), (told[1].generation, "w-2"));
    let ticket = coordinator.ask(sync(&back, false));
    assert_eq!(part(coordinator.take(ticket).unwrap()), "w-1", "what the program had before");
    assert!(coordinator.beat(&told[0]).is_ok(), "nobody else is disturbed");
    let caller = Caller { instance: Some("worker".to_owned()), ..told[1].caller() };
    let former = coordinator.call(KafkaRequest::Heartbeat { group: group(), caller });
    assert_eq!(former, Err(KafkaRefusal::FencedInstance));

    // With other topics, it cannot have the same assignment.
    let wish = vec![("range".to_owned(), write_topics(["bills"].into_iter()))];
    let changed = coordinator.ask(KafkaRequest::Join(KafkaJoin { protocols: wish, ..named("", 3) }));
    assert!(coordinator.take(changed).is_none());
    assert_eq!(coordinator.beat(&told[0]), Err(KafkaRefusal::Rebalancing));
}

#[test]
fn a_static_leader_that_comes_back_does_not_assign() {
    for may_skip in [false, true] {
        let mut coordinator = Coordinator::new();
        let named = |number: u32| {
            let instance = Some("worker".to_owned());
            let new_member = format!("w-{number}");
            KafkaRequest::Join(KafkaJoin { instance, new_member, may_skip, ..joining("w", "") })
        };
        let first = coordinator.ask(named(1));
        coordinator.pass(Duration::from_secs(1));
        let told = Told::of(coordinator.take(first).unwrap());
        coordinator.assign(std::slice::from_ref(&told));
        let back = Told::of(coordinator.call(named(2)));
        // An older client is told of another leader.
        assert_eq!((back.leads(), back.skip_assignment), (may_skip, may_skip));
        let ticket = coordinator.ask(sync(&back, true));
        assert_eq!(part(coordinator.take(ticket).unwrap()), "w-1");
    }
}

#[test]
fn the_protocol_is_one_that_all_know_and_most_prefer() {
    let mut coordinator = Coordinator::new();
    let knows = |name: &str, protocols: &[&str]| KafkaJoin {
        protocols: protocols.iter().map(|name| ((*name).to_owned(), Bytes::new())).collect(),
        in_two_steps: false,
        ..joining(name, "")
    };
    let tickets = [("a", ["x", "y", "z"]), ("b", ["w", "z", "y"]), ("c", ["z", "v", "y"])]
        .map(|(name, protocols)| coordinator.ask(KafkaRequest::Join(knows(name, &protocols))));
    assert_eq!(coordinator.call(KafkaRequest::Join(knows("d", &["x"]))), Err(KafkaRefusal::OtherProtocol));
    let other_kind = KafkaJoin { kind: "connect".to_owned(), ..knows("d", &["z"]) };
    assert_eq!(coordinator.call(KafkaRequest::Join(other_kind)), Err(KafkaRefusal::OtherProtocol));
    coordinator.pass(Duration::from_secs(1));
    for ticket in tickets {
        assert_eq!(Told::of(coordinator.take(ticket).unwrap()).protocol, "z");
    }
}

#[test]
fn a_group_is_of_one_kind_while_it_has_members() {
    let mut coordinator = Coordinator::new();
    let told = coordinator.form(&["a"]);
    let topics = coordinator.topics.clone();
    let own = Heartbeat { join: Some(settings(&["orders"])), ..beat(7, 0, &[]) };
    let refused = coordinator.state.heartbeat(&own, &topics).unwrap_err();
    assert!(refused.to_string().contains("Kafka"), "{refused}");
    assert!(coordinator.state.delete(&group()).is_err());
    assert!(matches!(coordinator.call(leave(&told[0].member, None)), Ok(KafkaAnswer::Left(left)) if left == [Ok(())]));
    join_as(&mut coordinator.state, 7, settings(&["orders"]), &topics);
    assert_eq!(coordinator.call(KafkaRequest::Join(joining("a", ""))), Err(KafkaRefusal::OwnMembers(1)));
}

#[test]
fn a_group_takes_so_many_members_and_bytes_and_no_more() {
    let mut coordinator = Coordinator::new();
    let large = |name: &str, bytes: usize| {
        let protocols = vec![("range".to_owned(), vec![0; bytes].into())];
        KafkaRequest::Join(KafkaJoin { protocols, in_two_steps: false, ..joining(name, "") })
    };
    coordinator.ask(large("a", 600 << 10));
    assert_eq!(coordinator.call(large("b", 600 << 10)), Err(KafkaRefusal::GroupFull));
    coordinator.ask(large("b", 300 << 10));
    for number in 2..1_000 {
        coordinator.ask(large(&format!("m{number}"), 0));
    }
    assert_eq!(coordinator.call(large("c", 0)), Err(KafkaRefusal::GroupFull));
    let hasty = KafkaJoin { session_timeout: Duration::from_millis(9), ..joining("d", "") };
    assert_eq!(coordinator.call(KafkaRequest::Join(hasty)), Err(KafkaRefusal::SessionTimeout));
}
