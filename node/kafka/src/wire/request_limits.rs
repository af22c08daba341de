//! What a request names: not too many partitions, and nothing twice. An answer may be much larger than a question.

use std::{collections::HashSet, hash::Hash};

use quorate_cluster_config::TopicId;
use quorate_kafka_protocol::ErrorCode;
use quorate_metadata::TopicRow;

use super::closing::Closing;

/// The most partitions and topics that a request may name.
const NAMED_MAX: usize = 20_000;

/// The partitions that a request has named so far.
#[derive(Debug, Default)]
pub(super) struct Named(HashSet<(TopicId, i32)>);

impl Named {
    /// The topic for each of its partitions that the request names; see [`add`](Self::add).
    pub(super) fn find(
        &mut self,
        topic: Result<&TopicRow, ErrorCode>,
        partitions: impl Iterator<Item = i32>,
    ) -> Vec<Result<TopicId, ErrorCode>> {
        let found = topic.map(|topic| topic.id);
        partitions.map(|index| found.and_then(|id| self.add(id, index))).collect()
    }

    /// Refuses a partition that the request has named before, as Kafka does. Returns the topic.
    pub(super) fn add(&mut self, topic: TopicId, index: i32) -> Result<TopicId, ErrorCode> {
        if self.0.insert((topic, index)) { Ok(topic) } else { Err(ErrorCode::INVALID_REQUEST) }
    }
}

/// Each of these once, by what tells them apart.
pub(super) fn distinct<T, K: Eq + Hash>(mut asked: Vec<T>, key: impl Fn(&T) -> K) -> Vec<T> {
    let mut seen = HashSet::new();
    asked.retain(|one| seen.insert(key(one)));
    asked
}

/// Checks a request by the number of partitions that it names of each topic.
pub(super) fn check_count(of_topics: impl Iterator<Item = usize>) -> Result<(), Closing> {
    let named: usize = of_topics.map(|partitions| partitions + 1).sum();
    if named > NAMED_MAX { Err(Closing::TooManyPartitions { named, named_max: NAMED_MAX }) } else { Ok(()) }
}
