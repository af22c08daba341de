//! Produce: appends one batch per partition, to any number of partitions. Each partition succeeds or fails
//! independently.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{
    FutureExt,
    future::{BoxFuture, join_all},
};
use quorate_cluster_config::{
    PartitionId,
    limits::{BATCH_BYTES_MAX, CLIENT_FRAME_BYTES_MAX},
};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        ProduceRequest, ProduceResponse, ProduceResponsePartition, ProduceResponseRecord, ProduceResponseTopic,
    },
};
use quorate_metadata::MetadataState;
use quorate_node_broker::{
    admin,
    partitions::{
        append::{self, Admitted, AppendRejection, Author, Checked},
        append_order::{AppendQueue, QueuedAppend},
    },
    transactions::Writer,
};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::ProduceRequest as Append;
use quorate_record::{BatchHeader, is_transactional};
use tokio::{task::consume_budget, time::Instant};

use super::{
    leader_hints::{self, MisdirectedPartition},
    producer_order::{InFlightGuard, RejectedBatches, SequencedBatch},
};
use crate::{
    session::{Session, names},
    wire::{
        EncodedResponse,
        close_reason::CloseReason,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, SeenPartitions},
    },
};

/// The minimum timeout. Clients that do not expect to wait for replication may send a timeout of 0.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// The client expects no response.
const ACKS_NONE: i16 = 0;
/// The valid values of `acks`. Both 1 and -1 (all) are acknowledged once a majority has the batch on stable storage.
const ACKS: [i16; 3] = [ACKS_NONE, 1, -1];

/// The first version whose response can include partition leaders.
const LEADER_HINTS_SINCE: i16 = 10;

/// The first version that needs no AddPartitionsToTxn.
const ADDS_SINCE: i16 = 12;

/// The maximum number of invalid records that a response lists. Each partition gets an equal share, but at least one.
const RECORD_ERRORS_MAX: usize = 10_000;

type Admission = Result<(Admitted, Option<InFlightGuard>), Rejection>;

/// The error for a batch, with the positions of its records that lack a required key.
struct Rejection {
    error: KafkaError,
    keyless: Vec<i32>,
}

impl From<KafkaError> for Rejection {
    fn from(error: KafkaError) -> Self {
        Self { error, keyless: Vec::new() }
    }
}

impl From<AppendRejection> for Rejection {
    fn from(rejection: AppendRejection) -> Self {
        let keyless = if let AppendRejection::NoKey(positions) = &rejection { positions.clone() } else { Vec::new() };
        Self { error: rejection.into(), keyless }
    }
}

/// The ordering state shared by the Produce requests of one connection.
#[derive(Default)]
pub(crate) struct ProduceOrder {
    queue: AppendQueue<BoxFuture<'static, Admission>>,
    rejected: RejectedBatches,
}

/// A batch that is queued for its partition or already appended.
struct StartedAppend {
    queued: QueuedAppend<Admission>,
    sequenced: Option<SequencedBatch>,
    log_start_offset: u64,
}

