//! OffsetFetch.

use std::{collections::BTreeMap, sync::Arc};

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
use quorate_node_cluster::Member;

use crate::{
    groups,
    session::{
        Session,
        names::{self, Names},
    },
    wire::{EncodedResponse, error::KafkaError, frames::Frame, memory::Growing, request_limits::distinct},
};

/// Looks up the offsets, and encodes the answer.
pub(crate) async fn reply(session: &Session, member: &Arc<Member>, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<OffsetFetchRequest>()?;
    let mut memory = session.memory().growing();
    let response = answer(member, session, &mut memory, header.version, request).await;
    drop(claim);
    memory.encode(&header, session.throttled(response)).await
}

/// Up to version 7, request and response are about one group.
async fn answer(
    member: &Arc<Member>,
    session: &Session,
    memory: &mut Growing<'_>,
    version: i16,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    let asked = match version {
        ..8 => vec![OffsetFetchRequestGroup {
            group_id: request.group_id,
            topics: request.topics,
            ..OffsetFetchRequestGroup::default()
        }],
        _ => distinct(request.groups, |group| group.group_id.clone()),
    };
    let mut groups = Vec::with_capacity(asked.len());
    for OffsetFetchRequestGroup { group_id, member_id, member_epoch, topics } in asked {
        let reader = member_id.map(|id| (id, member_epoch));
        let found = async {
            let found = of_group(member, session, &group_id, reader, topics.as_deref()).await?;
            memory.take(size(&found)).await.map(|()| found)
        };
        let response = match found.await {
            Ok(topics) => OffsetFetchResponseGroup { topics, ..OffsetFetchResponseGroup::default() },
            Err(refusal) => refused(code(refusal.code), topics.unwrap_or_default()),
        };
        groups.push(OffsetFetchResponseGroup { group_id, ..response });
    }
    if version >= 8 {
        return OffsetFetchResponse { groups, ..OffsetFetchResponse::default() };
    }
    let OffsetFetchResponseGroup { topics, error_code, .. } = groups.pop().unwrap_or_default();
    OffsetFetchResponse { topics, error_code, ..OffsetFetchResponse::default() }
}

/// The most bytes that this takes in an answer.
fn size(topics: &[OffsetFetchResponseTopic]) -> usize {
    let partition = |found: &OffsetFetchResponsePartition| 32 + found.metadata.as_ref().map_or(0, String::len);
    let topic = |found: &OffsetFetchResponseTopic| {
        32 + found.name.len() + found.partitions.iter().map(partition).sum::<usize>()
    };
    topics.iter().map(topic).sum()
}

/// Java's consumers look for the coordinator again after one of these codes, and give up after the other one.
fn code(code: ErrorCode) -> ErrorCode {
    if code == ErrorCode::COORDINATOR_NOT_AVAILABLE { ErrorCode::NOT_COORDINATOR } else { code }
}

/// Version 1 has room for an error only beside each partition.
fn refused(error_code: ErrorCode, topics: Vec<OffsetFetchRequestTopic>) -> OffsetFetchResponseGroup {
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

async fn of_group(
    member: &Arc<Member>,
    session: &Session,
    group: &str,
    reader: Option<(String, i32)>,
    asked: Option<&[OffsetFetchRequestTopic]>,
) -> Result<Vec<OffsetFetchResponseTopic>, KafkaError> {
    let group = groups::parse(member, &session.names, ApiKey::OffsetFetch, group)?;
    let request = KafkaRequest::Committed { group: group.clone(), reader, partitions: None };
    let committed: BTreeMap<PartitionId, KafkaOffset> = match groups::ask(member, session, &group, request).await? {
        KafkaAnswer::Committed(committed) => committed.into_iter().collect(),
        other => return Err(groups::unexpected(&other)),
    };
    let state = member.metadata.state();
    // The offsets may be those of a topic that this node has not heard of yet. A consumer that was told of none would skip records.
    let is_unheard = |id: &PartitionId| state.topic(id.topic).is_none() && !state.was_deleted(id.topic);
    let is_unknown = |topic: &OffsetFetchRequestTopic| {
        session.names.find(&state, &topic.name, topic.topic_id, ApiKey::OffsetFetch).is_err()
    };
    if committed.keys().any(is_unheard) && asked.is_some_and(|asked| asked.iter().any(is_unknown)) {
        let message = "this node has not heard yet of a topic with committed offsets";
        return Err(KafkaError::new(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, message));
    }
    Ok(match asked {
        Some(asked) => asked.iter().map(|topic| of_topic(&session.names, &state, topic, &committed)).collect(),
        None => all(&session.names, &state, &committed),
    })
}

fn of_topic(
    names: &Names,
    state: &MetadataState,
    asked: &OffsetFetchRequestTopic,
    committed: &BTreeMap<PartitionId, KafkaOffset>,
) -> OffsetFetchResponseTopic {
    let topic = names.find(state, &asked.name, asked.topic_id, ApiKey::OffsetFetch).map(|topic| topic.id);
    let partition = |number: &i32| {
        let id = topic.and_then(|topic| Ok(PartitionId { topic, index: names::partition(*number)? }));
        match id {
            Ok(id) => committed.get(&id).map_or_else(|| none(*number), |offset| some(*number, offset)),
            // A topic that is named but unknown has no offsets, and that is no error.
            Err(ErrorCode::UNKNOWN_TOPIC_ID) => {
                OffsetFetchResponsePartition { error_code: ErrorCode::UNKNOWN_TOPIC_ID, ..none(*number) }
            }
            Err(_) => none(*number),
        }
    };
    OffsetFetchResponseTopic {
        name: asked.name.clone(),
        topic_id: asked.topic_id,
        partitions: asked.partition_indexes.iter().map(partition).collect(),
    }
}

/// All offsets of topics that still exist and that the client sees.
fn all(
    names: &Names,
    state: &MetadataState,
    committed: &BTreeMap<PartitionId, KafkaOffset>,
) -> Vec<OffsetFetchResponseTopic> {
    let mut by_topic: BTreeMap<TopicId, Vec<OffsetFetchResponsePartition>> = BTreeMap::new();
    for (id, offset) in committed {
        if let Ok(number) = i32::try_from(id.index) {
            by_topic.entry(id.topic).or_default().push(some(number, offset));
        }
    }
    let described = |(id, partitions)| {
        let topic = state.topic(id).filter(|topic| names.sees(state, topic))?;
        let name = names.shown(&topic.name)?;
        Some(OffsetFetchResponseTopic { name, topic_id: names::uuid(id), partitions })
    };
    by_topic.into_iter().filter_map(described).collect()
}

fn some(partition_index: i32, offset: &KafkaOffset) -> OffsetFetchResponsePartition {
    OffsetFetchResponsePartition {
        partition_index,
        committed_offset: offset.offset.cast_signed(),
        committed_leader_epoch: offset.leader_epoch,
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
