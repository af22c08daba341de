//! Fetch: reads records from many partitions, waiting until enough are available.
//!
//! The leader serves a fetch, unless the client names a rack that has a follower in sync (KIP-392). A follower never
//! reports an offset as out of range, because the consumer would reset its position. It sends the client to the leader.
//!
//! The node omits aborted records for `read_committed`, so the list of aborted transactions is always empty.

use std::{cmp::Ordering, sync::Arc, time::Duration};

use futures::{FutureExt, StreamExt, future::Either, stream::FuturesUnordered};
use quorate_cluster_config::{NodeId, PartitionId, TopicId, limits};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode, Records,
    messages::{FetchRequest, FetchRequestPartition, FetchResponse, FetchResponsePartition, FetchResponseTopic},
};
use quorate_metadata::MetadataState;
use quorate_node_broker::partitions::{
    fetch_memory::{HeldRecords, ReadTotals, Readable},
    fetch_scope::{FetchScope, ReadPermit},
    racks::{LocalFollower, RackView},
    read::{Batches, Delay, Gaps, PartitionReader},
};
use quorate_node_cluster::{JoinedNode, budget::ClientBudget};
use quorate_protocol::{ApiError, ErrorCode as ApiCode, Isolation, ServeFrom};
use tokio::{
    task::consume_budget,
    time::{Instant, sleep, sleep_until, timeout_at},
};

use super::leader_hints::{self, MisdirectedPartition};
use crate::{
    session::{Session, close_unauthenticated, fetch_session::FetchSession, names},
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, SeenPartitions, default_deadline},
    },
};

/// The replica id with which `kafka-replica-verification` reads the replicas of each node.
const DEBUGGING_REPLICA: i32 = -2;

/// The polling interval of a fetch when the node has no capacity left to watch its partitions for changes.
const FALLBACK_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The minimum interval between reads of partitions that have some records, but fewer than `min_bytes`. Each attempt
/// reads all of them again.
const REREAD_INTERVAL: Duration = Duration::from_millis(10);

/// The first version whose response can include partition leaders and their addresses.
const LEADER_HINTS_SINCE: i16 = 16;
/// The first version that kafka-python 2.0 does not use.
const MARKERS_SINCE: i16 = 5;
/// The last version of kafka-go's reader.
const KAFKA_GO_VERSION: i16 = 10;

/// One topic of a fetch.
struct TopicFetch {
    name: String,
    uuid: u128,
    id: Result<TopicId, ErrorCode>,
    /// The number of its partitions in the request.
    partitions: usize,
}

/// One partition of a fetch.
struct PartitionFetch {
    index: i32,
    offset: u64,
    /// The leader epoch that the client knows, or -1.
    leader_epoch: i32,
    bytes_max: usize,
    reader: Result<PartitionReader, KafkaError>,
    /// The end of the visible records at the last refresh: the high watermark, or the last stable offset.
    visible_end: u64,
    records: HeldRecords,
    /// Set while its records are throttled, or on their way from the archive. The other partitions do not wait for
    /// that.
    delay: Option<Delay>,
    /// Set if a follower serves the partition.
    follower: Option<LocalFollower>,
    /// The follower to which the leader sends the client instead of serving it.
    preferred: Option<NodeId>,
}

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (mut request, claim) = frame.decode::<FetchRequest>()?;
    request_limits::check_count(request.topics.iter().map(|topic| topic.partitions.len()))?;
    let gaps = if may_deliver_markers(header.version, &request) { Gaps::FilledBehind } else { Gaps::Filled };
    let current = session.fetch_session.lock().take();
    let budget = session.client.fetch_session_budget();
    let mut response = match FetchSession::expand(current, &mut request, header.version, &budget) {
        Ok(mut fetch_session) => {
            let mut response = handle(session, joined, request, gaps).await;
            fetch_session.iter_mut().for_each(|fetch_session| fetch_session.reduce(&mut response));
            *session.fetch_session.lock() = fetch_session;
            response
        }
        Err(error_code) => FetchResponse { error_code, ..FetchResponse::default() },
    };
    drop(claim);
    if session.client.needs_login() {
        // The cluster began to require authentication while the fetch was waiting, and the records may be newer than
        // that.
        drop(response);
        return Err(close_unauthenticated(ApiKey::Fetch).await);
    }
    add_leader_hints(session, header.version, &mut response);
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let records: usize = partitions.filter_map(|partition| partition.records.as_ref()).map(Records::len).sum();
    session.encode(&header, response, records).await
}