/// Queues the batches of a request behind earlier ones. The returned future waits for them to commit and produces the
/// response.
pub(crate) async fn begin(
    session: &Arc<Session>,
    order: &mut ProduceOrder,
    frame: Frame,
) -> Result<impl Future<Output = EncodedResponse> + Send + use<>, CloseReason> {
    order.rejected.check_capacity()?;
    let joined = session.allowed()?;
    let session = session.clone();
    let header = frame.header.clone();
    let size = frame.size();
    let is_oversized = frame.is_oversized();
    let (request, claim) = frame.decode::<ProduceRequest>()?;
    request_limits::check_count(request.topic_data.iter().map(|topic| topic.partition_data.len()))?;
    let is_early = |state: &MetadataState| state.kafka_batches().is_err_and(|not_yet| not_yet.older.is_empty());
    admin::wait_for_level(joined, is_early).await;
    // Wait for memory, and read no further requests meanwhile. Rejecting this request would let later batches overtake
    // it, and non-idempotent producers have many in flight.
    let is_led = || leads_any(&session, joined, &request);
    let budget = session.client.append_budget();
    let mut claimed = if is_oversized { None } else { append::claim(&budget, size, is_led).await? };
    let acks = request.acks;
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0)).max(TIMEOUT_MIN);
    let deadline = Instant::now() + timeout;
    let state = joined.metadata.state();
    let request_error = check_acks(acks).err().or_else(|| is_oversized.then(|| too_large(size)));
    // As in Kafka, only a transactional batch needs the id. Some clients send an empty one with all others.
    let mut writer = None;
    let find_writer = || writer_of(&session, &state, header.version, request.transactional_id.as_deref());
    let author = state.kafka_batches().map(Author::Kafka);
    // All clients retry after this code.
    let author = author.map_err(|error| KafkaError::new(ErrorCode::NOT_ENOUGH_REPLICAS, error.to_string()));
    let mut topics = Vec::with_capacity(request.topic_data.len());
    let mut seen = SeenPartitions::default();
    for topic in request.topic_data {
        let found = session
            .names
            .find(&state, &topic.name, topic.topic_id, ApiKey::Produce)
            .map(|topic| topic.id)
            .map_err(KafkaError::from);
        let found = request_error.clone().map_or(found, Err);
        let mut partitions = Vec::with_capacity(topic.partition_data.len());
        for partition in topic.partition_data {
            consume_budget().await;
            let index = partition.index;
            let batch = partition.records.map(|records| detach(records.into_bytes(), size)).unwrap_or_default();
            let sequenced = BatchHeader::parse(&batch).ok();
            let is_transactional = sequenced.is_some() && is_transactional(&batch);
            let writer = is_transactional.then(|| writer.get_or_insert_with(find_writer).clone());
            let sequenced =
                sequenced.and_then(|header| order.rejected.track(&topic.name, topic.topic_id, index, &header));
            let check = || {
                let writer = writer.transpose()?;
                let topic = seen.add(*found.as_ref()?, index)?;
                let author = *author.as_ref()?;
                let partition = names::partition(index)?;
                let append = Append { topic, partition, batch, expected_end_offset: None, timeout };
                Ok::<_, KafkaError>(append::check(joined, &session.client, append, author, writer, claimed.as_mut())?)
            };
            let started = match check() {
                Ok(mut checked) => {
                    if acks != ACKS_NONE {
                        checked.give_up_at(deadline);
                    }
                    // Back-pressure: further requests stay in the network buffers meanwhile.
                    checked.wait_for_turn().await;
                    let log_start_offset = checked.log_start_offset();
                    let queued = order.queue.take(checked.partition, append(checked, sequenced.clone()).boxed()).await;
                    // It must not hold its part of the window idle while the next batch waits for its turn.
                    Ok(StartedAppend { queued: queued.detached(), sequenced, log_start_offset })
                }
                Err(error) => Err(record_rejection(error, sequenced.as_ref(), None)),
            };
            partitions.push((index, started));
        }
        topics.push((topic.name, topic.topic_id, partitions));
    }
    // From here on, the batches count against the node's append budget.
    drop(claim);
    let partition_count: usize = topics.iter().map(|(.., partitions)| partitions.len()).sum();
    let listed_max = RECORD_ERRORS_MAX.div_ceil(partition_count.max(1));
    Ok(async move {
        let responses = join_all(topics.into_iter().map(|(name, topic_id, partitions)| async move {
            let partitions = partitions.into_iter().map(|(index, started)| finish(index, started, listed_max));
            ProduceResponseTopic { name, topic_id, partition_responses: join_all(partitions).await }
        }));
        let mut response = ProduceResponse { responses: responses.await, ..ProduceResponse::default() };
        add_leader_hints(&session, header.version, &mut response);
        if acks == ACKS_NONE { finish_without_response(&response) } else { session.encode(&header, response, 0).await }
    })
}

/// Returns true if this node leads any partition of the request.
fn leads_any(session: &Session, joined: &JoinedNode, request: &ProduceRequest) -> bool {
    let state = joined.metadata.state();
    request.topic_data.iter().any(|topic| {
        let Ok(found) = session.names.find(&state, &topic.name, topic.topic_id, ApiKey::Produce) else { return false };
        let mut indexes = topic.partition_data.iter().filter_map(|partition| names::partition(partition.index).ok());
        indexes.any(|index| append::leads(joined, PartitionId { topic: found.id, index }))
    })
}

fn check_acks(acks: i16) -> Result<(), KafkaError> {
    if ACKS.contains(&acks) {
        return Ok(());
    }
    Err(KafkaError::new(ErrorCode::INVALID_REQUIRED_ACKS, format!("acks is {acks}, but must be 0, 1 or all")))
}

/// Returns the writer of the transactional batches of a request.
fn writer_of(session: &Session, state: &MetadataState, version: i16, name: Option<&str>) -> Result<Writer, KafkaError> {
    let message = "the batch is transactional, but the request has no transactional id";
    let name = name.ok_or_else(|| KafkaError::new(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message))?;
    let id = session.names.transactional_id(state, name, ApiKey::Produce).map_err(|error| match error.code {
        ErrorCode::COORDINATOR_NOT_AVAILABLE => KafkaError { code: ErrorCode::NOT_ENOUGH_REPLICAS, ..error },
        _ => error,
    })?;
    Ok(Writer { id, adds: version >= ADDS_SINCE })
}

