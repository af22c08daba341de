//! Example-based and randomized tests of Kafka groups.

mod bounds;
mod committing;
mod histories;
mod joining;
mod mirrors;
mod modern;
mod owners;
mod staying;

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::Name;

use super::{Known, at, group};
use crate::{
    Caller, CoordinatorState, KafkaAnswer, KafkaJoin, KafkaRefusal, KafkaRequest, KafkaSync, Row, Ticket,
    kafka::write_topics,
};

const SESSION: Duration = Duration::from_secs(10);
const REBALANCE: Duration = Duration::from_secs(60);

type Answer = Result<KafkaAnswer, KafkaRefusal>;

/// A coordinator with its clock, and the rows that outlive it.
#[derive(Debug, Default)]
struct Coordinator {
    state: CoordinatorState,
    now: Duration,
    tickets: u64,
    answers: BTreeMap<Ticket, Answer>,
    written: Vec<Vec<u8>>,
    topics: Known,
}

impl Coordinator {
    fn new() -> Self {
        Self { topics: Known::with(1, &[("orders", 1, 4)]), ..Self::default() }
    }

    /// A group with a committed offset stays when its last member goes.
    fn with_offset() -> Self {
        let mut coordinator = Self::new();
        let offsets = vec![(at(0), committing::offset(1, ""))];
        coordinator.call(KafkaRequest::Commit { group: group(), caller: committing::outside(), offsets }).unwrap();
        coordinator
    }

    fn ask(&mut self, request: KafkaRequest) -> Ticket {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        self.state.ask(ticket, request, &self.topics, self.now);
        self.save();
        ticket
    }

    /// The answer to a request that does not wait.
    fn call(&mut self, request: KafkaRequest) -> Answer {
        let ticket = self.ask(request);
        self.answers.remove(&ticket).unwrap()
    }

    fn save(&mut self) {
        self.written.extend(self.state.take_changes().iter().map(|row| quorate_protocol::encode(row).unwrap()));
        self.answers.extend(self.state.take_answers());
    }

    /// Lets time pass as a coordinator notices it.
    fn pass(&mut self, time: Duration) {
        let until = self.now + time;
        while self.now < until {
            self.now += Duration::from_millis(100);
            if self.state.is_due(self.now) {
                self.state.expire(self.now);
                self.save();
            }
        }
    }

    /// Another coordinator takes over, whose clock restarts at zero.
    fn move_elsewhere(&mut self) {
        let mut state = CoordinatorState::default();
        for row in &self.written {
            state.load(quorate_protocol::decode::<Row>(row).unwrap());
        }
        self.state = state;
        self.now = Duration::ZERO;
    }

    fn take(&mut self, ticket: Ticket) -> Option<Answer> {
        self.answers.remove(&ticket)
    }

    /// Has a client join in two steps, and returns the ticket of the second one.
    fn join(&mut self, name: &str) -> Ticket {
        let Err(KafkaRefusal::MemberIdRequired(id)) = self.call(KafkaRequest::Join(joining(name, ""))) else {
            panic!("the client has no id yet");
        };
        self.ask(KafkaRequest::Join(joining(name, &id)))
    }

    /// Has these clients form a stable group; returns what each was told.
    fn form(&mut self, names: &[&str]) -> Vec<Told> {
        let tickets: Vec<_> = names.iter().map(|name| self.join(name)).collect();
        self.pass(Duration::from_secs(1));
        let told: Vec<_> = tickets.into_iter().map(|ticket| Told::of(self.take(ticket).unwrap())).collect();
        self.assign(&told);
        told
    }

    /// Has the leader assign to each member its own id, and all others ask.
    fn assign(&mut self, told: &[Told]) {
        let leader = told.iter().position(|told| told.leads()).unwrap();
        let waiting: Vec<_> = told.iter().map(|told| self.ask(sync(told, told.leads()))).collect();
        assert!(self.answers.contains_key(&waiting[leader]));
        for (told, ticket) in told.iter().zip(waiting) {
            assert_eq!(part(self.take(ticket).unwrap()), told.member);
        }
    }

    fn beat(&mut self, told: &Told) -> Answer {
        self.call(KafkaRequest::Heartbeat { group: group(), caller: told.caller() })
    }
}

/// What a client knows after it has joined.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Told {
    generation: i32,
    protocol: String,
    leader: String,
    skip_assignment: bool,
    member: String,
    members: Vec<String>,
}

impl Told {
    fn of(answer: Answer) -> Self {
        let Ok(KafkaAnswer::Joined { generation, protocol, leader, skip_assignment, member, members, .. }) = answer
        else {
            panic!("{answer:?}");
        };
        let members = members.into_iter().map(|(id, _, _)| id).collect();
        Self { generation, protocol, leader, skip_assignment, member, members }
    }

    fn leads(&self) -> bool {
        self.leader == self.member
    }

    fn caller(&self) -> Caller {
        Caller { member: self.member.clone(), instance: None, generation: self.generation }
    }
}

fn joining(name: &str, member: &str) -> KafkaJoin {
    KafkaJoin {
        group: group(),
        member: member.to_owned(),
        new_member: format!("{name}-1"),
        instance: None,
        client: name.to_owned(),
        host: String::new(),
        session_timeout: SESSION,
        rebalance_timeout: REBALANCE,
        kind: "consumer".to_owned(),
        protocols: vec![("range".to_owned(), write_topics(["orders"].into_iter()))],
        in_two_steps: true,
        may_skip: true,
    }
}

/// Asks for the assignment. A leader assigns to each member its own id.
fn sync(told: &Told, assigns: bool) -> KafkaRequest {
    let own = |id: &String| (id.clone(), Bytes::copy_from_slice(id.as_bytes()));
    let assignments = if assigns { told.members.iter().map(own).collect() } else { Vec::new() };
    let kind = Some("consumer".to_owned());
    let protocol = Some(told.protocol.clone());
    KafkaRequest::Sync(KafkaSync { group: group(), caller: told.caller(), kind, protocol, assignments })
}

fn part(answer: Answer) -> String {
    let Ok(KafkaAnswer::Assigned { assignment, .. }) = answer else { panic!("{answer:?}") };
    String::from_utf8(assignment.to_vec()).unwrap()
}

fn leave(id: &str, instance: Option<&str>) -> KafkaRequest {
    KafkaRequest::Leave { group: group(), members: vec![(id.to_owned(), instance.map(str::to_owned))] }
}

#[test]
fn rows_of_older_builds_keep_their_numbers() {
    let name: Name = group();
    let rows = [
        Row::Group { name: name.clone(), group: crate::Group::default() },
        Row::Offsets { group: name.clone(), offsets: BTreeMap::new() },
        Row::GroupGone { name: name.clone() },
        Row::KafkaGroup { name: name.clone(), group: crate::KafkaGroup::default() },
        Row::OffsetNotes { group: name.clone(), notes: BTreeMap::new() },
        Row::ModernGroup { name: name.clone(), group: crate::ModernGroup::default() },
        Row::MemberOwner { group: name.clone(), member: String::new(), user: name },
    ];
    let numbers = rows.map(|row| quorate_protocol::encode(&row).unwrap()[0]);
    assert_eq!(numbers, [0, 1, 2, 3, 4, 5, 6]);
}
