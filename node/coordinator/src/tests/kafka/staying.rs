//! Tests members that time out, stall a rebalance, or move to a new coordinator.

use quorate_protocol::{GroupRequest, GroupResponse, GroupState, MemberId};

use super::*;

#[test]
fn a_silent_member_is_removed_and_the_others_join_again() {
    let mut coordinator = Coordinator::new();
    let told = coordinator.form(&["a", "b"]);
    for _ in 0..4 {
        coordinator.pass(SESSION / 4);
        assert!(coordinator.beat(&told[0]).is_ok() || coordinator.now >= SESSION);
    }
    coordinator.pass(SESSION / 4);
    assert_eq!(coordinator.beat(&told[1]), Err(KafkaRefusal::UnknownMember));
    assert_eq!(coordinator.beat(&told[0]), Err(KafkaRefusal::Rebalancing));
    let again = coordinator.call(KafkaRequest::Join(joining("a", "a-1")));
    assert_eq!(Told::of(again).members, ["a-1"]);
}

#[test]
fn a_member_that_beats_but_does_not_join_again_keeps_the_others_waiting_for_its_rebalance_timeout_only() {
    let mut coordinator = Coordinator::new();
    let told = coordinator.form(&["a"]);
    let new = coordinator.join("b");
    let began = coordinator.now;
    while !coordinator.answers.contains_key(&new) {
        assert!(coordinator.now <= began + REBALANCE, "it waits for ever");
        assert_eq!(coordinator.beat(&told[0]), Err(KafkaRefusal::Rebalancing));
        coordinator.pass(Duration::from_secs(1));
    }
    assert!(coordinator.now >= began + REBALANCE);
    assert_eq!(Told::of(coordinator.take(new).unwrap()).members, ["b-1"]);
    assert_eq!(coordinator.beat(&told[0]), Err(KafkaRefusal::UnknownMember));
}

#[test]
fn a_leader_that_beats_but_does_not_assign_is_removed() {
    for instance in [None, Some("worker".to_owned())] {
        let mut coordinator = Coordinator::new();
        let join = KafkaJoin { instance: instance.clone(), in_two_steps: false, ..joining("a", "") };
        let tickets = [coordinator.ask(KafkaRequest::Join(join)), coordinator.join("b")];
        coordinator.pass(Duration::from_secs(1));
        let told = tickets.map(|ticket| Told::of(coordinator.take(ticket).unwrap()));
        assert!(told[0].leads());
        let waits = coordinator.ask(sync(&told[1], false));
        let began = coordinator.now;
        while !coordinator.answers.contains_key(&waits) {
            assert!(coordinator.now <= began + REBALANCE, "it waits for ever");
            assert!(coordinator.beat(&told[0]).is_ok());
            coordinator.pass(Duration::from_secs(1));
        }
        assert_eq!(coordinator.take(waits), Some(Err(KafkaRefusal::Rebalancing)));
        assert_eq!(coordinator.beat(&told[0]), Err(KafkaRefusal::UnknownMember));
    }
}

#[test]
fn a_client_that_dies_while_it_waits_is_removed_after_its_session() {
    let mut coordinator = Coordinator::new();
    let told = coordinator.form(&["a"]);
    let dead = coordinator.join("b");
    coordinator.state.abandon(dead, coordinator.now);
    let back = coordinator.ask(KafkaRequest::Join(joining("a", &told[0].member)));
    let told = Told::of(coordinator.take(back).unwrap());
    assert_eq!(told.members, ["a-1", "b-1"], "it may come back within its session");
    let ticket = coordinator.ask(sync(&told, true));
    assert!(coordinator.take(ticket).is_some());
    coordinator.pass(SESSION / 2);
    assert!(coordinator.beat(&told).is_ok());
    coordinator.pass(SESSION / 2);
    assert_eq!(coordinator.beat(&told), Err(KafkaRefusal::Rebalancing));
}

#[test]
fn members_go_on_with_a_new_coordinator() {
    let mut coordinator = Coordinator::new();
    let told = coordinator.form(&["a", "b"]);
    coordinator.move_elsewhere();
    coordinator.pass(SESSION / 2);
    assert!(told.iter().all(|told| coordinator.beat(told).is_ok()));
    let ticket = coordinator.ask(sync(&told[1], false));
    assert_eq!(part(coordinator.take(ticket).unwrap()), "b-1");
    coordinator.pass(SESSION);
    assert_eq!(coordinator.beat(&told[0]), Err(KafkaRefusal::UnknownMember), "each has its session again, and no more");
}

