//! CreateTopics: creates topics, or only validates the request.

use std::sync::Arc;

use futures::{StreamExt, stream};
use quorate_cluster_config::{TopicConfig, limits::PARTITIONS_ON_FIRST_USE};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        CreateTopicsRequest, CreateTopicsRequestTopic, CreateTopicsResponse, CreateTopicsResponseConfig,
        CreateTopicsResponseTopic,
    },
};
use quorate_metadata::{MetadataCommand, MetadataRefusal};
use quorate_node_broker::errors;
use quorate_node_cluster::{Member, replication_factor as own_replication_factor};
use quorate_protocol::CreateTopicRequest;
use tokio::time::Instant;

use super::{
    auto_create::create_with_leaders,
    topic_configs::{self, Setting},
    validate_only::dry_run,
};
use crate::{
    session::names::Names,
    wire::{error::KafkaError, request_limits::deadline},
};

/// The number of topics of one request that are created concurrently. Most of the time is spent waiting for leader
/// elections.
const CONCURRENT_CREATIONS_MAX: usize = 32;

pub(crate) async fn handle(member: &Arc<Member>, names: &Names, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let deadline = deadline(request.timeout_ms);
    let validate_only = request.validate_only;
    let responses = stream::iter(request.topics).map(|topic| async move {
        match create(member, names, &topic, validate_only, deadline).await {
            Ok((topic_id, config)) => CreateTopicsResponseTopic {
                name: topic.name,
                topic_id,
                num_partitions: config.partitions.cast_signed(),
                replication_factor: config.replication_factor as i16,
                configs: Some(configs(&config)),
                ..CreateTopicsResponseTopic::default()
            },
            Err(KafkaError { code, message }) => CreateTopicsResponseTopic {
                name: topic.name,
                error_code: code,
                error_message: message,
                ..CreateTopicsResponseTopic::default()
            },
        }
    });
    CreateTopicsResponse {
        topics: responses.buffered(CONCURRENT_CREATIONS_MAX).collect().await,
        ..CreateTopicsResponse::default()
    }
}

/// Creates a topic and returns its UUID and configuration. With `validate_only`, only checks that it could be created.
async fn create(
    member: &Arc<Member>,
    names: &Names,
    topic: &CreateTopicsRequestTopic,
    validate_only: bool,
    deadline: Instant,
) -> Result<(u128, TopicConfig), KafkaError> {
    let name = names.parse(&topic.name)?;
    let state = member.metadata.state();
    names.check_name(&state, &name, ApiKey::CreateTopics)?;
    // As in Kafka, an existing topic takes precedence over invalid settings. With valid settings the metadata leader
    // decides, because this node may not have seen a recent deletion yet.
    let config = config(topic, state.staying()).map_err(|invalid| match state.topic_named(&name) {
        Some(_) => errors::of_refusal(&MetadataRefusal::TopicExists(name.clone())).into(),
        None => invalid,
    })?;
    if validate_only {
        let command = MetadataCommand::CreateTopic { name, config: config.clone(), live: member.responsive_nodes() };
        return dry_run(&state, &command, deadline).await.map(|()| (0, config));
    }
    let created = create_with_leaders(member, names.access(), CreateTopicRequest { name, config }, deadline).await?;
    Ok((names.uuid(&member.metadata.state(), created.id), created.config))
}

fn config(topic: &CreateTopicsRequestTopic, nodes: usize) -> Result<TopicConfig, KafkaError> {
    if !topic.assignments.is_empty() {
        let message = "manual replica assignment is not supported: specify a partition count and a replication factor";
        return Err(KafkaError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message));
    }
    let mut config = TopicConfig {
        partitions: PARTITIONS_ON_FIRST_USE,
        replication_factor: own_replication_factor(nodes),
        ..topic_configs::defaults()
    };
    // -1 selects the default, which nodes report as num.partitions. Other negative numbers are invalid, like 0.
    if topic.num_partitions != -1 {
        config.partitions = u32::try_from(topic.num_partitions).unwrap_or(0);
    }
    if topic.replication_factor != -1 {
        config.replication_factor = u32::try_from(topic.replication_factor).unwrap_or(0);
    }
    for setting in &topic.configs {
        if let Some(value) = &setting.value {
            topic_configs::set(&mut config, &setting.name, value)?;
        }
    }
    config.validate().map_err(|error| {
        let code = match error.key {
            "partitions" => ErrorCode::INVALID_PARTITIONS,
            "replication_factor" => ErrorCode::INVALID_REPLICATION_FACTOR,
            _ => ErrorCode::INVALID_CONFIG,
        };
        KafkaError::new(code, error.to_string())
    })?;
    Ok(config)
}

fn configs(config: &TopicConfig) -> Vec<CreateTopicsResponseConfig> {
    let described = |(setting, default): (Setting, Setting)| CreateTopicsResponseConfig {
        config_source: setting.source(&default),
        name: setting.name.to_owned(),
        value: Some(setting.value),
        read_only: setting.read_only,
        ..CreateTopicsResponseConfig::default()
    };
    topic_configs::list(config).into_iter().zip(topic_configs::list_defaults(config)).map(described).collect()
}
