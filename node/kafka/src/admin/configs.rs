//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.

use std::sync::Arc;

use quorate_cluster_config::TopicConfig;
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        AlterConfigsRequest, AlterConfigsResponse, AlterConfigsResponseResource, DescribeConfigsRequest,
        DescribeConfigsRequestResource, DescribeConfigsResponse, DescribeConfigsResponseConfig,
        DescribeConfigsResponseResource, DescribeConfigsResponseSynonym, IncrementalAlterConfigsRequest,
        IncrementalAlterConfigsRequestConfig, IncrementalAlterConfigsResponse,
    },
};
use quorate_metadata::{TopicAlteration, TopicRow};
use quorate_node_cluster::Member;

use super::{
    alter_topic::alter,
    other_configs::{self, TOPIC},
    topic_configs::{self, SOURCE_DEFAULT, SOURCE_TOPIC, Setting},
};
use crate::{
    session::{Session, names::Names},
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, default_deadline, distinct},
    },
};

/// IncrementalAlterConfigs operations.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// The estimated size of one topic's configs in a response, in bytes.
const RESOURCE_BYTES: usize = 1 << 10;

/// Handles DescribeConfigs and encodes the response.
pub(crate) async fn describe(session: &Session, member: &Member, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<DescribeConfigsRequest>()?;
    request_limits::check_count(request.resources.iter().map(|_| 0))?;
    let resources = distinct(request.resources, |resource| (resource.resource_type, resource.resource_name.clone()));
    let claim = session.memory().extend(claim, resources.len() * RESOURCE_BYTES).await?;
    let response = described(member, &session.names, DescribeConfigsRequest { resources, ..request });
    session.memory().encode_claimed(&header, session.throttled(response), claim).await
}

fn described(member: &Member, names: &Names, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let (synonyms, documentation) = (request.include_synonyms, request.include_documentation);
    let results = request.resources.into_iter().map(|resource| {
        let described = match resource.resource_type {
            TOPIC => describe_topic(member, names, &resource.resource_name, synonyms, documentation),
            other => other_configs::describe(member, names, (other, &resource.resource_name), synonyms),
        };
        let DescribeConfigsRequestResource { resource_type, resource_name, configuration_keys } = resource;
        let response = DescribeConfigsResponseResource {
            resource_type,
            resource_name,
            ..DescribeConfigsResponseResource::default()
        };
        match described {
            Ok(mut configs) => {
                // As in Kafka, an empty list selects all configs.
                let keys = configuration_keys.unwrap_or_default();
                configs.retain(|config| keys.is_empty() || keys.contains(&config.name));
                DescribeConfigsResponseResource { configs, ..response }
            }
            Err(KafkaError { code, message }) => {
                DescribeConfigsResponseResource { error_code: code, error_message: message, ..response }
            }
        }
    });
    DescribeConfigsResponse { results: results.collect(), ..DescribeConfigsResponse::default() }
}

fn describe_topic(
    member: &Member,
    names: &Names,
    name: &str,
    synonyms: bool,
    documentation: bool,
) -> Result<Vec<DescribeConfigsResponseConfig>, KafkaError> {
    let state = member.metadata.state();
    let config = &names.find(&state, name, 0, ApiKey::DescribeConfigs)?.config;
    let described = |(own, default): (Setting, Setting)| {
        let config_source = own.source(&default);
        let synonym = |value: &str, source| DescribeConfigsResponseSynonym {
            name: own.name.to_owned(),
            value: Some(value.to_owned()),
            source,
        };
        let own_synonym = (config_source == SOURCE_TOPIC).then(|| synonym(&own.value, SOURCE_TOPIC));
        let all = own_synonym.into_iter().chain([synonym(&default.value, SOURCE_DEFAULT)]);
        DescribeConfigsResponseConfig {
            name: own.name.to_owned(),
            synonyms: if synonyms { all.collect() } else { Vec::new() },
            value: Some(own.value),
            read_only: own.read_only,
            config_source,
            config_type: own.config_type,
            documentation: documentation.then(|| own.documentation.to_owned()),
            ..DescribeConfigsResponseConfig::default()
        }
    };
    Ok(topic_configs::list(config).into_iter().zip(topic_configs::list_defaults(config)).map(described).collect())
}