#[test]
fn no_generation_has_the_number_of_one_that_a_dead_coordinator_began() {
    let mut coordinator = Coordinator::new();
    let told = coordinator.form(&["a"]);
    let new = coordinator.join("b");
    coordinator.ask(KafkaRequest::Join(joining("a", "a-1")));
    let second = Told::of(coordinator.take(new).unwrap());
    assert_eq!(second.generation, told[0].generation + 1);
    // Nobody has assigned yet.
    coordinator.move_elsewhere();
    assert!(coordinator.beat(&second).is_ok());
    assert_eq!(coordinator.beat(&told[0]), Err(KafkaRefusal::OtherGeneration));
    coordinator.call(leave("b-1", None)).unwrap();
    let third = coordinator.call(KafkaRequest::Join(joining("a", "a-1")));
    assert_eq!(Told::of(third).generation, second.generation + 1);
}

#[test]
fn members_leave_by_id_and_static_ones_by_name() {
    let mut coordinator = Coordinator::new();
    let named = KafkaJoin { instance: Some("worker".to_owned()), ..joining("w", "") };
    coordinator.ask(KafkaRequest::Join(named));
    coordinator.join("a");
    coordinator.pass(Duration::from_secs(1));
    let mut left = |id: &str, instance| match coordinator.call(leave(id, instance)) {
        Ok(KafkaAnswer::Left(left)) => left[0].clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(left("x-1", None), Err(KafkaRefusal::UnknownMember));
    assert_eq!(left("a-1", Some("worker")), Err(KafkaRefusal::FencedInstance));
    assert_eq!(left("", Some("worker")), Ok(()));
    assert_eq!(left("a-1", None), Ok(()));
    assert_eq!(coordinator.state.group_count(), 0, "nothing was ever committed");
}

#[test]
fn tools_of_both_sides_see_the_members_and_their_partitions() {
    let mut coordinator = Coordinator::new();
    let ticket = coordinator.ask(KafkaRequest::Join(KafkaJoin {
        new_member: CoordinatorState::new_member_id("billing-app", 0xabc),
        in_two_steps: false,
        ..joining("billing-app", "")
    }));
    coordinator.pass(Duration::from_secs(1));
    let told = Told::of(coordinator.take(ticket).unwrap());
    let assignment = crate::kafka::write_partitions(&[("orders".to_owned(), vec![2, 0])].into());
    let KafkaRequest::Sync(sync) = sync(&told, true) else { unreachable!() };
    let assignments = vec![(told.member, assignment.clone())];
    coordinator.call(KafkaRequest::Sync(KafkaSync { assignments, ..sync })).unwrap();
    let topics = coordinator.topics.clone();
    let described = coordinator.state.handle(&GroupRequest::Describe { group: group() }, &topics, 0);
    let Ok(GroupResponse::Group(info)) = described else { panic!("{described:?}") };
    assert_eq!((info.state, info.members[0].id), (GroupState::Stable, MemberId(0xabc)));
    assert_eq!(info.members[0].assigned, [0, 2].map(crate::tests::at));
    assert_eq!(info.members[0].settings.topics.len(), 1);
    let Ok(KafkaAnswer::Group(info)) = coordinator.call(KafkaRequest::Describe { group: group() }) else { panic!() };
    assert_eq!((info.state, &info.members[0].assignment), ("Stable", &assignment));
}

#[test]
fn an_empty_group_keeps_its_kind_of_program() {
    let kind = |coordinator: &mut Coordinator| {
        let described = coordinator.call(KafkaRequest::Describe { group: group() });
        let Ok(KafkaAnswer::Group(info)) = described else { panic!("{described:?}") };
        let listed = coordinator.call(KafkaRequest::List);
        let Ok(KafkaAnswer::Groups(groups)) = listed else { panic!("{listed:?}") };
        assert_eq!((info.state, &groups[0].kind), ("Empty", &info.kind));
        info.kind
    };
    let mut coordinator = Coordinator::with_offset();
    coordinator.form(&["a"]);
    coordinator.call(leave("a-1", None)).unwrap();
    assert_eq!(kind(&mut coordinator), "consumer");
    coordinator.move_elsewhere();
    assert_eq!(kind(&mut coordinator), "consumer");

    let mut coordinator = Coordinator::new();
    let topics = coordinator.topics.clone();
    crate::tests::join(&mut coordinator.state, 1, &topics);
    coordinator.state.remove(&group(), MemberId(1), &topics);
    assert_eq!(kind(&mut coordinator), "consumer");
}
