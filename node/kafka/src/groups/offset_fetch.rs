//! OffsetFetch: returns the committed offsets of groups.
//!
//! A consumer that starts at a committed offset while a transaction is about to replace it processes records twice.
//! Such an offset is unstable (KIP-447).

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use quorate_cluster_config::{PartitionId, TopicId};
use quorate_coordinator::{KafkaAnswer, KafkaOffset, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchResponse,
        OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponseTopic,
    },
};
use quorate_metadata::MetadataState;
use quorate_node_cluster::JoinedNode;
use tokio::time::{Instant, sleep};

use crate::{
    groups,
    session::{
        Session,
        names::{self, Names},
    },
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        memory::IncrementalClaim,
        request_limits::{default_deadline, distinct},
    },
};

/// The first version in which a client can ask for stable offsets. Older clients always wait for them.
const REQUIRE_STABLE_SINCE: i16 = 7;
/// The interval at which their requests poll the coordinator.
const UNSTABLE_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The offsets of a group. `None` is an unstable one.
type Offsets = BTreeMap<PartitionId, Option<KafkaOffset>>;

/// Handles the request and encodes the response.
pub(crate) async fn respond(session: &Session, joined: &Arc<JoinedNode>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<OffsetFetchRequest>()?;
    let mut memory = session.memory().incremental();
    let response = handle(joined, session, &mut memory, header.version, request).await;
    drop(claim);
    memory.encode(&header, session.throttled(response)).await
}

/// Builds the response. Up to version 7, a request covers a single group.
async fn handle(
    joined: &Arc<JoinedNode>,
    session: &Session,
    memory: &mut IncrementalClaim<'_>,
    version: i16,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    let requested = match version {
        ..8 => vec![OffsetFetchRequestGroup {
            group_id: request.group_id,
            topics: request.topics,
            ..OffsetFetchRequestGroup::default()
        }],
        _ => distinct(request.groups, |group| group.group_id.clone()),
    };
    let mut groups = Vec::with_capacity(requested.len());
    for OffsetFetchRequestGroup { group_id, member_id, member_epoch, topics } in requested {
        let reader = member_id.map(|id| (id, member_epoch));
        let found = async {
            let found = match version {
                ..REQUIRE_STABLE_SINCE => once_stable(joined, session, &group_id, topics.as_deref()).await?,
                _ => for_group(joined, session, &group_id, reader, topics.as_deref(), request.require_stable).await?,
            };
            memory.take(size(&found)).await.map(|()| found)
        };
        let response = match found.await {
            Ok(topics) => OffsetFetchResponseGroup { topics, ..OffsetFetchResponseGroup::default() },
            Err(error) => error_response(code(error.code), topics.unwrap_or_default()),
        };
        groups.push(OffsetFetchResponseGroup { group_id, ..response });
    }
    if version >= 8 {
        return OffsetFetchResponse { groups, ..OffsetFetchResponse::default() };
    }
    let OffsetFetchResponseGroup { topics, error_code, .. } = groups.pop().unwrap_or_default();
    OffsetFetchResponse { topics, error_code, ..OffsetFetchResponse::default() }
}

/// Returns an upper bound on the size of these topics in a response, in bytes.
fn size(topics: &[OffsetFetchResponseTopic]) -> usize {
    let partition = |found: &OffsetFetchResponsePartition| 32 + found.metadata.as_ref().map_or(0, String::len);
    let topic = |found: &OffsetFetchResponseTopic| {
        32 + found.name.len() + found.partitions.iter().map(partition).sum::<usize>()
    };
    topics.iter().map(topic).sum()
}

/// Maps `COORDINATOR_NOT_AVAILABLE`, which is fatal for the Java consumer, to `NOT_COORDINATOR`, which makes it
/// rediscover the coordinator.
fn code(code: ErrorCode) -> ErrorCode {
    if code == ErrorCode::COORDINATOR_NOT_AVAILABLE { ErrorCode::NOT_COORDINATOR } else { code }
}

/// Returns the response for a failed group. The error is repeated for each partition, because version 1 has no other
/// error field.
fn error_response(error_code: ErrorCode, topics: Vec<OffsetFetchRequestTopic>) -> OffsetFetchResponseGroup {
    let partition = |partition_index| OffsetFetchResponsePartition { error_code, ..none(partition_index) };
    let topic = |topic: OffsetFetchRequestTopic| OffsetFetchResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partition_indexes.into_iter().map(partition).collect(),
    };
    OffsetFetchResponseGroup {
        topics: topics.into_iter().map(topic).collect(),
        error_code,
        ..OffsetFetchResponseGroup::default()
    }
}

/// Waits until none of the requested offsets is unstable.
async fn once_stable(
    joined: &Arc<JoinedNode>,
    session: &Session,
    group: &str,
    requested: Option<&[OffsetFetchRequestTopic]>,
) -> Result<Vec<OffsetFetchResponseTopic>, KafkaError> {
    let deadline = default_deadline();
    while Instant::now() < deadline {
        let topics = for_group(joined, session, group, None, requested, true).await?;
        let is_stable = |found: &OffsetFetchResponsePartition| found.error_code != ErrorCode::UNSTABLE_OFFSET_COMMIT;
        if topics.iter().all(|topic| topic.partitions.iter().all(is_stable)) {
            return Ok(topics);
        }
        sleep(UNSTABLE_POLL_INTERVAL).await;
    }
    Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS.into())
}

