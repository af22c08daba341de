//! CreatePartitions: increases the partition count of topics.

use std::sync::Arc;

use futures::{TryFutureExt, future::ready};
use quorate_cluster_config::TopicOptionChanges;
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        CreatePartitionsRequest, CreatePartitionsRequestTopic, CreatePartitionsResponse, CreatePartitionsResponseTopic,
    },
};
use quorate_metadata::TopicAlteration;
use quorate_node_cluster::JoinedNode;
use tokio::time::Instant;

use super::{alter_topic::alter, assignments};
use crate::{
    session::names::Names,
    wire::{
        error::KafkaError,
        request_limits::{deadline, reject_duplicates},
    },
};

pub(crate) async fn handle(
    joined: &Arc<JoinedNode>,
    names: &Names,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let deadline = deadline(request.timeout_ms);
    let mut results = Vec::with_capacity(request.topics.len());
    for (unique, topic) in reject_duplicates(request.topics, |topic| topic.name.clone()) {
        let created = ready(unique).and_then(|()| create(joined, names, &topic, request.validate_only, deadline));
        let (error_code, error_message) = match created.await {
            Ok(()) => (ErrorCode::NONE, None),
            Err(KafkaError { code, message }) => (code, message),
        };
        results.push(CreatePartitionsResponseTopic { name: topic.name, error_code, error_message });
    }
    CreatePartitionsResponse { results, ..CreatePartitionsResponse::default() }
}

async fn create(
    joined: &Arc<JoinedNode>,
    names: &Names,
    requested: &CreatePartitionsRequestTopic,
    validate_only: bool,
    deadline: Instant,
) -> Result<(), KafkaError> {
    let state = joined.metadata.state();
    let topic = names.find(&state, &requested.name, 0, ApiKey::CreatePartitions)?;
    let now = topic.config.partitions;
    let wanted = u32::try_from(requested.count).unwrap_or(0);
    if wanted <= now {
        let message = format!(
            "the partition count can only be increased: the topic has {now}, and {} were requested",
            requested.count
        );
        return Err(KafkaError::new(ErrorCode::INVALID_PARTITIONS, message));
    }
    let brokers: Vec<_> = requested.assignments.iter().flatten().map(|one| &one.broker_ids[..]).collect();
    if ![0, (wanted - now) as usize].contains(&brokers.len()) {
        return Err(assignments::invalid(format!(
            "the request adds {} partitions, but assigns {}",
            wanted - now,
            brokers.len()
        )));
    }
    let targets = assignments::check(joined, now, &brokers, topic.config.replication_factor).await?;
    let alteration = TopicAlteration { partitions: Some(wanted), ..TopicAlteration::default() };
    alter(joined, names.access(), topic, alteration, TopicOptionChanges::new(), validate_only, deadline)
        .await
        .map_err(|error| match error.code {
            ErrorCode::INVALID_REQUEST => KafkaError { code: ErrorCode::INVALID_PARTITIONS, ..error },
            _ => error,
        })?;
    if validate_only { Ok(()) } else { assignments::apply(joined, names.access(), topic.id, targets, deadline).await }
}
