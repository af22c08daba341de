//! The state that the handles of a table share with its task.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_cluster_config::{PartitionIndex, TopicName};

use super::{builder::Limits, changes::Subscriber, entries::Entries};
use crate::{consumer::ConsumedRecord, error::Error};

/// The progress of one partition.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    /// The offset of the next record to read.
    pub(super) position: u64,
    /// The entries reflect every record before this offset. `None` while the partition is first loaded or reloaded.
    pub(super) synced_to: Option<u64>,
}

/// The contents of a table.
#[derive(Debug)]
pub(super) struct State {
    pub(super) topic: TopicName,
    /// The only key that the table keeps, if it has a restriction.
    pub(super) key: Option<Bytes>,
    pub(super) limits: Limits,
    pub(super) entries: Entries,
    pub(super) progress: BTreeMap<PartitionIndex, Progress>,
    pub(super) reloads: u64,
    /// The last error after which the task has retried.
    pub(super) retried: Option<Error>,
    /// The error that has stopped the task.
    pub(super) failure: Option<Error>,
    subscribers: Vec<Subscriber>,
}

impl State {
    pub(super) fn new(topic: TopicName, key: Option<Bytes>, limits: Limits) -> Self {
        Self {
            topic,
            key,
            limits,
            entries: Default::default(),
            progress: Default::default(),
            reloads: 0,
            retried: None,
            failure: None,
            subscribers: Default::default(),
        }
    }

    pub(super) fn subscribe(&mut self, subscriber: Subscriber) {
        self.subscribers.retain(|subscriber| !subscriber.is_closed());
        match &self.failure {
            Some(error) => subscriber.fail(error.clone()),
            None => self.subscribers.push(subscriber),
        }
    }

    pub(super) fn apply(&mut self, record: ConsumedRecord) {
        if let Some(change) = self.entries.apply(record) {
            self.subscribers.retain(|subscriber| subscriber.send(&change, self.limits.changes_bytes_max, &self.topic));
        }
    }

    pub(super) fn replace(&mut self, partition: PartitionIndex, loaded: Entries) {
        self.entries.replace(partition, loaded, |change| {
            self.subscribers.retain(|subscriber| subscriber.send(&change, self.limits.changes_bytes_max, &self.topic));
        });
    }

    pub(super) fn fail(&mut self, error: Error) {
        self.subscribers.drain(..).for_each(|subscriber| subscriber.fail(error.clone()));
        self.failure = Some(error);
    }
}
