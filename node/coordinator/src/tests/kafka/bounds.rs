//! Tests the size limits on the client metadata that a coordinator stores and returns.

use quorate_cluster_config::{Name, limits};

use super::{
    committing::{offset, outside},
    *,
};
use crate::ModernHeartbeat;

fn named(name: &str) -> Name {
    Name::parse(name).unwrap()
}

/// A heartbeat of the newer protocol: 0 joins, and -1 leaves.
fn modern(number: u32, epoch: i32, pattern: Option<&str>) -> KafkaRequest {
    KafkaRequest::ModernHeartbeat(ModernHeartbeat {
        group: group(),
        member: format!("member-{number}"),
        new_member: String::new(),
        epoch,
        instance: None,
        rack: None,
        client: "test".to_owned(),
        rebalance_timeout: Some(REBALANCE),
        topics: Some(vec!["orders".to_owned()]),
        pattern: pattern.map(str::to_owned),
        assignor: None,
        owned: Some(Vec::new()),
    })
}

#[test]
fn a_group_of_which_nothing_is_left_goes_with_its_last_member() {
    let ends: [fn(&mut Coordinator); 5] = [
        |coordinator| {
            coordinator.form(&["a"]);
            coordinator.call(leave("a-1", None)).unwrap();
        },
        |coordinator| {
            coordinator.form(&["a"]);
            coordinator.pass(SESSION);
        },
        |coordinator| {
            coordinator.form(&["a"]);
            // A client that never comes back with its id.
            coordinator.call(KafkaRequest::Join(joining("b", ""))).unwrap_err();
            coordinator.call(leave("a-1", None)).unwrap();
            assert_eq!(coordinator.state.group_count(), 1, "somebody may come");
            coordinator.pass(SESSION);
        },
        |coordinator| {
            coordinator.call(modern(1, 0, None)).unwrap();
            coordinator.call(modern(1, -1, None)).unwrap();
        },
        |coordinator| {
            coordinator.call(modern(1, 0, None)).unwrap();
            coordinator.pass(crate::SESSION_TIMEOUT);
        },
    ];
    for end in ends {
        for (mut coordinator, left) in [(Coordinator::new(), 0), (Coordinator::with_offset(), 1)] {
            end(&mut coordinator);
            assert_eq!(coordinator.state.group_count(), left);
            coordinator.move_elsewhere();
            assert_eq!(coordinator.state.group_count(), left);
        }
    }
}

#[test]
fn a_commit_of_nothing_makes_no_group() {
    let mut coordinator = Coordinator::new();
    let commit = KafkaRequest::Commit { group: group(), caller: outside(), offsets: Vec::new() };
    assert_eq!((coordinator.call(commit), coordinator.state.group_count()), (Ok(KafkaAnswer::Done), 0));
}

#[test]
fn all_groups_together_keep_so_much_and_no_more() {
    let mut coordinator = Coordinator::new();
    let wish = vec![("range".to_owned(), Bytes::from(vec![0; 1_000_000]))];
    let join = |number: usize, member: &str| {
        let group = named(&format!("group-{number}"));
        let protocols = wish.clone();
        KafkaRequest::Join(KafkaJoin { group, protocols, in_two_steps: false, ..joining("a", member) })
    };
    let joins = |coordinator: &mut Coordinator, number: usize, member: &str| {
        let ticket = coordinator.ask(join(number, member));
        // A join that is not rejected waits for the other members.
        coordinator.take(ticket)
    };
    let count = (0..).take_while(|number| joins(&mut coordinator, *number, "").is_none()).count();
    assert_eq!(count, limits::KAFKA_BYTES_PER_COORDINATOR_MAX / 1_000_000);
    coordinator.now += Duration::from_secs(10);
    assert!(matches!(joins(&mut coordinator, count, ""), Some(Err(KafkaRefusal::LimitReached(_)))));
    assert!(!matches!(joins(&mut coordinator, 0, "a-1"), Some(Err(_))), "it says the same again");
    let commit = |metadata: &str| {
        let offsets = vec![(at(0), offset(1, metadata))];
        KafkaRequest::Commit { group: group(), caller: outside(), offsets }
    };
    coordinator.call(commit("")).unwrap();
    let long = "x".repeat(limits::OFFSET_METADATA_BYTES_MAX);
    while coordinator.call(commit(&long)).is_ok() {
        coordinator.call(commit("")).unwrap();
    }
    assert_eq!(coordinator.call(commit(&long)), Err(KafkaRefusal::NotesTooLarge));

    let members = vec![("a-1".to_owned(), None)];
    coordinator.call(KafkaRequest::Leave { group: named("group-0"), members }).unwrap();
    coordinator.now += Duration::from_secs(10);
    assert_eq!(joins(&mut coordinator, count, ""), None, "another one has made room");
}

#[test]
fn what_is_told_of_a_group_does_not_grow_with_members_times_topics() {
    let topics: Vec<_> = (0..200).map(|number| (format!("topic-{number}"), number + 2, 1)).collect();
    let topics: Vec<_> = topics.iter().map(|(name, id, count)| (name.as_str(), *id, *count)).collect();
    let mut coordinator = Coordinator { topics: Known::with(1, &topics), ..Coordinator::default() };
    for number in 0..50 {
        coordinator.call(modern(number, 0, Some("topic-.*"))).unwrap();
    }
    let describe = quorate_protocol::GroupRequest::Describe { group: group() };
    let described = coordinator.state.handle(&describe, &coordinator.topics, 0);
    let Ok(quorate_protocol::GroupResponse::Group(info)) = described else { panic!("{described:?}") };
    let told: usize = info.members.iter().map(|member| member.settings.topics.len()).sum();
    assert_eq!(told, 200 + 50, "those that they have, and the one that each names");
}
