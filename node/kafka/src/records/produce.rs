//! Produce: one batch a partition, for any number of partitions. What happens to one of them does not concern the others.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{
    FutureExt,
    future::{BoxFuture, join_all},
};
use quorate_cluster_config::PartitionId;
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{ProduceRequest, ProduceResponse, ProduceResponsePartition, ProduceResponseTopic},
};
use quorate_node_broker::partitions::{
    append::{self, Admitted, Author, Checked},
    append_order::{AppendQueue, QueuedAppend},
};
use quorate_node_cluster::Member;
use quorate_protocol::ProduceRequest as Append;
use quorate_record::BatchHeader;
use tokio::task::consume_budget;

use super::{
    leader_hints::{self, Misplaced},
    producer_order::{RejectedBatches, Sequenced, Unsettled},
};
use crate::{
    session::{Session, names},
    wire::{
        EncodedResponse,
        close_reason::CloseReason,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, Named},
    },
};

/// Clients that do not care for other replicas may give them no time.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// The client wants no answer.
const ACKS_NONE: i16 = 0;
/// Acknowledgements of the leader alone, or of all replicas. Both are given once a majority has the batch on stable storage.
const ACKS: [i16; 3] = [ACKS_NONE, 1, -1];

/// From this version on, an answer has room for the leaders of partitions.
const LEADERS_SINCE: i16 = 10;

type Admission = Result<(Admitted, Option<Unsettled>), KafkaError>;

/// What the appends of one connection share.
#[derive(Default)]
pub(crate) struct Order {
    places: AppendQueue<BoxFuture<'static, Admission>>,
    refused: RejectedBatches,
}

/// A batch that has its place, or waits for it.
struct StartedAppend {
    place: QueuedAppend<Admission>,
    sequenced: Option<Sequenced>,
}

/// Gives the batches of a request their places behind those that came before. The future waits for the majorities, and answers.
pub(crate) async fn begin(
    session: &Arc<Session>,
    order: &mut Order,
    frame: Frame,
) -> Result<impl Future<Output = EncodedResponse> + Send + use<>, CloseReason> {
    order.refused.check_room()?;
    let (member, session) = (session.allowed()?, session.clone());
    let (header, size) = (frame.header.clone(), frame.size());
    let (request, claim) = frame.decode::<ProduceRequest>()?;
    request_limits::check_count(request.topic_data.iter().map(|topic| topic.partition_data.len()))?;
    // Nothing more is read meanwhile. A refusal would let the batches behind these get ahead of them, and plain producers send many.
    let is_led = || leads_any(&session, member, &request);
    let budget = session.client.append_budget();
    let mut claimed = append::claim(&budget, size, is_led).await?;
    let acks = request.acks;
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0)).max(TIMEOUT_MIN);
    let refused = refusal(&request);
    let state = member.metadata.state();
    let author = state.kafka_batches().map(Author::Kafka);
    // All clients try again after this code.
    let author = author.map_err(|error| KafkaError::new(ErrorCode::NOT_ENOUGH_REPLICAS, error.to_string()));
    let (mut topics, mut named) = (Vec::with_capacity(request.topic_data.len()), Named::default());
    for topic in request.topic_data {
        let found = session
            .names
            .find(&state, &topic.name, topic.topic_id, ApiKey::Produce)
            .map(|topic| topic.id)
            .map_err(KafkaError::from);
        let found = refused.clone().map_or(found, Err);
        let mut partitions = Vec::with_capacity(topic.partition_data.len());
        for partition in topic.partition_data {
            consume_budget().await;
            let index = partition.index;
            let batch = partition.records.map(|records| alone(records.into_bytes(), size)).unwrap_or_default();
            let sequenced = BatchHeader::parse(&batch).ok();
            let sequenced =
                sequenced.and_then(|header| order.refused.follow(&topic.name, topic.topic_id, index, &header));
            let check = || {
                let (topic, author) = (named.add(*found.as_ref()?, index)?, *author.as_ref()?);
                let partition = names::partition(index)?;
                let append = Append { topic, partition, batch, expected_end_offset: None, timeout };
                Ok::<_, KafkaError>(append::check(member, &budget, append, author, claimed.as_mut())?)
            };
            let started = match check() {
                Ok(checked) => {
                    let place = order.places.take(checked.partition, append(checked, sequenced.clone()).boxed()).await;
                    Ok(StartedAppend { place, sequenced })
                }
                Err(refusal) => Err(noted(refusal, sequenced.as_ref(), None)),
            };
            partitions.push((index, started));
        }
        topics.push((topic.name, topic.topic_id, partitions));
    }
    // From here on, the batches count among the appends of the node.
    drop(claim);
    Ok(async move {
        let responses = join_all(topics.into_iter().map(|(name, topic_id, partitions)| async move {
            let partitions = partitions.into_iter().map(|(index, started)| finish(index, started));
            ProduceResponseTopic { name, topic_id, partition_responses: join_all(partitions).await }
        }));
        let mut response = ProduceResponse { responses: responses.await, ..ProduceResponse::default() };
        if header.version >= LEADERS_SINCE {
            name_leaders(&session, &mut response);
        }
        if acks == ACKS_NONE { unanswered(&response) } else { session.encode(&header, response, 0).await }
    })
}

