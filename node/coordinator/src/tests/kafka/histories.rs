//! Randomized histories: clients that follow the protocol, crash, leave and return, and coordinators that crash.

use std::collections::BTreeSet;

use proptest::{prelude::*, test_runner::RngSeed};

use super::*;

/// What happens next; clients are named by number.
#[derive(Clone, Debug)]
enum Step {
    /// The client does what the protocol asks of it next.
    Act(usize),
    /// The client dies. It comes back with its next act as another program, or under its instance name.
    Die(usize),
    Leave(usize),
    /// So many tenths of a second pass.
    Pass(u32),
    /// Another coordinator takes over.
    Move,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let client = 0..4_usize;
    let step = prop_oneof![
        12 => client.clone().prop_map(Step::Act),
        1 => client.clone().prop_map(Step::Die),
        1 => client.prop_map(Step::Leave),
        3 => (1..80_u32).prop_map(Step::Pass),
        1 => Just(Step::Move),
    ];
    prop::collection::vec(step, 1..150)
}

/// A client as it sees itself.
#[derive(Debug, Default)]
struct Client {
    id: String,
    /// Since when it waits for an answer.
    waiting: Option<(Ticket, Duration)>,
    told: Option<Told>,
    assigned: Option<String>,
    lives: u32,
}

#[derive(Debug)]
struct World {
    coordinator: Coordinator,
    clients: [Client; 4],
    /// The members of each generation, as its leader was told.
    generations: BTreeMap<i32, Vec<String>>,
    /// Who was assigned what in which generation.
    given: BTreeMap<(i32, String), String>,
}

impl World {
    fn step(&mut self, step: &Step) {
        match step {
            Step::Act(index) => self.act(*index),
            Step::Die(index) => self.forget(*index),
            Step::Leave(index) => {
                let id = self.clients[*index].id.clone();
                // A static member only closes its connection.
                if *index != 0 && !id.is_empty() {
                    drop(self.coordinator.call(leave(&id, None)));
                }
                self.forget(*index);
            }
            Step::Pass(tenths) => self.coordinator.pass(Duration::from_millis(100) * *tenths),
            Step::Move => {
                self.coordinator.move_elsewhere();
                // Those who waited hear that the coordinator has moved, and ask again.
                self.clients.iter_mut().for_each(|client| client.waiting = None);
            }
        }
        let now = self.coordinator.now;
        let most = SESSION + 2 * REBALANCE;
        let mut waiting = self.clients.iter().filter_map(|client| client.waiting);
        let answered = |ticket| self.coordinator.answers.contains_key(&ticket);
        assert!(waiting.all(|(ticket, since)| answered(ticket) || now <= since + most), "an answer never comes");
    }

    fn forget(&mut self, index: usize) {
        let client = &mut self.clients[index];
        if let Some((ticket, _)) = client.waiting {
            self.coordinator.state.abandon(ticket, self.coordinator.now);
        }
        *client = Client { lives: client.lives + 1, ..Client::default() };
    }

    /// Client 0 is a static member.
    fn joining(&self, index: usize) -> KafkaRequest {
        let client = &self.clients[index];
        let join = joining(&index.to_string(), &client.id);
        KafkaRequest::Join(KafkaJoin {
            new_member: format!("{index}-{}-{}", client.lives, self.coordinator.tickets),
            instance: (index == 0).then(|| "worker".to_owned()),
            ..join
        })
    }

    fn act(&mut self, index: usize) {
        if let Some((ticket, _)) = self.clients[index].waiting {
            let Some(answer) = self.coordinator.take(ticket) else { return };
            self.clients[index].waiting = None;
            return self.hear(index, answer);
        }
        let client = &self.clients[index];
        let request = match (&client.told, &client.assigned) {
            (None, _) => self.joining(index),
            (Some(told), None) => sync(told, told.leads() && !told.skip_assignment),
            (Some(told), Some(_)) => KafkaRequest::Heartbeat { group: group(), caller: told.caller() },
        };
        let ticket = self.coordinator.ask(request);
        self.clients[index].waiting = Some((ticket, self.coordinator.now));
    }

    fn hear(&mut self, index: usize, answer: Answer) {
        let client = &mut self.clients[index];
        match answer {
            Ok(KafkaAnswer::Joined { .. }) => {
                let told = Told::of(answer);
                client.id.clone_from(&told.member);
                if told.leads() && !told.skip_assignment {
                    let known = self.generations.entry(told.generation).or_insert_with(|| told.members.clone());
                    assert_eq!(*known, told.members, "two generations have the number {}", told.generation);
                }
                client.told = Some(told);
            }
            Ok(KafkaAnswer::Assigned { .. }) => {
                let part = part(answer);
                let told = client.told.as_ref().unwrap();
                // A static member has what its former self was given.
                let owner = self.given.entry((told.generation, part.clone())).or_insert_with(|| index.to_string());
                assert_eq!(
                    *owner,
                    index.to_string(),
                    "two members have the same part of generation {}",
                    told.generation
                );
                client.assigned = Some(part);
            }
            Ok(_) => {}
            Err(KafkaRefusal::MemberIdRequired(id)) => client.id = id,
            Err(KafkaRefusal::Rebalancing | KafkaRefusal::OtherGeneration) => {
                (client.told, client.assigned) = (None, None)
            }
            Err(KafkaRefusal::UnknownMember | KafkaRefusal::FencedInstance) => {
                *client = Client { lives: client.lives + 1, ..Client::default() };
            }
            Err(other) => panic!("{other:?}"),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(28), failure_persistence: None, ..ProptestConfig::with_cases(500) })]

    #[test]
    fn nobody_waits_for_ever_and_no_two_members_have_the_same_part(steps in steps()) {
        // The group stays, and so no two of its generations have the same number.
        let mut world = World { coordinator: Coordinator::with_offset(), clients: Default::default(), generations: Default::default(), given: Default::default() };
        for step in &steps {
            world.step(step);
        }
        // Once all clients do as they should, they share one generation.
        for _ in 0..200 {
            (0..4).for_each(|index| world.step(&Step::Act(index)));
            world.step(&Step::Pass(5));
        }
        let told: Vec<_> = world.clients.iter().map(|client| client.told.as_ref().map(|told| told.generation)).collect();
        prop_assert!(told[0].is_some() && told.iter().all(|generation| *generation == told[0]), "{:#?}", world.clients);
        let parts: BTreeSet<_> = world.clients.iter().map(|client| client.assigned.clone()).collect();
        prop_assert!(parts.len() == 4 && !parts.contains(&None), "{:?}", parts);
        prop_assert_eq!(world.coordinator.state.kafka_member_count(&group()), 4);
    }
}