/// Handles AlterConfigs, which replaces all configs: those that the request omits are reset to their defaults.
pub(crate) async fn replace(member: &Arc<Member>, names: &Names, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let mut responses = Vec::with_capacity(request.resources.len());
    for resource in request.resources {
        let change = |topic: &TopicRow| {
            let mut config = topic.config.clone();
            for setting in topic_configs::list_defaults(&topic.config).filter(|setting| !setting.read_only) {
                topic_configs::set(&mut config, setting.name, &setting.value)?;
            }
            for setting in &resource.configs {
                if let Some(value) = &setting.value {
                    topic_configs::set(&mut config, &setting.name, value)?;
                }
            }
            Ok(config)
        };
        let target = (resource.resource_type, resource.resource_name);
        let first_set = resource.configs.iter().find(|setting| setting.value.is_some()).map(|setting| &*setting.name);
        responses.push(change_resource(member, names, target, first_set, change, request.validate_only).await);
    }
    AlterConfigsResponse { responses, ..AlterConfigsResponse::default() }
}

/// Handles IncrementalAlterConfigs, which changes only the configs in the request.
pub(crate) async fn change(
    member: &Arc<Member>,
    names: &Names,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let mut responses = Vec::with_capacity(request.resources.len());
    for resource in request.resources {
        let change = |topic: &TopicRow| {
            let mut config = topic.config.clone();
            resource.configs.iter().try_for_each(|setting| change_one(&mut config, setting))?;
            Ok(config)
        };
        let target = (resource.resource_type, resource.resource_name);
        let first_set =
            resource.configs.iter().find(|one| one.config_operation != DELETE).map(|setting| &*setting.name);
        responses.push(change_resource(member, names, target, first_set, change, request.validate_only).await);
    }
    IncrementalAlterConfigsResponse { responses, ..IncrementalAlterConfigsResponse::default() }
}

fn change_one(config: &mut TopicConfig, setting: &IncrementalAlterConfigsRequestConfig) -> Result<(), KafkaError> {
    let name = &setting.name;
    let invalid = |message: String| KafkaError::new(ErrorCode::INVALID_CONFIG, message);
    match (setting.config_operation, &setting.value) {
        (SET, Some(value)) => topic_configs::set(config, name, value),
        (SET, None) => Err(invalid(format!("{name} has no value"))),
        (DELETE, _) => {
            let default = topic_configs::list_defaults(config).find(|default| default.name == name);
            let default = default.ok_or_else(|| invalid(format!("the configuration {name} is not supported")))?;
            topic_configs::set(config, name, &default.value)
        }
        _ => Err(invalid(format!("{name} supports only the SET and DELETE operations, not APPEND or SUBTRACT"))),
    }
}

async fn change_resource(
    member: &Arc<Member>,
    names: &Names,
    (resource_type, resource_name): (i8, String),
    first_set: Option<&str>,
    change: impl FnOnce(&TopicRow) -> Result<TopicConfig, KafkaError>,
    validate_only: bool,
) -> AlterConfigsResponseResource {
    let changed = match resource_type {
        TOPIC => change_topic(member, names, &resource_name, change, validate_only).await,
        other => other_configs::alter(member, names, (other, &resource_name), first_set),
    };
    let (error_code, error_message) = match changed {
        Ok(()) => (ErrorCode::NONE, None),
        Err(KafkaError { code, message }) => (code, message),
    };
    AlterConfigsResponseResource { error_code, error_message, resource_type, resource_name }
}

async fn change_topic(
    member: &Arc<Member>,
    names: &Names,
    name: &str,
    change: impl FnOnce(&TopicRow) -> Result<TopicConfig, KafkaError>,
    validate_only: bool,
) -> Result<(), KafkaError> {
    let state = member.metadata.state();
    let topic = names.find(&state, name, 0, ApiKey::AlterConfigs)?;
    let wanted = change(topic)?;
    if wanted.segment_bytes != topic.config.segment_bytes {
        let message = "segment.bytes is set when a topic is created, and cannot be changed";
        return Err(KafkaError::new(ErrorCode::INVALID_CONFIG, message));
    }
    wanted.validate().map_err(|error| KafkaError::new(ErrorCode::INVALID_CONFIG, error.to_string()))?;
    let alteration = TopicAlteration {
        retention_time: Some(wanted.retention_time),
        retention_bytes: Some(wanted.retention_bytes),
        ..TopicAlteration::default()
    };
    alter(member, names.access(), topic, alteration, validate_only, default_deadline()).await
}
