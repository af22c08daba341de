//! Example-based and randomized tests of `group.protocol=consumer` groups.

mod committing;
mod histories;
mod joining;
mod sharing;

use quorate_cluster_config::PartitionId;

use super::*;
use crate::{HEARTBEAT_INTERVAL, ModernHeartbeat, SESSION_TIMEOUT, tests::at};

/// A client as it sees itself. It sends what has changed since its last heartbeat.
#[derive(Clone, Debug, Default)]
struct Client {
    id: String,
    instance: Option<String>,
    epoch: i32,
    /// The partitions that it reads, or has not finished with.
    owned: Vec<PartitionId>,
    /// The partitions that it should read, as it last heard.
    told: Vec<PartitionId>,
    /// What it reported last; `None` if that may not have arrived.
    reported: Option<Vec<PartitionId>>,
}

impl Client {
    fn new(id: &str) -> Self {
        Self { id: id.to_owned(), ..Self::default() }
    }

    fn named(id: &str, instance: &str) -> Self {
        Self { instance: Some(instance.to_owned()), ..Self::new(id) }
    }

    fn heartbeat(&self) -> ModernHeartbeat {
        let says_all = self.epoch == 0 || self.reported.is_none();
        ModernHeartbeat {
            group: group(),
            member: self.id.clone(),
            new_member: "new".to_owned(),
            epoch: self.epoch,
            instance: self.instance.clone(),
            rack: None,
            client: "test".to_owned(),
            rebalance_timeout: says_all.then_some(REBALANCE),
            topics: says_all.then(|| vec!["orders".to_owned()]),
            pattern: None,
            assignor: None,
            owned: (self.reported.as_ref() != Some(&self.owned)).then(|| self.owned.clone()),
        }
    }

    /// Sends a heartbeat and hears the answer.
    fn beat(&mut self, coordinator: &mut Coordinator) -> Result<(), KafkaRefusal> {
        self.say(coordinator, self.heartbeat())
    }

    fn say(&mut self, coordinator: &mut Coordinator, heartbeat: ModernHeartbeat) -> Result<(), KafkaRefusal> {
        match coordinator.call(KafkaRequest::ModernHeartbeat(heartbeat)) {
            Ok(KafkaAnswer::Heartbeat { member, epoch, assignment, .. }) => {
                self.id = member;
                self.epoch = epoch;
                self.reported = Some(self.owned.clone());
                self.told = assignment.unwrap_or_else(|| self.told.clone());
                Ok(())
            }
            Ok(other) => panic!("{other:?}"),
            Err(refusal) => Err(refusal),
        }
    }

    /// Gives up what it has to, and takes what is new.
    fn follow(&mut self) {
        self.owned.clone_from(&self.told);
    }

    fn leave(&mut self, coordinator: &mut Coordinator, epoch: i32) -> Result<(), KafkaRefusal> {
        let leaving = ModernHeartbeat { epoch, ..self.heartbeat() };
        self.say(coordinator, leaving)?;
        assert_eq!(self.epoch, epoch);
        self.epoch = 0;
        self.owned = Vec::new();
        self.told = Vec::new();
        Ok(())
    }

    fn numbers(&self) -> Vec<u32> {
        self.owned.iter().map(|partition| partition.index).collect()
    }
}

/// Has all clients do as they are told until nothing changes any more.
fn settle(coordinator: &mut Coordinator, clients: &mut [&mut Client]) {
    for _ in 0..5 {
        for client in &mut *clients {
            client.beat(coordinator).unwrap();
            client.follow();
        }
    }
}

impl Coordinator {
    /// Another coordinator takes over and looks up the topics.
    fn hand_over(&mut self) {
        self.move_elsewhere();
        self.state.refresh_modern(&self.topics, self.now);
        self.save();
    }

    /// Topics have changed.
    fn learn(&mut self, topics: Known) {
        self.topics = topics;
        self.state.refresh_modern(&self.topics, self.now);
        self.save();
    }
}
