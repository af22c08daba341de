//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.

use std::sync::Arc;

use quorate_cluster_config::TopicOptionChanges;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        AlterConfigsRequest, AlterConfigsResponse, AlterConfigsResponseResource, DescribeConfigsRequest,
        DescribeConfigsRequestResource, DescribeConfigsResponse, DescribeConfigsResponseResource,
        IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    },
};
use quorate_node_cluster::JoinedNode;

use super::{
    other_configs::{self, TOPIC},
    topic_configs::{self, DELETE, Operation, SET},
};
use crate::{
    session::{Session, names::Names},
    wire::{
        EncodedResponse,
        error::KafkaError,
        frames::Frame,
        request_limits::{self, distinct, reject_duplicates},
    },
};

/// The estimated size of one topic's configs in a response, in bytes.
const RESOURCE_BYTES: usize = 8 << 10;

/// Handles DescribeConfigs and encodes the response.
pub(crate) async fn describe(session: &Session, joined: &JoinedNode, frame: Frame) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<DescribeConfigsRequest>()?;
    request_limits::check_count(request.resources.iter().map(|_| 0))?;
    let resources = distinct(request.resources, |resource| (resource.resource_type, resource.resource_name.clone()));
    let claim = session.memory().extend(claim, resources.len() * RESOURCE_BYTES).await?;
    let response = described(joined, &session.names, DescribeConfigsRequest { resources, ..request });
    session.memory().encode_claimed(&header, session.throttled(response), claim).await
}

fn described(joined: &JoinedNode, names: &Names, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let synonyms = request.include_synonyms;
    let documentation = request.include_documentation;
    let results = request.resources.into_iter().map(|resource| {
        let described = match resource.resource_type {
            TOPIC => topic_configs::describe(joined, names, &resource.resource_name, synonyms, documentation),
            other => other_configs::describe(joined, names, other, &resource.resource_name, synonyms),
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

/// Handles AlterConfigs, which replaces all configs: those that the request omits are reset to their defaults.
pub(crate) async fn replace(
    joined: &Arc<JoinedNode>,
    names: &Names,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let mut responses = Vec::with_capacity(request.resources.len());
    for (unique, resource) in reject_duplicates(request.resources, |one| (one.resource_type, one.resource_name.clone()))
    {
        let given = resource.configs.iter();
        let operations: Vec<_> = given.map(|config| (config.name.as_str(), SET, config.value.as_deref())).collect();
        let changes = TopicOptionChanges::new().reset_others();
        let target = Target { resource_type: resource.resource_type, resource_name: resource.resource_name, unique };
        responses.push(change_resource(joined, names, target, changes, &operations, request.validate_only).await);
    }
    AlterConfigsResponse { responses, ..AlterConfigsResponse::default() }
}

/// Handles IncrementalAlterConfigs, which changes only the configs in the request.
pub(crate) async fn change(
    joined: &Arc<JoinedNode>,
    names: &Names,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let mut responses = Vec::with_capacity(request.resources.len());
    for (unique, resource) in reject_duplicates(request.resources, |one| (one.resource_type, one.resource_name.clone()))
    {
        let given = resource.configs.iter();
        let operations: Vec<_> =
            given.map(|config| (config.name.as_str(), config.config_operation, config.value.as_deref())).collect();
        let changes = TopicOptionChanges::new();
        let target = Target { resource_type: resource.resource_type, resource_name: resource.resource_name, unique };
        responses.push(change_resource(joined, names, target, changes, &operations, request.validate_only).await);
    }
    IncrementalAlterConfigsResponse { responses, ..IncrementalAlterConfigsResponse::default() }
}

/// A resource whose configs a request changes.
struct Target {
    resource_type: i8,
    resource_name: String,
    /// An error if the request names the resource more than once.
    unique: Result<(), KafkaError>,
}

async fn change_resource(
    joined: &Arc<JoinedNode>,
    names: &Names,
    target: Target,
    changes: TopicOptionChanges,
    operations: &[Operation<'_>],
    validate_only: bool,
) -> AlterConfigsResponseResource {
    let Target { resource_type, resource_name, unique } = target;
    let changed = match resource_type {
        _ if unique.is_err() => unique,
        TOPIC => topic_configs::change(joined, names, &resource_name, changes, operations, validate_only).await,
        other => {
            let first_set = operations.iter().find(|(_, operation, _)| *operation != DELETE).map(|(name, ..)| *name);
            other_configs::alter(joined, names, other, &resource_name, first_set)
        }
    };
    let (error_code, error_message) = match changed {
        Ok(()) => (ErrorCode::NONE, None),
        Err(KafkaError { code, message }) => (code, message),
    };
    AlterConfigsResponseResource { error_code, error_message, resource_type, resource_name }
}
