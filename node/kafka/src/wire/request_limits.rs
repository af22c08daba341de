//! Limits on requests: the number of partitions, duplicate entries, and timeouts. They matter because a response can be
//! much larger than its request.

use std::{collections::HashSet, hash::Hash, time::Duration};

use quorate_cluster_config::TopicId;
use quorate_kafka_protocol::ErrorCode;
use quorate_metadata::TopicRow;
use tokio::time::Instant;

use super::{close_reason::CloseReason, error::KafkaError};

/// The maximum total number of topics and partitions in a request.
const ENTRIES_MAX: usize = 20_000;
/// The bounds of the timeout that a client may request.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
const TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// The timeout for requests that do not specify one.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// The partitions seen so far in a request, for detecting duplicates.
#[derive(Debug, Default)]
pub(crate) struct SeenPartitions(HashSet<(TopicId, i32)>);

impl SeenPartitions {
    /// Calls [`add`](Self::add) for each requested partition of a topic, and returns the results.
    pub(crate) fn find(
        &mut self,
        topic: Result<&TopicRow, ErrorCode>,
        partitions: impl Iterator<Item = i32>,
    ) -> Vec<Result<TopicId, ErrorCode>> {
        let found = topic.map(|topic| topic.id);
        partitions.map(|index| found.and_then(|id| self.add(id, index))).collect()
    }

    /// Adds a partition and returns its topic id. Rejects a duplicate.
    pub(crate) fn add(&mut self, topic: TopicId, index: i32) -> Result<TopicId, ErrorCode> {
        if self.0.insert((topic, index)) { Ok(topic) } else { Err(ErrorCode::INVALID_REQUEST) }
    }
}

/// Removes duplicates by `key`, keeping the first of each.
pub(crate) fn distinct<T, K: Eq + Hash>(mut items: Vec<T>, key: impl Fn(&T) -> K) -> Vec<T> {
    let mut seen = HashSet::new();
    items.retain(|one| seen.insert(key(one)));
    items
}

/// Pairs each entry of a request with an error if another one has the same `key`. They may contradict each other, so
/// none applies.
pub(crate) fn reject_duplicates<T, K: Eq + Hash>(
    items: Vec<T>,
    key: impl Fn(&T) -> K,
) -> Vec<(Result<(), KafkaError>, T)> {
    let mut seen = HashSet::new();
    let repeated: HashSet<K> = items.iter().filter_map(|one| seen.replace(key(one))).collect();
    let error = || KafkaError::new(ErrorCode::INVALID_REQUEST, "the request lists this entry more than once");
    items.into_iter().map(|one| (if repeated.contains(&key(&one)) { Err(error()) } else { Ok(()) }, one)).collect()
}

/// Checks the total number of topics and partitions in a request, given the partition count of each topic.
pub(crate) fn check_count(of_topics: impl Iterator<Item = usize>) -> Result<(), CloseReason> {
    let count: usize = of_topics.map(|partitions| partitions + 1).sum();
    if count > ENTRIES_MAX { Err(CloseReason::TooManyPartitions { count, count_max: ENTRIES_MAX }) } else { Ok(()) }
}

/// Returns the deadline for a request with this timeout.
pub(crate) fn deadline(timeout_ms: i32) -> Instant {
    let wanted = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    Instant::now() + wanted.clamp(TIMEOUT_MIN, TIMEOUT_MAX)
}

/// Returns the deadline for a request that has no timeout.
pub(crate) fn default_deadline() -> Instant {
    Instant::now() + TIMEOUT_DEFAULT
}
