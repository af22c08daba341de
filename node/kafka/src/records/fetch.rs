//! Fetch: waits for records of many partitions at once.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use quorate_cluster_config::{PartitionId, TopicId, limits};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode, Records,
    messages::{FetchRequest, FetchRequestPartition, FetchResponse, FetchResponsePartition, FetchResponseTopic},
};
use quorate_metadata::MetadataState;
use quorate_node_broker::partitions::{
    read::{Batches, PartitionReader},
    read_many::{Found, Readable, fill},
};
use quorate_node_cluster::{Member, budget::ClientBudget};
use quorate_protocol::ServeFrom;
use tokio::{
    task::consume_budget,
    time::{Instant, sleep, sleep_until, timeout_at},
};

use super::leader_hints::{self, Misplaced};
use crate::{
    session::{Session, names, shut_out},
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, Named, default_deadline},
    },
};

/// How long a fetch waits for which the node has no room to wait properly.
const CROWDED_WAIT: Duration = Duration::from_millis(100);

/// The least time between two looks at partitions that have some records, but fewer than the client waits for. Each look reads them
/// anew.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// From this version on, an answer has room for the leaders of partitions with their addresses.
const LEADERS_SINCE: i16 = 16;

/// One partition of a fetch.
struct Part {
    index: i32,
    offset: u64,
    bytes_max: usize,
    reader: Result<PartitionReader, KafkaError>,
    /// What was committed when it was looked at.
    high_watermark: u64,
    records: Vec<Bytes>,
}

/// Fetches, and encodes the answer.
pub(crate) async fn reply(session: &Session, member: &Arc<Member>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (mut request, claim) = frame.decode::<FetchRequest>()?;
    request_limits::check_count(request.topics.iter().map(|topic| topic.partitions.len()))?;
    let max_bytes = session.client.account.fetch_bytes_max(usize::try_from(request.max_bytes).unwrap_or(0));
    request.max_bytes = i32::try_from(max_bytes).unwrap_or(i32::MAX);
    let mut response = answer(session, member, request).await;
    drop(claim);
    if session.client.needs_login() {
        // The cluster was closed while the fetch has waited, and the records may have come since.
        drop(response);
        return Err(shut_out(ApiKey::Fetch).await);
    }
    if header.version >= LEADERS_SINCE {
        name_leaders(session, &mut response);
    }
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let records: usize = partitions.filter_map(|partition| partition.records.as_ref()).map(Records::len).sum();
    session.client.count_fetched(records);
    session.encode(&header, response, records).await
}

fn name_leaders(session: &Session, response: &mut FetchResponse) {
    let mut misplaced = Vec::new();
    for topic in &mut response.responses {
        let partitions = topic.partitions.iter_mut();
        for partition in partitions.filter(|partition| partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER) {
            let (index, current_leader) = (partition.partition_index, &mut partition.current_leader);
            misplaced.push(Misplaced { topic: &topic.topic, topic_id: topic.topic_id, index, current_leader });
        }
    }
    response.node_endpoints = leader_hints::name(session, misplaced);
}

/// Answers once there are enough records, or the time is up.
///
/// Offers of a session are declined with the id 0, so each request names all of its partitions.
async fn answer(session: &Session, member: &Arc<Member>, request: FetchRequest) -> FetchResponse {
    let (budget, names, turn) = (&session.client.fetch_budget(), &session.names, session.next_fetch());
    if request.session_id != 0 {
        return FetchResponse { error_code: ErrorCode::FETCH_SESSION_ID_NOT_FOUND, ..FetchResponse::default() };
    }
    let max_wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let until = Instant::now() + max_wait.min(limits::FETCH_WAIT_MAX);
    let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0).clamp(1, limits::FETCH_BYTES_MAX);
    let bytes_min = usize::try_from(request.min_bytes).unwrap_or(0).min(bytes_max);
    let state = member.metadata.state();
    let (mut topics, mut parts, mut named) = (Vec::with_capacity(request.topics.len()), Vec::new(), Named::default());
    for topic in request.topics {
        let found = names.find(&state, &topic.topic, topic.topic_id, ApiKey::Fetch).map(|topic| topic.id);
        for asked in &topic.partitions {
            consume_budget().await;
            parts.push(Part::new(member, found.and_then(|id| named.add(id, asked.partition)), asked));
        }
        topics.push((topic.topic, topic.topic_id, topic.partitions.len()));
    }
    drop::<Arc<MetadataState>>(state);
    let confirmed_until = default_deadline();
    loop {
        for part in &mut parts {
            consume_budget().await;
            part.look(confirmed_until).await;
        }
        let is_late = Instant::now() >= until;
        let mut ready: Vec<&mut Part> = parts.iter_mut().filter(|part| part.has_records()).collect();
        // A batch may need all of the room.
        let first = turn % ready.len().max(1);
        ready.rotate_left(first);
        let room = ready.iter().fold(0_usize, |sum, part| sum.saturating_add(part.bytes_max)).min(bytes_max);
        let found = if ready.is_empty() { Found::default() } else { fill(budget, ready, room, until).await };
        let is_refused = parts.iter().any(|part| part.reader.is_err());
        if found.bytes >= bytes_min || found.is_cut || is_refused || is_late {
            break;
        }
        // What was read counts in the node's memory, and is read again together with what comes.
        parts.iter_mut().for_each(|part| part.records.clear());
        wait(found, changed(&session.client.parking_budget(), &parts), until).await;
    }
    let mut parts = parts.into_iter().map(Part::answer);
    let responses = topics.into_iter().map(|(topic, topic_id, count)| FetchResponseTopic {
        topic,
        topic_id,
        partitions: parts.by_ref().take(count).collect(),
    });
    FetchResponse { responses: responses.collect(), ..FetchResponse::default() }
}