fn too_large(size: usize) -> KafkaError {
    let message = format!(
        "the request has {size} bytes, but the maximum is {CLIENT_FRAME_BYTES_MAX} for a request and \
         {BATCH_BYTES_MAX} for a batch: send smaller records, or lower the producer's maximum request size"
    );
    KafkaError::new(ErrorCode::MESSAGE_TOO_LARGE, message)
}

/// Copies a batch out of its request buffer. Recent batches stay in memory, and each would otherwise keep its whole
/// request alive. A batch that makes up at least half of the request is not copied.
fn detach(batch: Bytes, request_size: usize) -> Bytes {
    if batch.len() >= request_size / 2 { batch } else { Bytes::copy_from_slice(&batch) }
}

/// Appends a batch when it reaches the head of the queue. A rejection is recorded before the next batch is processed,
/// unless it comes from the Raft core. In that case the following batches are rejected too: either they are bound to
/// the same term, or the partition detects the sequence gap.
async fn append(checked: Checked, sequenced: Option<SequencedBatch>) -> Admission {
    let mut in_flight = None;
    let admitted = async {
        if let Some(sequenced) = &sequenced {
            let in_flight = in_flight.insert(sequenced.bind(|| checked.current_term()));
            sequenced.check(|| checked.next_sequence())?;
            in_flight.check_first(|| checked.may_overtake())?;
        }
        Ok::<_, Rejection>(checked.within(in_flight.as_ref().map(InFlightGuard::term)).append().await?)
    };
    let admitted = admitted.await.map_err(|Rejection { error, keyless }| Rejection {
        error: record_rejection(error, sequenced.as_ref(), in_flight.as_ref()),
        keyless,
    })?;
    Ok((admitted, in_flight))
}

fn record_rejection(
    mut error: KafkaError,
    sequenced: Option<&SequencedBatch>,
    in_flight: Option<&InFlightGuard>,
) -> KafkaError {
    if let Some(in_flight) = in_flight {
        error = in_flight.for_client(error);
    }
    if let Some(sequenced) = sequenced {
        sequenced.record_rejection(&error);
    }
    error
}

/// Waits for the outcome of a batch. The response lists at most `listed_max` invalid records.
async fn finish(index: i32, started: Result<StartedAppend, KafkaError>, listed_max: usize) -> ProduceResponsePartition {
    let log_start_offset = started.as_ref().map_or(-1, |started| started.log_start_offset.cast_signed());
    let appended = async {
        let StartedAppend { queued, sequenced, .. } = started?;
        let (admitted, in_flight) = queued.taken().await?;
        // The outcome may be unknown. The client then retries, and the batch is deduplicated if it was written.
        let outcome = admitted
            .finish_with_time()
            .await
            .map_err(|error| record_rejection(error.into(), sequenced.as_ref(), in_flight.as_ref()));
        drop(in_flight);
        outcome.map_err(Rejection::from)
    };
    match appended.await {
        Ok((appended, time_ms)) => ProduceResponsePartition {
            index,
            base_offset: appended.base_offset.cast_signed(),
            log_append_time_ms: time_ms.unwrap_or(-1),
            log_start_offset,
            ..ProduceResponsePartition::default()
        },
        Err(Rejection { error: KafkaError { code, message }, keyless }) => ProduceResponsePartition {
            index,
            error_code: code,
            error_message: message,
            base_offset: -1,
            record_errors: keyless.into_iter().take(listed_max).map(keyless_record).collect(),
            ..ProduceResponsePartition::default()
        },
    }
}

fn keyless_record(batch_index: i32) -> ProduceResponseRecord {
    let message = "the record has no key, but the topic is compacted; give it a key";
    ProduceResponseRecord { batch_index, batch_index_error_message: Some(message.to_owned()) }
}

fn add_leader_hints(session: &Session, version: i16, response: &mut ProduceResponse) {
    let mut misdirected = Vec::new();
    for topic in &mut response.responses {
        let partitions = topic.partition_responses.iter_mut();
        for partition in partitions.filter(|partition| partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER) {
            let index = partition.index;
            let current_leader = &mut partition.current_leader;
            misdirected.push(MisdirectedPartition {
                topic: &topic.name,
                topic_id: topic.topic_id,
                index,
                is_fenced: false,
                current_leader,
            });
        }
    }
    response.node_endpoints = leader_hints::fill(session, misdirected, version >= LEADER_HINTS_SINCE);
}

/// Completes a request with `acks=0`. A failure can only be signaled by closing the connection, after which the client
/// refreshes its metadata.
fn finish_without_response(response: &ProduceResponse) -> EncodedResponse {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    match partitions.into_iter().find(|partition| partition.error_code != ErrorCode::NONE) {
        Some(failed) => {
            let why = failed.error_message.clone().unwrap_or_else(|| failed.error_code.to_string());
            Err(CloseReason::Unacknowledged(why))
        }
        None => Ok(Vec::new()),
    }
}
