//! Converts between the partitions of a run and their names in messages.

use std::collections::BTreeMap;

use kafka_protocol::messages::TopicName;

use super::{super::partition_key, error::Error};
use crate::{chaos::options::topic_names, history::PartitionKey};

/// Returns the partition that a response names.
pub(super) fn key(topic: &TopicName, index: i32) -> Result<PartitionKey, Error> {
    partition_key(topic, index)
        .ok_or_else(|| Error::Protocol(format!("a response names partition {index} of {topic:?}, which is unknown")))
}

/// Returns the name of a topic.
pub(super) fn name(topic: u32) -> TopicName {
    TopicName(topic_names().nth(topic as usize).unwrap_or_default().into())
}

/// Groups the entries of a request by topic. `topic` builds the entry of a topic from those of its partitions.
pub(super) fn by_topic<P, T>(
    partitions: impl IntoIterator<Item = (PartitionKey, P)>,
    topic: impl Fn(TopicName, Vec<P>) -> T,
) -> Vec<T> {
    let mut topics: BTreeMap<u32, Vec<P>> = BTreeMap::new();
    for (partition, entry) in partitions {
        topics.entry(partition.topic).or_default().push(entry);
    }
    topics.into_iter().map(|(number, entries)| topic(name(number), entries)).collect()
}
