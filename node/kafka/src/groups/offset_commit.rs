//! OffsetCommit: stores the committed offsets of a group.

use std::sync::Arc;

use quorate_cluster_config::{PartitionId, limits::OFFSET_METADATA_BYTES_MAX};
use quorate_coordinator::{Caller, KafkaOffset, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
        OffsetCommitResponsePartition, OffsetCommitResponseTopic,
    },
};
use quorate_metadata::MetadataState;
use quorate_node_cluster::JoinedNode;

use crate::{
    groups,
    session::{
        Session,
        names::{self, Names},
    },
    wire::error::KafkaError,
};

pub(crate) async fn handle(
    joined: &Arc<JoinedNode>,
    session: &Session,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let state = joined.metadata.state();
    let mut offsets = Vec::new();
    let mut topics: Vec<OffsetCommitResponseTopic> = request
        .topics
        .into_iter()
        .map(|topic| check(&session.names, &state, ApiKey::OffsetCommit, topic, &mut offsets))
        .collect();
    let caller = Caller {
        member: request.member_id,
        instance: request.group_instance_id,
        generation: request.generation_id_or_member_epoch,
    };
    if let Err(error) = commit(joined, session, &request.group_id, caller, offsets).await {
        fail(&mut topics, error.code);
    }
    OffsetCommitResponse { topics, ..OffsetCommitResponse::default() }
}

/// Gives the error of the request to the partitions without an error of their own.
pub(crate) fn fail(topics: &mut [OffsetCommitResponseTopic], code: ErrorCode) {
    let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    partitions
        .filter(|partition| partition.error_code == ErrorCode::NONE)
        .for_each(|partition| partition.error_code = code);
}

async fn commit(
    joined: &Arc<JoinedNode>,
    session: &Session,
    group: &str,
    caller: Caller,
    offsets: Vec<(PartitionId, KafkaOffset)>,
) -> Result<(), KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::OffsetCommit, group)?;
    groups::send(joined, session, &group, KafkaRequest::Commit { group: group.clone(), caller, offsets })
        .await
        .map(drop)
}

/// Adds the valid offsets of a topic to `offsets`, and returns the topic's response with errors for the others.
pub(crate) fn check(
    names: &Names,
    state: &MetadataState,
    api: ApiKey,
    topic: OffsetCommitRequestTopic,
    offsets: &mut Vec<(PartitionId, KafkaOffset)>,
) -> OffsetCommitResponseTopic {
    let found = names.find(state, &topic.name, topic.topic_id, api);
    let result = |partition: OffsetCommitRequestPartition| {
        let partition_index = partition.partition_index;
        let checked = found.and_then(|topic| {
            let index = names::partition(partition_index)?;
            if index as usize >= topic.partitions.len() {
                return Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
            }
            offset(state, partition).map(|offset| (PartitionId { topic: topic.id, index }, offset))
        });
        let error_code = match checked {
            Ok(offset) => {
                offsets.push(offset);
                ErrorCode::NONE
            }
            Err(code) => code,
        };
        OffsetCommitResponsePartition { partition_index, error_code }
    };
    let partitions = topic.partitions.into_iter().map(result).collect();
    OffsetCommitResponseTopic { name: topic.name, topic_id: topic.topic_id, partitions }
}

fn offset(state: &MetadataState, partition: OffsetCommitRequestPartition) -> Result<KafkaOffset, ErrorCode> {
    let metadata = partition.committed_metadata.unwrap_or_default();
    if metadata.len() > OFFSET_METADATA_BYTES_MAX {
        return Err(ErrorCode::OFFSET_METADATA_TOO_LARGE);
    }
    if partition.committed_offset < 0 {
        state
            .negative_offsets()
            .map_err(|not_yet| groups::below_level(ErrorCode::OFFSET_OUT_OF_RANGE, &not_yet).code)?;
    }
    let offset = partition.committed_offset.cast_unsigned();
    Ok(KafkaOffset { offset, leader_epoch: partition.committed_leader_epoch, metadata })
}