/// Returns true if the request may be from a client that delivers transaction markers as records.
///
/// kafka-go's reader fetches one partition, with the same limit for it and for the response. Other clients of these
/// versions read [`Gaps::FilledBehind`] correctly, too, but Sarama would cross a gap one offset at a time.
fn may_deliver_markers(version: i16, request: &FetchRequest) -> bool {
    let mut limits = request.topics.iter().flat_map(|topic| &topic.partitions).map(|of| of.partition_max_bytes);
    let has_one_limit = limits.next() == Some(request.max_bytes) && limits.next().is_none();
    version < MARKERS_SINCE || version <= KAFKA_GO_VERSION && has_one_limit
}

fn add_leader_hints(session: &Session, version: i16, response: &mut FetchResponse) {
    let mut misdirected = Vec::new();
    for topic in &mut response.responses {
        let partitions = topic.partitions.iter_mut();
        let codes = [ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::FENCED_LEADER_EPOCH];
        for partition in partitions.filter(|partition| codes.contains(&partition.error_code)) {
            let index = partition.partition_index;
            let current_leader = &mut partition.current_leader;
            misdirected.push(MisdirectedPartition {
                topic: &topic.topic,
                topic_id: topic.topic_id,
                index,
                is_fenced: partition.error_code == ErrorCode::FENCED_LEADER_EPOCH,
                current_leader,
            });
        }
    }
    response.node_endpoints = leader_hints::fill(session, misdirected, version >= LEADER_HINTS_SINCE);
}

/// Returns the response once `min_bytes` are available or `max_wait_ms` has elapsed.
async fn handle(session: &Session, joined: &Arc<JoinedNode>, request: FetchRequest, gaps: Gaps) -> FetchResponse {
    let names = &session.names;
    let turn = session.next_fetch();
    let max_wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let scope = FetchScope::new(&session.client, joined, usize::try_from(request.max_bytes).unwrap_or(0), max_wait);
    let until = scope.until();
    let bytes_min = usize::try_from(request.min_bytes).unwrap_or(0).min(scope.bytes_max());
    let state = joined.metadata.state();
    let isolation = super::isolation(request.isolation_level);
    let rack = Some(request.rack_id.as_str()).filter(|rack| !rack.is_empty());
    let rack = match [request.replica_id, request.replica_state.replica_id].contains(&DEBUGGING_REPLICA) {
        true => Some(RackView::of_this_node(joined)),
        false => {
            rack.and_then(|rack| RackView::new(joined, rack, |node| session.client.listener.reaches(joined, node)))
        }
    };
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut fetches = Vec::new();
    let mut seen = SeenPartitions::default();
    for topic in request.topics {
        let found = names.find(&state, &topic.topic, topic.topic_id, ApiKey::Fetch).map(|topic| topic.id);
        for requested in &topic.partitions {
            consume_budget().await;
            fetches.push(PartitionFetch::new(
                joined,
                found.and_then(|id| seen.add(id, requested.partition)),
                requested,
                rack.as_ref(),
                isolation,
                gaps,
            ));
        }
        topics.push(TopicFetch {
            name: topic.topic,
            uuid: topic.topic_id,
            id: found,
            partitions: topic.partitions.len(),
        });
    }
    drop::<Arc<MetadataState>>(state);
    drop(rack);
    let confirmed_until = default_deadline();
    loop {
        for partition in &mut fetches {
            consume_budget().await;
            partition.refresh(confirmed_until).await;
        }
        let is_late = Instant::now() >= until;
        let mut ready: Vec<&mut PartitionFetch> =
            fetches.iter_mut().filter(|partition| partition.has_records()).collect();
        // Rotate the starting partition, because one batch may fill the whole response.
        let first = turn % ready.len().max(1);
        ready.rotate_left(first);
        let capacity = ready.iter().fold(0_usize, |sum, partition| sum.saturating_add(partition.bytes_max));
        let found = if ready.is_empty() { ReadTotals::default() } else { scope.read_many(ready, capacity).await };
        let is_urgent = fetches.iter().any(|partition| partition.reader.is_err() || partition.preferred.is_some());
        if found.bytes >= bytes_min || found.is_cut || is_urgent || is_late {
            break;
        }
        // Release the records' memory while waiting. They are read again together with the new ones.
        fetches.iter_mut().for_each(|partition| partition.records = HeldRecords::default());
        wait(found, changed(&session.client.parking_budget(), &fetches), until).await;
    }
    let mut fetches = fetches.into_iter();
    let responses = topics.into_iter().map(|topic| {
        let permit =
            topic.id.and_then(|id| scope.permit(id).map_err(|denial| denial_code(denial, topic.name.is_empty())));
        let partitions = fetches.by_ref().take(topic.partitions);
        let partitions = partitions.map(|partition| partition.into_response(permit, isolation)).collect();
        FetchResponseTopic { topic: topic.name, topic_id: topic.uuid, partitions }
    });
    FetchResponse { responses: responses.collect(), ..FetchResponse::default() }
}

