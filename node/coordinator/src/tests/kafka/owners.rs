//! Tests that users cannot act for other users' Kafka members.

use super::*;
use crate::{
    ModernHeartbeat, PendingCommit, Requester,
    tests::{
        owners::user,
        pending::{no_member, pending},
    },
};

impl Coordinator {
    fn call_as(&mut self, by: &Requester, request: KafkaRequest) -> Option<Answer> {
        self.tickets += 1;
        self.state.ask_for(by, Ticket(self.tickets), request, &self.topics, self.now);
        self.save();
        self.answers.remove(&Ticket(self.tickets))
    }
}

fn commit(caller: Caller) -> KafkaRequest {
    KafkaRequest::Commit { group: group(), caller, offsets: Vec::new() }
}

#[test]
fn a_classic_member_belongs_to_the_user_who_joined_it_also_after_the_coordinator_has_moved() {
    let mut coordinator = Coordinator::new();
    let anna = user("anna");
    let bob = user("bob");
    let join = || KafkaJoin { instance: Some("desk".to_owned()), ..joining("anna", "") };
    assert_eq!(coordinator.call_as(&anna, KafkaRequest::Join(join())), None);
    coordinator.pass(Duration::from_secs(1));
    let ticket = Ticket(coordinator.tickets);
    let told = Told::of(coordinator.take(ticket).unwrap());
    assert!(matches!(coordinator.call_as(&anna, sync(&told, true)), Some(Ok(KafkaAnswer::Assigned { .. }))));
    coordinator.move_elsewhere();
    let heartbeat = || KafkaRequest::Heartbeat { group: group(), caller: told.caller() };
    let named = |member: &str| KafkaRequest::Join(joining("bob", member));
    for request in [
        heartbeat(),
        commit(told.caller()),
        sync(&told, true),
        leave(&told.member, None),
        leave("", Some("desk")),
        named(&told.member),
    ] {
        assert_eq!(coordinator.call_as(&bob, request), Some(Err(KafkaRefusal::UnknownMember)));
    }
    for (by, is_allowed) in
        [(bob.clone(), false), (Requester { manages: true, ..bob.clone() }, true), (anna.clone(), true)]
    {
        let unnamed = PendingCommit { by, offsets: Vec::new(), ..pending(no_member(), 1, 0) };
        assert_eq!(coordinator.state.commit_in_transaction(unnamed, 0, coordinator.now).is_ok(), is_allowed);
    }
    let taking = KafkaJoin { new_member: "bob-1".to_owned(), ..join() };
    assert_eq!(coordinator.call_as(&bob, KafkaRequest::Join(taking)), Some(Err(KafkaRefusal::FencedInstance)));
    for request in [heartbeat(), commit(told.caller()), leave(&told.member, None)] {
        assert!(matches!(coordinator.call_as(&anna, request), Some(Ok(_))));
    }
}

#[test]
fn a_member_of_the_newer_protocol_belongs_to_its_user_too() {
    let mut coordinator = Coordinator::new();
    let anna = user("anna");
    let bob = user("bob");
    let beat = |member: &str, epoch, instance: Option<&str>| {
        KafkaRequest::ModernHeartbeat(ModernHeartbeat {
            group: group(),
            member: member.to_owned(),
            new_member: String::new(),
            epoch,
            instance: instance.map(str::to_owned),
            rack: None,
            client: String::new(),
            rebalance_timeout: Some(REBALANCE),
            topics: Some(vec!["orders".to_owned()]),
            pattern: None,
            assignor: None,
            owned: Some(Vec::new()),
        })
    };
    let Some(Ok(KafkaAnswer::Heartbeat { epoch, .. })) = coordinator.call_as(&anna, beat("a", 0, Some("desk"))) else {
        panic!("anna joins");
    };
    coordinator.move_elsewhere();
    for epoch in [0, epoch, -1] {
        assert_eq!(coordinator.call_as(&bob, beat("a", epoch, None)), Some(Err(KafkaRefusal::UnknownMember)));
    }
    // Also if anna's member has left for a while.
    assert!(matches!(coordinator.call_as(&anna, beat("a", -2, Some("desk"))), Some(Ok(_))));
    assert_eq!(coordinator.call_as(&bob, beat("b", 0, Some("desk"))), Some(Err(KafkaRefusal::UnreleasedInstance)));
    assert!(matches!(coordinator.call_as(&anna, beat("c", 0, Some("desk"))), Some(Ok(_))));
}
