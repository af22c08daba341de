//! Fetch sessions (KIP-227): requests and responses list only the partitions that have changed.
//!
//! A session belongs to its connection, and only abbreviates messages: each fetch checks all partitions and permissions
//! again. A client that reconnects starts a new session, as it does after an eviction in Kafka.

use std::collections::BTreeMap;

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{FetchRequest, FetchRequestPartition, FetchRequestTopic, FetchResponse, FetchResponsePartition},
};
use quorate_node_cluster::budget::{Claim, ClientBudget};

use crate::wire::request_limits::check_count;

/// The memory of a topic in addition to its name. Even one partition takes a whole node of a B-tree.
const TOPIC_BYTES: usize = 1024;
/// The memory of a partition, in nodes that are half full.
const PARTITION_BYTES: usize = 2 * size_of::<Cached>();

#[derive(Default)]
pub(crate) struct FetchSession {
    id: i32,
    next_epoch: i32,
    /// The version of its requests, which decides whether topics have names or ids.
    version: i16,
    topics: BTreeMap<(String, u128), BTreeMap<i32, Cached>>,
    memory: Option<Claim>,
}

#[derive(Default)]
struct Cached {
    requested: FetchRequestPartition,
    /// The offsets in the last response.
    reported: Option<[i64; 3]>,
}

impl FetchSession {
    /// Starts, continues or closes a session, and adds the unchanged partitions to the request. An error ends the
    /// session, and the client then sends a full request.
    pub(crate) fn expand(
        current: Option<Self>,
        request: &mut FetchRequest,
        version: i16,
        budget: &ClientBudget,
    ) -> Result<Option<Self>, ErrorCode> {
        let epoch = request.session_epoch;
        let current =
            current.filter(|current| epoch > 0 && (current.id, current.version) == (request.session_id, version));
        let mut session = match current {
            Some(current) if current.next_epoch == epoch => current,
            Some(_) => return Err(ErrorCode::INVALID_FETCH_SESSION_EPOCH),
            None if epoch == 0 => Self { id: rand::random_range(1..=i32::MAX), version, ..Self::default() },
            None if epoch != -1 => return Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND),
            None => {
                // A consumer that is closing its session waits for this response. Without one, kafka-go sends the
                // id -1.
                if request.session_id > 0 {
                    request.max_wait_ms = 0;
                }
                return Ok(None);
            }
        };
        session.apply(request);
        if !session.claim_memory(budget) {
            return if epoch == 0 { Ok(None) } else { Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND) };
        }
        request.topics = Vec::from_iter(session.topics.iter().map(|((topic, topic_id), cached)| FetchRequestTopic {
            topic: topic.clone(),
            topic_id: *topic_id,
            partitions: cached.values().map(|cached| cached.requested.clone()).collect(),
        }));
        Ok(Some(session))
    }

    fn apply(&mut self, request: &FetchRequest) {
        self.next_epoch = request.session_epoch.checked_add(1).unwrap_or(1);
        for topic in &request.topics {
            let cached = self.topics.entry((topic.topic.clone(), topic.topic_id)).or_default();
            for requested in &topic.partitions {
                cached.entry(requested.partition).or_default().requested = requested.clone();
            }
        }
        for topic in &request.forgotten_topics_data {
            if let Some(cached) = self.topics.get_mut(&(topic.topic.clone(), topic.topic_id)) {
                topic.partitions.iter().for_each(|index| _ = cached.remove(index));
            }
        }
        self.topics.retain(|_, cached| !cached.is_empty());
    }

    /// Returns false if the session exceeds the client's share of the memory, or the size of a full request.
    fn claim_memory(&mut self, budget: &ClientBudget) -> bool {
        let sizes =
            self.topics.iter().map(|((name, _), cached)| TOPIC_BYTES + name.len() + cached.len() * PARTITION_BYTES);
        drop(self.memory.take());
        self.memory = budget.try_claim(sizes.sum());
        self.memory.is_some() && check_count(self.topics.values().map(BTreeMap::len)).is_ok()
    }

    /// Removes the unchanged partitions from the response to the expanded request.
    pub(crate) fn reduce(&mut self, response: &mut FetchResponse) {
        response.session_id = self.id;
        for (topic, cached) in response.responses.iter_mut().zip(self.topics.values_mut()) {
            topic
                .partitions
                .retain(|partition| cached.get_mut(&partition.partition_index).is_none_or(|of| of.update(partition)));
        }
        response.responses.retain(|topic| !topic.partitions.is_empty());
    }
}

impl Cached {
    /// Returns true if the client needs this response.
    fn update(&mut self, response: &FetchResponsePartition) -> bool {
        let offsets = [response.high_watermark, response.last_stable_offset, response.log_start_offset];
        self.reported.replace(offsets) != Some(offsets)
            || response.error_code != ErrorCode::NONE
            || response.preferred_read_replica >= 0
            || response.records.as_ref().is_some_and(|records| !records.is_empty())
    }
}
