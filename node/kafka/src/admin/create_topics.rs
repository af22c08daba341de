//! CreateTopics: creates topics, or only validates the request.

use std::{collections::BTreeMap, sync::Arc};

use futures::{StreamExt, TryFutureExt, future::ready, stream};
use quorate_cluster_config::{TopicConfig, TopicOptionChanges, TopicOptions, limits::PARTITIONS_ON_FIRST_USE};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        CreateTopicsRequest, CreateTopicsRequestTopic, CreateTopicsResponse, CreateTopicsResponseConfig,
        CreateTopicsResponseTopic,
    },
};
use quorate_metadata::{MetadataRefusal, Targets};
use quorate_node_broker::{admin, errors};
use quorate_node_cluster::{JoinedNode, replication_factor as own_replication_factor};
use quorate_protocol::{CreateTopicRequest, WithOptions};
use tokio::time::Instant;

use super::{
    assignments,
    auto_create::create_with_leaders,
    topic_configs::{self, invalid_config},
    validate_only::dry_run,
};
use crate::{
    session::names::Names,
    wire::{
        error::KafkaError,
        request_limits::{deadline, reject_duplicates},
    },
};

/// The number of topics of one request that are created concurrently. Most of the time is spent waiting for leader
/// elections.
const CONCURRENT_CREATIONS_MAX: usize = 32;
/// The number of topics of one request for which the response also lists the configs that are not set. These make a
/// response hundreds of times as large as its request.
const TOPICS_WITH_DEFAULTS_MAX: usize = 1_000;

pub(crate) async fn handle(
    joined: &Arc<JoinedNode>,
    names: &Names,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let deadline = deadline(request.timeout_ms);
    let validate_only = request.validate_only;
    let topics = reject_duplicates(request.topics, |topic| topic.name.clone());
    let responses = stream::iter(topics).enumerate().map(|(position, (unique, topic))| async move {
        match ready(unique).and_then(|()| create(joined, names, &topic, validate_only, deadline)).await {
            Ok((topic_id, config, options)) => CreateTopicsResponseTopic {
                name: topic.name,
                topic_id,
                num_partitions: config.partitions.cast_signed(),
                replication_factor: config.replication_factor as i16,
                configs: Some(configs(&config, &options, position < TOPICS_WITH_DEFAULTS_MAX)),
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

/// Creates a topic and returns its UUID and settings. With `validate_only`, only checks that it could be created.
async fn create(
    joined: &Arc<JoinedNode>,
    names: &Names,
    topic: &CreateTopicsRequestTopic,
    validate_only: bool,
    deadline: Instant,
) -> Result<(u128, TopicConfig, TopicOptions), KafkaError> {
    let name = names.parse(&topic.name)?;
    names.check_name(&joined.metadata.state(), &name, ApiKey::CreateTopics)?;
    let changes = changes(topic);
    admin::wait_for_options(joined, &changes).await;
    let factor = u32::try_from(topic.replication_factor).unwrap_or(TopicConfig::default().replication_factor);
    admin::wait_for_placement(joined, factor).await;
    let targets = targets(joined, topic).await;
    let state = joined.metadata.state();
    let checked = targets.and_then(|targets| {
        let mut config = config(topic, state.staying())?;
        let command = state.topic_creation(name.clone(), config.clone(), &changes, joined.responsive_nodes());
        let command = command.map_err(invalid_config)?;
        let mut options = TopicOptions::default();
        changes.checked().and_then(|changes| options.apply(&changes, &mut config)).map_err(invalid_config)?;
        // A tiered topic has Kafka's defaults.
        if options.has_key_index() {
            options.adapt_defaults(&mut config);
        }
        Ok((command, config, options, targets))
    });
    if let (Err(KafkaError { message, .. }), false) = (&checked, validate_only) {
        let error = quorate_protocol::ApiError::new(
            quorate_protocol::ErrorCode::InvalidRequest,
            message.clone().unwrap_or_default(),
        );
        drop(names.access().audit_failure("topic.create", format!("topic:{name}"), error));
    }
    // As in Kafka, an existing topic takes precedence over invalid settings. With valid settings the metadata leader
    // decides, because this node may not have seen a recent deletion yet.
    let (command, config, options, targets) = checked.map_err(|invalid| match state.topic_named(&name) {
        Some(_) => errors::of_refusal(&MetadataRefusal::TopicExists(name.clone())).into(),
        None => invalid,
    })?;
    if validate_only {
        return dry_run(&state, &command, deadline).await.map(|()| (0, config, options));
    }
    let request = WithOptions { topic: CreateTopicRequest { name, config }, options: changes };
    let created = create_with_leaders(joined, names.access(), request, deadline).await?;
    assignments::apply(joined, names.access(), created.id, targets, deadline).await?;
    Ok((names.uuid(&joined.metadata.state(), created.id), created.config, options))
}

/// Returns the options of a new topic. As in Kafka, the last of several values counts.
fn changes(topic: &CreateTopicsRequestTopic) -> TopicOptionChanges {
    let given = topic.configs.iter().filter_map(|config| Some((&config.name, config.value.as_ref()?)));
    let last: BTreeMap<_, _> = given.collect();
    last.into_iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect()
}

/// Checks the replica assignment, if there is one.
async fn targets(joined: &JoinedNode, topic: &CreateTopicsRequestTopic) -> Result<Targets, KafkaError> {
    let Some(first) = topic.assignments.first() else { return Ok(Targets::new()) };
    if (topic.num_partitions, topic.replication_factor) != (-1, -1) {
        let message = "with a replica assignment, the partition count and the replication factor must be -1";
        return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, message));
    }
    let by_index: BTreeMap<_, _> =
        topic.assignments.iter().map(|one| (one.partition_index, &one.broker_ids[..])).collect();
    if !by_index.keys().copied().eq((0..).take(topic.assignments.len())) {
        return Err(assignments::invalid("the assignment must list each partition once, numbered from 0 without gaps"));
    }
    assignments::check(joined, 0, &Vec::from_iter(by_index.into_values()), first.broker_ids.len() as u32).await
}

fn config(topic: &CreateTopicsRequestTopic, nodes: usize) -> Result<TopicConfig, KafkaError> {
    if let Some(config) = topic.configs.iter().find(|config| config.value.is_none()) {
        return Err(invalid_config(format!("{} has no value; omit it to get the default", config.name)));
    }
    let mut config = TopicConfig {
        partitions: PARTITIONS_ON_FIRST_USE,
        replication_factor: own_replication_factor(nodes),
        ..topic_configs::defaults()
    };
    if let Some(first) = topic.assignments.first() {
        config.partitions = topic.assignments.len() as u32;
        config.replication_factor = first.broker_ids.len() as u32;
    }
    // -1 selects the default, which nodes report as num.partitions. Other negative numbers are invalid, like 0.
    if topic.num_partitions != -1 {
        config.partitions = u32::try_from(topic.num_partitions).unwrap_or(0);
    }
    if topic.replication_factor != -1 {
        config.replication_factor = u32::try_from(topic.replication_factor).unwrap_or(0);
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

fn configs(config: &TopicConfig, options: &TopicOptions, with_defaults: bool) -> Vec<CreateTopicsResponseConfig> {
    let described =
        options.values(config).filter(|value| with_defaults || value.is_set).map(|value| CreateTopicsResponseConfig {
            config_source: topic_configs::source(&value),
            name: value.option.name.to_owned(),
            value: Some(value.value),
            ..CreateTopicsResponseConfig::default()
        });
    described.collect()
}