/// Whether this node leads a partition of the request.
fn leads_any(session: &Session, member: &Member, request: &ProduceRequest) -> bool {
    let state = member.metadata.state();
    request.topic_data.iter().any(|topic| {
        let Ok(found) = session.names.find(&state, &topic.name, topic.topic_id, ApiKey::Produce) else { return false };
        let mut indexes = topic.partition_data.iter().filter_map(|partition| names::partition(partition.index).ok());
        indexes.any(|index| append::leads(member, PartitionId { topic: found.id, index }))
    })
}

/// What is wrong with a request as a whole.
fn refusal(request: &ProduceRequest) -> Option<KafkaError> {
    if request.transactional_id.is_some() {
        let message = "there are no transactions: do not set a transactional id";
        return Some(KafkaError::new(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message));
    }
    let message = || format!("acks is {}, but must be 0, 1 or all", request.acks);
    (!ACKS.contains(&request.acks)).then(|| KafkaError::new(ErrorCode::INVALID_REQUIRED_ACKS, message()))
}

/// A batch that does not keep much else in memory: recent batches stay there, and each of them would keep its whole request. A batch
/// that came alone is not copied.
fn alone(batch: Bytes, request_size: usize) -> Bytes {
    if batch.len() >= request_size / 2 { batch } else { Bytes::copy_from_slice(&batch) }
}

/// Appends a batch when it is its turn. A refusal is noted before the next batch has its turn, unless it comes from Raft's core. Then the
/// next ones are refused, too: they are for the same term, or the partition sees the gap.
async fn append(checked: Checked, sequenced: Option<Sequenced>) -> Admission {
    let mut unsettled = None;
    let admitted = async {
        if let Some(sequenced) = &sequenced {
            unsettled = Some(sequenced.bind(|| checked.current_term()));
            sequenced.check(|| checked.next_sequence())?;
        }
        Ok::<_, KafkaError>(checked.within(unsettled.as_ref().map(Unsettled::term)).append().await?)
    };
    let admitted = admitted.await.map_err(|refusal| noted(refusal, sequenced.as_ref(), unsettled.as_ref()))?;
    Ok((admitted, unsettled))
}

fn noted(mut refusal: KafkaError, sequenced: Option<&Sequenced>, unsettled: Option<&Unsettled>) -> KafkaError {
    if let Some(unsettled) = unsettled {
        refusal = unsettled.for_client(refusal);
    }
    if let Some(sequenced) = sequenced {
        sequenced.note(&refusal);
    }
    refusal
}

async fn finish(index: i32, started: Result<StartedAppend, KafkaError>) -> ProduceResponsePartition {
    let appended = async {
        let StartedAppend { place, sequenced } = started?;
        let (admitted, unsettled) = place.taken().await?;
        // Its outcome may be unknown. Then it comes again, and is recognised if it is there.
        let outcome =
            admitted.finish().await.map_err(|error| noted(error.into(), sequenced.as_ref(), unsettled.as_ref()));
        drop(unsettled);
        outcome
    };
    match appended.await {
        Ok(appended) => ProduceResponsePartition {
            index,
            base_offset: appended.base_offset.cast_signed(),
            ..ProduceResponsePartition::default()
        },
        Err(KafkaError { code, message }) => ProduceResponsePartition {
            index,
            error_code: code,
            error_message: message,
            base_offset: -1,
            ..ProduceResponsePartition::default()
        },
    }
}

fn name_leaders(session: &Session, response: &mut ProduceResponse) {
    let mut misplaced = Vec::new();
    for topic in &mut response.responses {
        let partitions = topic.partition_responses.iter_mut();
        for partition in partitions.filter(|partition| partition.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER) {
            let (index, current_leader) = (partition.index, &mut partition.current_leader);
            misplaced.push(Misplaced { topic: &topic.name, topic_id: topic.topic_id, index, current_leader });
        }
    }
    response.node_endpoints = leader_hints::name(session, misplaced);
}

/// A client that wants no answers learns of a failure only by the end of its connection. It then asks for the leaders again.
fn unanswered(response: &ProduceResponse) -> EncodedResponse {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    match partitions.into_iter().find(|partition| partition.error_code != ErrorCode::NONE) {
        Some(failed) => {
            let why = failed.error_message.clone().unwrap_or_else(|| failed.error_code.to_string());
            Err(CloseReason::Unacknowledged(why))
        }
        None => Ok(Vec::new()),
    }
}