async fn for_group(
    joined: &Arc<JoinedNode>,
    session: &Session,
    group: &str,
    reader: Option<(String, i32)>,
    requested: Option<&[OffsetFetchRequestTopic]>,
    require_stable: bool,
) -> Result<Vec<OffsetFetchResponseTopic>, KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::OffsetFetch, group)?;
    let request = KafkaRequest::Committed { group: group.clone(), reader, partitions: None };
    let (committed, pending) = match groups::send(joined, session, &group, request).await? {
        KafkaAnswer::Committed(committed, pending) => (committed, pending),
        other => return Err(groups::unexpected(&other)),
    };
    let mut committed: Offsets = committed.into_iter().map(|(id, offset)| (id, Some(offset))).collect();
    if require_stable {
        committed.extend(pending.into_iter().map(|id| (id, None)));
    }
    let state = joined.metadata.state();
    // The offsets may belong to a topic that is not yet in this node's metadata. Reporting no committed offset could
    // make the consumer skip records.
    let is_missing_from_metadata = |id: &PartitionId| state.topic(id.topic).is_none() && !state.was_deleted(id.topic);
    let is_unknown = |topic: &OffsetFetchRequestTopic| {
        session.names.find(&state, &topic.name, topic.topic_id, ApiKey::OffsetFetch).is_err()
    };
    if committed.keys().any(is_missing_from_metadata)
        && requested.is_some_and(|requested| requested.iter().any(is_unknown))
    {
        let message = "a topic with committed offsets is not yet in this node's metadata";
        return Err(KafkaError::new(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, message));
    }
    Ok(match requested {
        Some(requested) => requested.iter().map(|topic| for_topic(&session.names, &state, topic, &committed)).collect(),
        None => all(&session.names, &state, &committed),
    })
}

fn for_topic(
    names: &Names,
    state: &MetadataState,
    requested: &OffsetFetchRequestTopic,
    committed: &Offsets,
) -> OffsetFetchResponseTopic {
    let topic = names.find(state, &requested.name, requested.topic_id, ApiKey::OffsetFetch).map(|topic| topic.id);
    let partition = |number: &i32| {
        let id = topic.and_then(|topic| Ok(PartitionId { topic, index: names::partition(*number)? }));
        match id {
            Ok(id) => committed.get(&id).map_or_else(|| none(*number), |offset| some(*number, offset.as_ref())),
            // An unknown topic id is an error. An unknown topic name is not: it has no offsets.
            Err(ErrorCode::UNKNOWN_TOPIC_ID) => {
                OffsetFetchResponsePartition { error_code: ErrorCode::UNKNOWN_TOPIC_ID, ..none(*number) }
            }
            Err(_) => none(*number),
        }
    };
    OffsetFetchResponseTopic {
        name: requested.name.clone(),
        topic_id: requested.topic_id,
        partitions: requested.partition_indexes.iter().map(partition).collect(),
    }
}

/// Returns the offsets of all topics that still exist and are visible to the client.
fn all(names: &Names, state: &MetadataState, committed: &Offsets) -> Vec<OffsetFetchResponseTopic> {
    let mut by_topic: BTreeMap<TopicId, Vec<OffsetFetchResponsePartition>> = BTreeMap::new();
    for (id, offset) in committed {
        if let Ok(number) = i32::try_from(id.index) {
            by_topic.entry(id.topic).or_default().push(some(number, offset.as_ref()));
        }
    }
    let described = |(id, partitions)| {
        let topic = state.topic(id).filter(|topic| names.is_visible(state, topic))?;
        let name = names.visible_name(&topic.name)?;
        Some(OffsetFetchResponseTopic { name, topic_id: names.uuid(state, id), partitions })
    };
    by_topic.into_iter().filter_map(described).collect()
}

fn some(partition_index: i32, offset: Option<&KafkaOffset>) -> OffsetFetchResponsePartition {
    let Some(offset) = offset else {
        return OffsetFetchResponsePartition { error_code: ErrorCode::UNSTABLE_OFFSET_COMMIT, ..none(partition_index) };
    };
    OffsetFetchResponsePartition {
        partition_index,
        committed_offset: offset.offset.cast_signed(),
        // No leader has epoch 0, which kafka-go commits. A consumer that validated it would rewind to the start.
        committed_leader_epoch: if offset.leader_epoch == 0 { -1 } else { offset.leader_epoch },
        metadata: Some(offset.metadata.clone()),
        error_code: ErrorCode::NONE,
    }
}

fn none(partition_index: i32) -> OffsetFetchResponsePartition {
    OffsetFetchResponsePartition {
        partition_index,
        committed_offset: -1,
        metadata: Some(String::new()),
        ..OffsetFetchResponsePartition::default()
    }
}
