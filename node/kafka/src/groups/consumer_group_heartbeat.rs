//! ConsumerGroupHeartbeat: group membership and assignment in the consumer protocol (KIP-848).

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{
    Grant, NamePattern, PartitionId, TopicName, TopicPattern, TopicRight, limits::REBALANCE_TIMEOUT_BOUNDS,
};
use quorate_coordinator::{CoordinatorState, KafkaAnswer, KafkaRequest, ModernHeartbeat};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        ConsumerGroupHeartbeatAssignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
        ConsumerGroupHeartbeatTopic,
    },
};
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
    client: String,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    beat(joined, session, client, request).await.unwrap_or_else(|error| ConsumerGroupHeartbeatResponse {
        error_code: error.code,
        error_message: error.message,
        ..ConsumerGroupHeartbeatResponse::default()
    })
}

async fn beat(
    joined: &Arc<JoinedNode>,
    session: &Session,
    client: String,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<ConsumerGroupHeartbeatResponse, KafkaError> {
    let group = groups::parse(joined, &session.names, ApiKey::ConsumerGroupHeartbeat, &request.group_id)?;
    let subscribed: Option<Vec<String>> =
        request.subscribed_topic_names.map(|topics| topics.iter().map(|name| session.names.full_name(name)).collect());
    check_topics(
        joined,
        &session.names,
        subscribed.as_deref().unwrap_or_default(),
        request.subscribed_topic_regex.as_deref(),
    )?;
    let rebalance_timeout = u64::try_from(request.rebalance_timeout_ms).ok().map(Duration::from_millis);
    let bounds = REBALANCE_TIMEOUT_BOUNDS;
    let heartbeat = ModernHeartbeat {
        group: group.clone(),
        member: request.member_id,
        new_member: CoordinatorState::new_member_id(&client, rand::random()),
        epoch: request.member_epoch,
        instance: request.instance_id,
        rack: request.rack_id,
        client,
        // Clamped, because some applications request an unlimited timeout and Kafka has no error code for that.
        rebalance_timeout: rebalance_timeout.map(|timeout| timeout.clamp(*bounds.start(), *bounds.end())),
        topics: subscribed,
        pattern: request.subscribed_topic_regex.map(|pattern| session.names.full_pattern(pattern)).transpose()?,
        assignor: request.server_assignor,
        owned: request.topic_partitions.map(|owned| partitions(joined, &session.names, owned)).transpose()?,
    };
    match groups::send(joined, session, &group, KafkaRequest::ModernHeartbeat(heartbeat)).await? {
        KafkaAnswer::Heartbeat { member: id, epoch, interval, assignment } => Ok(ConsumerGroupHeartbeatResponse {
            member_id: Some(id),
            member_epoch: epoch,
            heartbeat_interval_ms: interval.as_millis().try_into().unwrap_or(i32::MAX),
            assignment: assignment.map(|assigned| by_topic(joined, &session.names, &assigned)).transpose()?,
            ..ConsumerGroupHeartbeatResponse::default()
        }),
        other => Err(groups::unexpected(&other)),
    }
}

/// Checks that a member subscribes only to topics that it may read, because an assignment reveals which topics exist.
fn check_topics(
    joined: &JoinedNode,
    names: &Names,
    topics: &[String],
    pattern: Option<&str>,
) -> Result<(), KafkaError> {
    let state = joined.metadata.state();
    for name in topics.iter().filter_map(|name| TopicName::parse(name).ok()) {
        names.check_name(&state, &name, ApiKey::ConsumerGroupHeartbeat)?;
    }
    let stream = names.stream().cloned().map_or(NamePattern::Any, NamePattern::Exactly);
    let all = Grant::Topics(TopicRight::Read, TopicPattern { stream, topic: NamePattern::Any });
    if pattern.is_some_and(|pattern| !pattern.is_empty()) && !names.access().holds(&state, &all) {
        let message =
            format!("a regular expression requires the permission '{all}': subscribe to topics by name instead");
        return Err(KafkaError::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, message));
    }
    Ok(())
}

fn partitions(
    joined: &JoinedNode,
    names: &Names,
    topics: Vec<ConsumerGroupHeartbeatTopic>,
) -> Result<Vec<PartitionId>, KafkaError> {
    let state = joined.metadata.state();
    let mut partitions = Vec::new();
    for ConsumerGroupHeartbeatTopic { topic_id, partitions: numbers } in topics {
        // A client that has outlived another cluster still reports its topics. It must be told to rejoin.
        let Some(topic) = names.topic_id(&state, topic_id) else { continue };
        for number in numbers {
            partitions.push(PartitionId { topic, index: names::partition(number)? });
        }
    }
    Ok(partitions)
}

/// Groups sorted partitions by topic.
fn by_topic(
    joined: &JoinedNode,
    names: &Names,
    partitions: &[PartitionId],
) -> Result<ConsumerGroupHeartbeatAssignment, KafkaError> {
    let state = joined.metadata.state();
    if partitions.iter().any(|partition| state.has_cluster_uuid(partition.topic).is_none()) {
        let message = "an assigned topic is not yet in this node's metadata";
        return Err(KafkaError::new(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, message));
    }
    let for_topic = |partitions: &[PartitionId]| ConsumerGroupHeartbeatTopic {
        topic_id: partitions.first().map_or(0, |first| names.uuid(&state, first.topic)),
        partitions: partitions.iter().map(|partition| partition.index.cast_signed()).collect(),
    };
    let topic_partitions = partitions.chunk_by(|one, other| one.topic == other.topic).map(for_topic).collect();
    Ok(ConsumerGroupHeartbeatAssignment { topic_partitions })
}