/// Returns the code for a topic whose permission was revoked during the wait.
fn denial_code(denial: ApiError, is_by_uuid: bool) -> ErrorCode {
    match denial.code {
        ApiCode::NotAuthorized => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ApiCode::UnknownTopic if is_by_uuid => ErrorCode::UNKNOWN_TOPIC_ID,
        _ => KafkaError::from(denial).code,
    }
}

/// Waits for a change after a read that returned too few bytes.
async fn wait(found: ReadTotals, changed: impl Future<Output = ()>, until: Instant) {
    if found.bytes > 0 {
        sleep_until(until.min(Instant::now() + REREAD_INTERVAL)).await;
    }
    drop(timeout_at(until, changed).await);
}

/// Returns once any of the partitions has changed.
async fn changed(budget: &ClientBudget, fetches: &[PartitionFetch]) {
    let Some(_claim) = budget.try_claim(fetches.len()) else { return sleep(FALLBACK_POLL_INTERVAL).await };
    let change = |partition: &PartitionFetch| match partition.delay.clone() {
        Some(delay) => Some(Either::Left(delay.map(drop))),
        None => Some(Either::Right(partition.reader.as_ref().ok()?.changed(partition.visible_end))),
    };
    let mut changes: FuturesUnordered<_> = fetches.iter().filter_map(change).collect();
    if changes.next().await.is_none() {
        // The request has no partitions. It still waits for `max_wait_ms`.
        std::future::pending().await
    }
}

impl PartitionFetch {
    fn new(
        joined: &Arc<JoinedNode>,
        topic: Result<TopicId, ErrorCode>,
        requested: &FetchRequestPartition,
        rack: Option<&RackView>,
        isolation: Isolation,
        gaps: Gaps,
    ) -> Self {
        let offset = u64::try_from(requested.fetch_offset).map_err(|_| ErrorCode::OFFSET_OUT_OF_RANGE);
        let id = topic.and_then(|topic| Ok(PartitionId { topic, index: names::partition(requested.partition)? }));
        let follower = rack.and_then(|rack| rack.local_follower(id.ok()?));
        let reader = || {
            let offset = offset?;
            let id = id?;
            let Some(follower) = follower else {
                return Ok(PartitionReader::open(joined, id, offset, ServeFrom::Leader)?);
            };
            check_follower(follower, requested.current_leader_epoch)?;
            Ok(PartitionReader::open(joined, id, offset, ServeFrom::AnyReplica)?)
        };
        Self {
            index: requested.partition,
            offset: offset.unwrap_or(0),
            leader_epoch: requested.current_leader_epoch,
            bytes_max: usize::try_from(requested.partition_max_bytes).unwrap_or(0).clamp(1, limits::FETCH_BYTES_MAX),
            reader: reader().map(|reader: PartitionReader| reader.with_isolation(isolation).with_gaps(gaps)),
            visible_end: 0,
            delay: None,
            records: HeldRecords::default(),
            follower,
            preferred: rack.and_then(|rack| rack.preferred_follower(id.ok()?, offset.ok()?)),
        }
    }

    fn has_records(&self) -> bool {
        self.reader.is_ok() && self.preferred.is_none() && self.delay.is_none() && self.offset < self.visible_end
    }

    /// Refreshes the visible end after confirming that this node may serve the partition.
    async fn refresh(&mut self, confirmed_until: Instant) {
        let Ok(reader) = &self.reader else { return };
        let refreshed = async {
            reader.check()?;
            if self.follower.is_some() {
                // The client may have read further on the leader. The fetch then waits for this replica.
                return Ok(reader.visible_end());
            }
            // If librdkafka gets records of a new epoch while it validates its position, it may seek back and read them
            // twice. No leader has epoch 0, so a client that sends it does not track epochs.
            if u64::try_from(self.leader_epoch).is_ok_and(|known| (1..reader.term()).contains(&known)) {
                return Err(ErrorCode::FENCED_LEADER_EPOCH.into());
            }
            // An offset between the last stable offset and the high watermark is valid.
            let is_in_range = self.offset <= reader.confirmed_end(confirmed_until).await?;
            if is_in_range { Ok(reader.visible_end()) } else { Err(KafkaError::from(ErrorCode::OFFSET_OUT_OF_RANGE)) }
        };
        let refreshed = refreshed.await.and_then(|visible_end| {
            self.delay =
                self.delay.take().or_else(|| reader.delay(confirmed_until)).filter(|_| self.preferred.is_none());
            if let Some(ended) = self.delay.clone().and_then(FutureExt::now_or_never) {
                self.delay = None;
                reader.check().and(ended)?;
            }
            Ok(visible_end)
        });
        match refreshed {
            Ok(visible_end) => self.visible_end = visible_end,
            Err(error) => self.reader = Err(error),
        }
    }