/// Waits for a change after a look that has found too little.
async fn wait(found: Found, changed: impl Future<Output = ()>, until: Instant) {
    if found.bytes > 0 {
        sleep_until(until.min(Instant::now() + LOOK_INTERVAL)).await;
    }
    drop(timeout_at(until, changed).await);
}

/// Returns once any of the partitions has changed.
async fn changed(places: &ClientBudget, parts: &[Part]) {
    let Some(_places) = places.try_claim(parts.len()) else { return sleep(CROWDED_WAIT).await };
    let changes = parts.iter().filter_map(|part| Some(part.reader.as_ref().ok()?.changed(part.high_watermark)));
    let mut changes: FuturesUnordered<_> = changes.collect();
    if changes.next().await.is_none() {
        // Nothing was asked for: the client waits all the same.
        std::future::pending().await
    }
}

impl Part {
    fn new(member: &Member, topic: Result<TopicId, ErrorCode>, asked: &FetchRequestPartition) -> Self {
        let reader = || {
            let offset = u64::try_from(asked.fetch_offset).map_err(|_| ErrorCode::OFFSET_OUT_OF_RANGE)?;
            let id = PartitionId { topic: topic?, index: names::partition(asked.partition)? };
            Ok(PartitionReader::open(member, id, offset, ServeFrom::Leader)?)
        };
        Self {
            index: asked.partition,
            offset: u64::try_from(asked.fetch_offset).unwrap_or(0),
            bytes_max: usize::try_from(asked.partition_max_bytes).unwrap_or(0).clamp(1, limits::FETCH_BYTES_MAX),
            reader: reader(),
            high_watermark: 0,
            records: Vec::new(),
        }
    }

    fn has_records(&self) -> bool {
        self.reader.is_ok() && self.offset < self.high_watermark
    }

    /// Finds out whether there are records, and whether this node may say so.
    async fn look(&mut self, confirmed_until: Instant) {
        let Ok(reader) = &self.reader else { return };
        let looked = async {
            reader.check()?;
            let end = reader.confirmed_end(confirmed_until).await?;
            if self.offset <= end { Ok(end) } else { Err(KafkaError::from(ErrorCode::OFFSET_OUT_OF_RANGE)) }
        };
        match looked.await {
            Ok(high_watermark) => self.high_watermark = high_watermark,
            Err(refusal) => self.reader = Err(refusal),
        }
    }

    fn answer(self) -> FetchResponsePartition {
        let Self { index, reader, records, .. } = self;
        match reader.and_then(|reader| Ok(reader.finish(records.is_empty()).map(|()| reader)?)) {
            Ok(reader) => {
                let high_watermark = reader.visible_end().cast_signed();
                FetchResponsePartition {
                    partition_index: index,
                    high_watermark,
                    last_stable_offset: high_watermark,
                    log_start_offset: reader.log_start_offset().cast_signed(),
                    records: Some(records.into()),
                    ..FetchResponsePartition::default()
                }
            }
            Err(refusal) => FetchResponsePartition {
                partition_index: index,
                error_code: code(refusal.code),
                high_watermark: -1,
                records: Some(Vec::new().into()),
                ..FetchResponsePartition::default()
            },
        }
    }
}

impl Readable for Part {
    async fn read(&mut self, bytes_max: usize) -> Option<Batches> {
        let reader = self.reader.as_ref().ok()?;
        match reader.read(bytes_max.min(self.bytes_max)).await {
            Ok(batches) => Some(batches),
            Err(error) => {
                self.reader = Err(error.into());
                None
            }
        }
    }

    fn keep(&mut self, batches: Vec<Bytes>) {
        self.records = batches;
    }
}

/// The codes that consumers expect here. After any other one, Java's gives up. It looks for the leader again after most of these, and
/// tells the program that it may not read.
fn code(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::OFFSET_OUT_OF_RANGE
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::UNKNOWN_TOPIC_ID
        | ErrorCode::INVALID_REQUEST
        | ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::KAFKA_STORAGE_ERROR => code,
        ErrorCode::INVALID_TOPIC_EXCEPTION => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn records_that_are_too_few_are_not_read_anew_with_each_commit() {
        let (began, until) = (Instant::now(), Instant::now() + Duration::from_secs(20));
        let some = Found { bytes: 1, is_cut: false };
        for _ in 0..3 {
            wait(some, std::future::ready(()), until).await;
        }
        assert!((3 * LOOK_INTERVAL..Duration::from_secs(10)).contains(&began.elapsed()));
        let late = Instant::now();
        wait(some, std::future::pending(), late).await;
        wait(Found::default(), std::future::ready(()), until).await;
        assert!(late.elapsed() < LOOK_INTERVAL, "nobody waits longer than the client wants, or for the first record");
    }
}
