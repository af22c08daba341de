//! What a request names: not too many partitions, and nothing twice. An answer may be much larger than a question.

use std::{collections::HashSet, hash::Hash, time::Duration};

use quorate_cluster_config::TopicId;
use quorate_kafka_protocol::ErrorCode;
use quorate_metadata::TopicRow;
use tokio::time::Instant;

use super::close_reason::CloseReason;

/// The most partitions and topics that a request may name.
const NAMED_MAX: usize = 20_000;
/// The bounds of how long a client may make the node work on a request.
const WORK_MIN: Duration = Duration::from_secs(1);
const WORK_MAX: Duration = Duration::from_secs(60);
/// For requests that do not say how long their client waits.
const WORK_DEFAULT: Duration = Duration::from_secs(10);

/// The partitions that a request has named so far.
#[derive(Debug, Default)]
pub(crate) struct Named(HashSet<(TopicId, i32)>);

impl Named {
    /// The topic for each of its partitions that the request names; see [`add`](Self::add).
    pub(crate) fn find(
        &mut self,
        topic: Result<&TopicRow, ErrorCode>,
        partitions: impl Iterator<Item = i32>,
    ) -> Vec<Result<TopicId, ErrorCode>> {
        let found = topic.map(|topic| topic.id);
        partitions.map(|index| found.and_then(|id| self.add(id, index))).collect()
    }

    /// Refuses a partition that the request has named before, as Kafka does. Returns the topic.
    pub(crate) fn add(&mut self, topic: TopicId, index: i32) -> Result<TopicId, ErrorCode> {
        if self.0.insert((topic, index)) { Ok(topic) } else { Err(ErrorCode::INVALID_REQUEST) }
    }
}

/// Each of these once, by what tells them apart.
pub(crate) fn distinct<T, K: Eq + Hash>(mut asked: Vec<T>, key: impl Fn(&T) -> K) -> Vec<T> {
    let mut seen = HashSet::new();
    asked.retain(|one| seen.insert(key(one)));
    asked
}

/// Checks a request by the number of partitions that it names of each topic.
pub(crate) fn check_count(of_topics: impl Iterator<Item = usize>) -> Result<(), CloseReason> {
    let named: usize = of_topics.map(|partitions| partitions + 1).sum();
    if named > NAMED_MAX { Err(CloseReason::TooManyPartitions { named, named_max: NAMED_MAX }) } else { Ok(()) }
}

/// When the work for a client that waits for so long must be done.
pub(crate) fn deadline(timeout_ms: i32) -> Instant {
    let wanted = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    Instant::now() + wanted.clamp(WORK_MIN, WORK_MAX)
}

/// Returns the deadline for a request that has no timeout.
pub(crate) fn default_deadline() -> Instant {
    Instant::now() + WORK_DEFAULT
}