    fn into_response(self, permit: Result<ReadPermit<'_>, ErrorCode>, isolation: Isolation) -> FetchResponsePartition {
        let Self { index, offset, reader, records, follower, preferred, .. } = self;
        let broker = |node: Option<NodeId>| node.and_then(names::broker).unwrap_or(-1);
        let finished = reader.and_then(|reader| {
            let permit = permit?;
            reader.finish(records.size() == 0)?;
            let is_early = follower.is_some() && offset > reader.high_watermark();
            if is_early { Err(ErrorCode::OFFSET_NOT_AVAILABLE.into()) } else { Ok((reader, permit)) }
        });
        match finished {
            Ok((reader, permit)) => {
                // Read first, so that it cannot exceed the high watermark.
                let last_stable_offset = reader.stable_end().cast_signed();
                FetchResponsePartition {
                    partition_index: index,
                    high_watermark: reader.high_watermark().cast_signed(),
                    last_stable_offset,
                    aborted_transactions: (isolation == Isolation::Committed).then(Vec::new),
                    log_start_offset: reader.log_start_offset().cast_signed(),
                    preferred_read_replica: broker(preferred),
                    records: Some(permit.deliver(records).into()),
                    ..FetchResponsePartition::default()
                }
            }
            Err(error) => FetchResponsePartition {
                partition_index: index,
                error_code: if follower.is_some() { follower_code(error.code) } else { code(error.code) },
                high_watermark: -1,
                // Some clients return to the leader only if it is named. A follower that is about to commit the offset
                // lets them retry.
                preferred_read_replica: broker(follower.and_then(|follower| {
                    let is_imminent =
                        error.code == ErrorCode::OFFSET_NOT_AVAILABLE && offset <= follower.log_end_offset;
                    follower.leader.filter(|_| !is_imminent)
                })),
                records: Some(Vec::new().into()),
                ..FetchResponsePartition::default()
            },
        }
    }
}

impl Readable for PartitionFetch {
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

    fn keep(&mut self, records: HeldRecords) {
        self.records = records;
    }
}

/// Checks that a follower may serve a client that knows this leader epoch, or -1 for none.
fn check_follower(follower: LocalFollower, leader_epoch: i32) -> Result<(), ErrorCode> {
    match u64::try_from(leader_epoch).map_or(Ordering::Equal, |epoch| epoch.cmp(&follower.term)) {
        _ if !follower.is_in_sync => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        Ordering::Less => Err(ErrorCode::FENCED_LEADER_EPOCH),
        Ordering::Greater => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
        Ordering::Equal => Ok(()),
    }
}

/// Like [`code`], for a follower. The leader decides about any offset that the follower cannot read.
fn follower_code(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::OFFSET_NOT_AVAILABLE | ErrorCode::FENCED_LEADER_EPOCH | ErrorCode::UNKNOWN_LEADER_EPOCH => code,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

/// Maps an error code to one that consumers expect in a Fetch response. The Java consumer treats any other code as
/// fatal. After most of these it looks up the leader again, and it reports an authorization failure to the application.
fn code(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::OFFSET_OUT_OF_RANGE
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::UNKNOWN_TOPIC_ID
        | ErrorCode::INVALID_REQUEST
        | ErrorCode::FENCED_LEADER_EPOCH
        | ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::KAFKA_STORAGE_ERROR => code,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_fetch_below_min_bytes_does_not_reread_on_every_commit() {
        let started = Instant::now();
        let until = Instant::now() + Duration::from_secs(10);
        let some = ReadTotals { bytes: 1, is_cut: false };
        for _ in 0..3 {
            wait(some, std::future::ready(()), until).await;
        }
        assert!((started + 3 * REREAD_INTERVAL..until).contains(&Instant::now()));
        let late = wait(some, std::future::pending(), started);
        assert!(late.now_or_never().is_some(), "no delay past the deadline");
        let empty = wait(ReadTotals::default(), std::future::ready(()), until);
        assert!(empty.now_or_never().is_some(), "no delay before the first record");
    }
}
