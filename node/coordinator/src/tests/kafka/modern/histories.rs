//! Randomized histories: clients that follow the protocol late or never, lost responses, and coordinator crashes.

use std::collections::BTreeSet;

use proptest::{prelude::*, test_runner::RngSeed};

use super::*;
use crate::KafkaOffset;

/// What happens next; clients are named by number.
#[derive(Clone, Debug)]
enum Step {
    /// The client sends a heartbeat and hears the answer.
    Beat(usize),
    /// The client sends a heartbeat, and the answer gets lost.
    Lose(usize),
    /// The client gives up partitions and takes others, as it was told.
    Follow(usize),
    /// The client commits an offset of a partition that it has.
    Commit(usize, u32),
    /// The client dies, and another program takes its place.
    Die(usize),
    Leave(usize),
    /// So many seconds pass.
    Pass(u64),
    /// The topic gets another partition.
    Grow,
    /// Another coordinator takes over.
    Move,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let client = 0..4_usize;
    let step = prop_oneof![
        12 => client.clone().prop_map(Step::Beat),
        2 => client.clone().prop_map(Step::Lose),
        8 => client.clone().prop_map(Step::Follow),
        5 => (client.clone(), 0..6_u32).prop_map(|(client, index)| Step::Commit(client, index)),
        1 => client.clone().prop_map(Step::Die),
        1 => client.prop_map(Step::Leave),
        3 => (1..8_u64).prop_map(Step::Pass),
        1 => Just(Step::Grow),
        1 => Just(Step::Move),
    ];
    prop::collection::vec(step, 1..150)
}

#[derive(Debug)]
struct World {
    coordinator: Coordinator,
    clients: [Client; 4],
    lives: u32,
    partitions: u32,
}

impl World {
    fn step(&mut self, step: &Step) {
        match step {
            Step::Beat(index) => self.beat(*index),
            Step::Lose(index) => {
                let client = &mut self.clients[*index];
                drop(coordinator_hears(&mut self.coordinator, client));
                client.reported = None;
            }
            Step::Follow(index) => self.clients[*index].follow(),
            Step::Commit(index, partition) => self.commit(*index, *partition),
            Step::Die(index) => self.replace(*index),
            Step::Leave(index) => {
                // Client 0 is a static member that comes back.
                let epoch = if *index == 0 { -2 } else { -1 };
                if self.clients[*index].epoch > 0 {
                    drop(self.clients[*index].leave(&mut self.coordinator, epoch));
                }
                self.replace(*index);
            }
            Step::Pass(seconds) => self.coordinator.pass(Duration::from_secs(*seconds)),
            Step::Grow => {
                self.partitions += 1;
                let topics = Known::with(self.coordinator.topics.index + 1, &[("orders", 1, self.partitions)]);
                self.coordinator.learn(topics);
            }
            Step::Move => self.coordinator.hand_over(),
        }
        self.check();
    }

    fn beat(&mut self, index: usize) {
        let client = &mut self.clients[index];
        match client.beat(&mut self.coordinator) {
            Ok(()) | Err(KafkaRefusal::UnreleasedInstance) => {}
            // It gives up all partitions, and joins again with its id.
            Err(KafkaRefusal::FencedEpoch | KafkaRefusal::UnknownMember | KafkaRefusal::FencedInstance) => {
                *client = Client { id: client.id.clone(), instance: client.instance.clone(), ..Client::default() };
            }
            Err(other) => panic!("{other:?}"),
        }
    }

    fn replace(&mut self, index: usize) {
        self.lives += 1;
        let instance = (index == 0).then(|| "worker".to_owned());
        self.clients[index] = Client { instance, ..Client::new(&format!("{index}-{}", self.lives)) };
    }

    /// The clients that the coordinator takes for members, in this life of theirs.
    fn members(&self) -> impl Iterator<Item = (usize, &Client)> {
        let group = self.coordinator.state.modern.get(&group());
        let is_member = move |client: &Client| {
            let member = group.and_then(|group| group.members.get(&client.id));
            member.is_some_and(|member| client.epoch >= member.joined)
        };
        self.clients.iter().enumerate().filter(move |(_, client)| is_member(client))
    }

    fn commit(&mut self, index: usize, partition: u32) {
        let client = self.clients[index].clone();
        if !client.owned.contains(&at(partition)) {
            return;
        }
        let caller = Caller { member: client.id, instance: None, generation: client.epoch };
        let offset = KafkaOffset { offset: 1, leader_epoch: -1, metadata: String::new() };
        let request = KafkaRequest::Commit { group: group(), caller, offsets: vec![(at(partition), offset)] };
        if self.coordinator.call(request).is_ok() {
            let mut others = self.members().filter(|(other, _)| *other != index);
            assert!(others.all(|(_, other)| !other.owned.contains(&at(partition))), "somebody else reads it");
        }
    }

    /// Members never share a partition. Those that were removed may still believe that they have one.
    fn check(&self) {
        let mut seen = BTreeSet::new();
        let owned = self.members().flat_map(|(_, client)| &client.owned);
        owned.for_each(|partition| assert!(seen.insert(*partition), "{partition} is read by two members"));
    }
}

fn coordinator_hears(coordinator: &mut Coordinator, client: &Client) -> Answer {
    coordinator.call(KafkaRequest::ModernHeartbeat(client.heartbeat()))
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(848), failure_persistence: None, ..ProptestConfig::with_cases(2_000) })]

    #[test]
    fn no_partition_is_read_by_two_members_and_in_the_end_all_are_read(steps in steps()) {
        let mut world = World { coordinator: Coordinator::new(), clients: Default::default(), lives: 0, partitions: 4 };
        (0..4).for_each(|index| world.replace(index));
        for step in &steps {
            world.step(step);
        }
        // Once all clients do as they should, they share all partitions.
        for _ in 0..120 {
            for index in 0..4 {
                world.step(&Step::Beat(index));
                world.step(&Step::Follow(index));
            }
            world.step(&Step::Pass(1));
        }
        let read: usize = world.clients.iter().map(|client| client.owned.len()).sum();
        prop_assert_eq!(read, world.partitions as usize, "{:#?}", world.clients);
        prop_assert_eq!(world.members().count(), 4);
    }
}
