//! AddPartitionsToTxn and AddOffsetsToTxn: add participants to a transaction, and begin one if none is open.

use std::sync::Arc;

use quorate_cluster_config::PartitionId;
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest, AddPartitionsToTxnRequestTopic,
        AddPartitionsToTxnResponse, AddPartitionsToTxnResponsePartition, AddPartitionsToTxnResponseTopic,
    },
};
use quorate_metadata::MetadataState;
use quorate_node_broker::{coordinators, transactions};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ProducerEpoch, coordinator_of};

use super::failure::Failure;
use crate::{
    groups,
    session::{
        Session,
        names::{self, Names},
    },
    wire::{
        close_reason::CloseReason,
        error::KafkaError,
        request_limits::{check_count, default_deadline},
    },
};

const FENCED_SINCE: i16 = 2;

/// Adds all partitions, or none.
pub(crate) async fn partitions(
    session: &Session,
    joined: &JoinedNode,
    version: i16,
    request: AddPartitionsToTxnRequest,
) -> Result<AddPartitionsToTxnResponse, CloseReason> {
    let name = request.v3_and_below_transactional_id;
    let requested = request.v3_and_below_topics;
    let producer = ProducerEpoch { id: request.v3_and_below_producer_id, epoch: request.v3_and_below_producer_epoch };
    check_count(requested.iter().map(|topic| topic.partitions.len()))?;
    let state = joined.metadata.state();
    let id = session.names.transactional_id(&state, &name, ApiKey::AddPartitionsToTxn);
    let found: Vec<_> = requested.iter().map(|topic| find(&session.names, &state, topic)).collect();
    drop(state);
    let added = async {
        let id = id?;
        let partitions: Result<Vec<_>, _> = found.iter().flatten().copied().collect();
        let partitions = partitions.map_err(|_| KafkaError::from(ErrorCode::OPERATION_NOT_ATTEMPTED))?;
        Ok::<_, Failure>(transactions::add(&session.client, &id, producer, partitions, default_deadline()).await?)
    };
    let code =
        added.await.map_or_else(|failure| failure.code(&name, version >= FENCED_SINCE), |_| Ok(ErrorCode::NONE))?;
    let partition = |(partition_index, found): (i32, Result<PartitionId, ErrorCode>)| {
        let own = found.err().filter(|_| code == ErrorCode::OPERATION_NOT_ATTEMPTED);
        AddPartitionsToTxnResponsePartition { partition_index, partition_error_code: own.unwrap_or(code) }
    };
    let topics = requested.into_iter().zip(found).map(|(topic, found)| AddPartitionsToTxnResponseTopic {
        name: topic.name,
        results_by_partition: topic.partitions.into_iter().zip(found).map(partition).collect(),
    });
    Ok(AddPartitionsToTxnResponse { results_by_topic_v3_and_below: topics.collect(), throttle_time_ms: 0 })
}

fn find(
    names: &Names,
    state: &MetadataState,
    requested: &AddPartitionsToTxnRequestTopic,
) -> Vec<Result<PartitionId, ErrorCode>> {
    let topic = names.find(state, &requested.name, 0, ApiKey::AddPartitionsToTxn);
    // Only nodes write to internal topics.
    let topic =
        topic.and_then(|topic| (!topic.name.is_system()).then_some(topic).ok_or(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
    requested.partitions.iter().map(|number| names::partition_of(topic?, *number)).collect()
}

/// Adds the coordinator of a consumer group.
pub(crate) async fn offsets(
    session: &Session,
    joined: &Arc<JoinedNode>,
    version: i16,
    request: AddOffsetsToTxnRequest,
) -> Result<AddOffsetsToTxnResponse, CloseReason> {
    let name = &request.transactional_id;
    let api = ApiKey::AddOffsetsToTxn;
    let deadline = default_deadline();
    let producer = ProducerEpoch { id: request.producer_id, epoch: request.producer_epoch };
    let added = async {
        let id = session.names.transactional_id(&joined.metadata.state(), name, api)?;
        let group = groups::parse(joined, &session.names, api, &request.group_id)?;
        let topic = coordinators::topic(joined, deadline).await.map_err(groups::unavailable)?;
        let coordinator = PartitionId { topic, index: coordinator_of(&group) };
        Ok::<_, Failure>(transactions::add(&session.client, &id, producer, vec![coordinator], deadline).await?)
    };
    let error_code =
        added.await.map_or_else(|failure| failure.code(name, version >= FENCED_SINCE), |_| Ok(ErrorCode::NONE))?;
    Ok(AddOffsetsToTxnResponse { error_code, throttle_time_ms: 0 })
}
