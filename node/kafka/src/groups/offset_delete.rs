//! OffsetDelete: deletes committed offsets of a group.

use std::sync::Arc;

use quorate_cluster_config::PartitionId;
use quorate_coordinator::{KafkaAnswer, KafkaRequest};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        OffsetDeleteRequest, OffsetDeleteRequestTopic, OffsetDeleteResponse, OffsetDeleteResponsePartition,
        OffsetDeleteResponseTopic,
    },
};
use quorate_node_cluster::JoinedNode;

use crate::{
    groups,
    session::{Session, names},
    wire::error::KafkaError,
};

pub(crate) async fn handle(
    joined: &Arc<JoinedNode>,
    session: &Session,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    match delete(joined, session, &request).await {
        Ok(topics) => OffsetDeleteResponse { topics, ..OffsetDeleteResponse::default() },
        Err(error) => OffsetDeleteResponse { error_code: error.code, ..OffsetDeleteResponse::default() },
    }
}

async fn delete(
    joined: &Arc<JoinedNode>,
    session: &Session,
    request: &OffsetDeleteRequest,
) -> Result<Vec<OffsetDeleteResponseTopic>, KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::OffsetDelete, &request.group_id)?;
    let state = joined.metadata.state();
    let id = |topic: &OffsetDeleteRequestTopic, number: i32| -> Result<PartitionId, ErrorCode> {
        names::partition_of(session.names.find(&state, &topic.name, 0, ApiKey::OffsetDelete)?, number)
    };
    let for_topic = |topic: &OffsetDeleteRequestTopic| {
        let partitions = topic.partitions.iter();
        partitions.map(|partition| id(topic, partition.partition_index)).collect::<Vec<_>>()
    };
    let ids: Vec<Vec<Result<PartitionId, ErrorCode>>> = request.topics.iter().map(for_topic).collect();
    let partitions = ids.iter().flatten().filter_map(|id| id.ok()).collect();
    let deletion = KafkaRequest::DeleteOffsets { group: group.clone(), partitions };
    let mut deleted = match groups::send(joined, session, &group, deletion).await? {
        KafkaAnswer::OffsetsDeleted(deleted) => deleted.into_iter(),
        other => return Err(groups::unexpected(&other)),
    };
    let mut code = |id: Result<PartitionId, ErrorCode>| match id {
        Err(code) => code,
        Ok(_) if deleted.next() == Some(true) => ErrorCode::NONE,
        Ok(_) => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
    };
    let mut results = Vec::with_capacity(ids.len());
    for (topic, ids) in request.topics.iter().zip(ids) {
        let numbers = topic.partitions.iter().map(|partition| partition.partition_index);
        let partitions = numbers
            .zip(ids)
            .map(|(partition_index, id)| OffsetDeleteResponsePartition { partition_index, error_code: code(id) });
        results.push(OffsetDeleteResponseTopic { name: topic.name.clone(), partitions: partitions.collect() });
    }
    Ok(results)
}
