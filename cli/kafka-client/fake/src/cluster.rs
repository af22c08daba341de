//! The state of the cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_kafka_protocol::{ApiKey, ErrorCode};

use crate::{groups::Group, log::Log};

pub(crate) const PORT: i32 = 9092;

pub(crate) fn host(broker: usize) -> String {
    format!("kafka-{broker}.test")
}

#[derive(Debug, Default)]
pub(crate) struct Cluster {
    pub(crate) id: String,
    pub(crate) brokers: Vec<Broker>,
    /// All topics by id, including deleted ones, which checkers may still ask about.
    pub(crate) topics: BTreeMap<u128, Topic>,
    /// The ids of the existing topics.
    pub(crate) names: BTreeMap<String, u128>,
    pub(crate) denied: BTreeSet<String>,
    pub(crate) groups: BTreeMap<String, Group>,
    pub(crate) coordinator_shift: usize,
    pub(crate) is_kafka_2_3: bool,
    pub(crate) declines_sessions: bool,
    /// The number of times that all fetch sessions were evicted.
    pub(crate) eviction_count: u64,
    pub(crate) response_bytes_max: Option<usize>,
    pub(crate) throttle: Duration,
    pub(crate) login: Option<Login>,
    pub(crate) request_counts: BTreeMap<ApiKey, u64>,
    pub(crate) write_request_count: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Broker {
    pub(crate) is_stopped: bool,
    /// Connections close when this changes.
    pub(crate) generation: u64,
}

#[derive(Debug)]
pub(crate) struct Topic {
    pub(crate) name: String,
    pub(crate) configs: BTreeMap<String, String>,
    pub(crate) logs: Vec<Log>,
}

#[derive(Debug)]
pub(crate) struct Login {
    /// The expected message of the PLAIN mechanism.
    pub(crate) message: String,
    pub(crate) lifetime: Option<Duration>,
}

/// A topic in a request: by id, or by name if the id is 0.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicKey {
    pub(crate) id: u128,
    pub(crate) name: String,
}

impl TopicKey {
    pub(crate) fn named(name: &str) -> Self {
        Self { id: 0, name: name.to_owned() }
    }
}

impl Cluster {
    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.brokers.len()).filter(|broker| !self.brokers[*broker].is_stopped).collect()
    }

    pub(crate) fn id_of(&self, topic: &str) -> u128 {
        *self.names.get(topic).expect("the topic exists")
    }

    pub(crate) fn topic_mut(&mut self, id: u128) -> &mut Topic {
        self.topics.get_mut(&id).expect("topics are never removed")
    }

    /// Looks up a topic for a request.
    pub(crate) fn find(&self, key: &TopicKey) -> Result<(u128, &Topic), ErrorCode> {
        let name = match key.id {
            0 => &key.name,
            id => {
                let existing = self.topics.get(&id).filter(|topic| self.names.get(&topic.name) == Some(&id));
                &existing.ok_or(ErrorCode::UNKNOWN_TOPIC_ID)?.name
            }
        };
        if self.denied.contains(name) {
            return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }
        let id = self.names.get(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        Ok((*id, &self.topics[id]))
    }

    /// Looks up a partition for a request that only its leader in this epoch serves.
    pub(crate) fn led_log(&self, broker: usize, topic: &TopicKey, index: i32, epoch: i32) -> Result<&Log, ErrorCode> {
        let log = self.find(topic)?.1.logs.get(index as usize).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
        match epoch {
            0.. if epoch < log.epoch => Err(ErrorCode::FENCED_LEADER_EPOCH),
            0.. if epoch > log.epoch => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
            _ if log.leader != broker => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            _ => Ok(log),
        }
    }

    /// Moves the partitions of stopped brokers to running ones, if there are any.
    pub(crate) fn elect(&mut self) {
        let running = self.running();
        let logs = self.topics.values_mut().flat_map(|topic| &mut topic.logs);
        for (log, leader) in logs.filter(|log| !running.contains(&log.leader)).zip(running.iter().cycle()) {
            log.leader = *leader;
            log.set_epoch(log.epoch + 1);
        }
    }

    pub(crate) fn coordinator(&self, group: &str) -> Option<usize> {
        let running = self.running();
        let hash = group.bytes().map(usize::from).sum::<usize>() + self.coordinator_shift;
        running.get(hash.checked_rem(running.len())?).copied()
    }
}
