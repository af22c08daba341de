//! The configurations of resources other than topics, and ListConfigResources.
//!
//! All of them are read-only: they report the node's configuration and Quorate's fixed behavior under Kafka's names.

use quorate_cluster_config::{Address, Name, limits};
use quorate_coordinator::{HEARTBEAT_INTERVAL, SESSION_TIMEOUT};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        DescribeConfigsResponseConfig, DescribeConfigsResponseSynonym, ListConfigResourcesRequest,
        ListConfigResourcesResponse, ListConfigResourcesResponseResource,
    },
};
use quorate_metadata::{GroupAccess, MetadataState};
use quorate_node_broker::access::Requirement;
use quorate_node_cluster::{Cleaner, JoinedNode, replication_factor};
use tracing::level_filters::LevelFilter;

use super::{log_dirs, topic_configs};
use crate::{
    session::names::{Names, broker},
    wire::error::KafkaError,
};

/// Resource types.
pub(super) const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;
const RESOURCE_TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

/// Config sources: the node's configuration, a built-in value, and a logger.
const STATIC: i8 = 4;
const DEFAULT: i8 = 5;
const LOGGER: i8 = 6;

/// Config types.
const BOOLEAN: i8 = 1;
const STRING: i8 = 2;
const INT: i8 = 3;
const LONG: i8 = 5;
const DOUBLE: i8 = 6;
const LIST: i8 = 7;

/// The name, type and value of a configuration.
type Setting = (&'static str, i8, String);

/// Returns the configurations of a resource that is not a topic.
pub(super) fn describe(
    joined: &JoinedNode,
    names: &Names,
    resource_type: i8,
    name: &str,
    with_synonyms: bool,
) -> Result<Vec<DescribeConfigsResponseConfig>, KafkaError> {
    let state = joined.metadata.state();
    check_access(&state, names, resource_type, name, ApiKey::DescribeConfigs)?;
    let from = |source: i8, settings: Vec<Setting>| {
        settings.into_iter().map(move |(name, config_type, value)| {
            let name = name.to_owned();
            let value = Some(value);
            let synonym = DescribeConfigsResponseSynonym { name: name.clone(), value: value.clone(), source };
            DescribeConfigsResponseConfig {
                name,
                value,
                read_only: true,
                config_source: source,
                synonyms: with_synonyms.then_some(synonym).into_iter().collect(),
                config_type,
                ..DescribeConfigsResponseConfig::default()
            }
        })
    };
    match resource_type {
        GROUP => Ok(from(DEFAULT, of_groups()).collect()),
        // There are no client metrics subscriptions, and no dynamic defaults for all brokers.
        CLIENT_METRICS => Ok(Vec::new()),
        BROKER if name.is_empty() => Ok(Vec::new()),
        _ if name != joined.identity.node.to_string() => {
            let us = joined.identity.node;
            let message = format!("this is node {us}: request the configuration of a broker from that broker");
            Err(KafkaError::new(ErrorCode::INVALID_REQUEST, message))
        }
        BROKER => Ok(from(STATIC, of_node(joined, &state)).chain(from(DEFAULT, built_in(&state))).collect()),
        _ => Ok(from(LOGGER, vec![("root", STRING, LevelFilter::current().to_string().to_uppercase())]).collect()),
    }
}

/// Handles a request to alter a resource that is not a topic. Nothing is ever set, so only a request that sets nothing
/// succeeds. Kafka's reassignment tool sends one to remove its throttles. `first_set` is the first name that it sets.
pub(super) fn alter(
    joined: &JoinedNode,
    names: &Names,
    resource_type: i8,
    resource_name: &str,
    first_set: Option<&str>,
) -> Result<(), KafkaError> {
    check_access(&joined.metadata.state(), names, resource_type, resource_name, ApiKey::AlterConfigs)?;
    let Some(name) = first_set else { return Ok(()) };
    let message = match resource_type {
        BROKER if name.contains("throttled") || name.starts_with("replica.alter.log.dirs") => {
            "clients cannot set throttles: the node setting raft.catch_up_bytes_per_second limits all reassignments"
        }
        GROUP => "group configurations cannot be set: all groups use the same values",
        CLIENT_METRICS => "client metrics subscriptions are not supported: nodes do not collect the metrics of clients",
        _ => "clients cannot alter broker configurations: change the node's configuration instead",
    };
    Err(KafkaError::new(ErrorCode::INVALID_REQUEST, message))
}

fn check_access(
    state: &MetadataState,
    names: &Names,
    resource_type: i8,
    name: &str,
    api: ApiKey,
) -> Result<(), KafkaError> {
    if !RESOURCE_TYPES.contains(&resource_type) {
        return Err(KafkaError::new(
            ErrorCode::INVALID_REQUEST,
            format!("{resource_type} is not a valid resource type"),
        ));
    }
    if resource_type != GROUP {
        return names.check_cluster(state, api);
    }
    let group =
        Name::parse_group(name).map_err(|error| KafkaError::new(ErrorCode::INVALID_GROUP_ID, error.to_string()))?;
    let needed = if api == ApiKey::DescribeConfigs { GroupAccess::See } else { GroupAccess::Manage };
    let allowed = names.access().check(state, Requirement::Group(&group, needed));
    allowed.map_err(|error| KafkaError { code: ErrorCode::GROUP_AUTHORIZATION_FAILED, ..error.into() })
}

/// Returns the broker configurations that depend on the node or its cluster.
fn of_node(joined: &JoinedNode, state: &MetadataState) -> Vec<Setting> {
    let config = &joined.config;
    let id = joined.identity.node.to_string();
    let listeners = |first: &Address, is_advertised: bool| {
        let further = config.listeners.iter().map(|listener| {
            format!("{}://{}", listener.name, if is_advertised { listener.advertised() } else { &listener.listen })
        });
        [format!("CLIENT://{first}")].into_iter().chain(further).collect::<Vec<_>>().join(",")
    };
    let rack = config.rack.as_ref().map(|rack| ("broker.rack", STRING, rack.to_string()));
    let cleaner_rate = match config.compaction.bytes_per_second {
        // Kafka's value for no limit.
        0 => format!("{:E}", f64::MAX),
        rate => rate.to_string(),
    };
    let settings = [
        ("broker.id", INT, id.clone()),
        ("node.id", INT, id),
        ("listeners", STRING, listeners(&config.listen, false)),
        ("advertised.listeners", STRING, listeners(config.advertised(), true)),
        ("log.dirs", STRING, log_dirs::directory(joined)),
        ("log.cleaner.backoff.ms", LONG, config.compaction.check_interval.as_millis().to_string()),
        ("log.cleaner.dedupe.buffer.size", LONG, config.compaction.memory.to_string()),
        ("log.cleaner.io.max.bytes.per.second", DOUBLE, cleaner_rate),
        ("auto.create.topics.enable", BOOLEAN, config.kafka.create_topics.to_string()),
        ("num.partitions", INT, limits::PARTITIONS_ON_FIRST_USE.to_string()),
        ("default.replication.factor", INT, replication_factor(state.staying()).to_string()),
    ];
    settings.into_iter().chain(rack).collect()
}

/// Returns the broker configurations that describe fixed behavior, and the defaults of new topics.
fn built_in(state: &MetadataState) -> Vec<Setting> {
    let sessions = limits::SESSION_TIMEOUT_BOUNDS;
    let fixed = [
        ("auto.leader.rebalance.enable", BOOLEAN, "true".to_owned()),
        ("delete.topic.enable", BOOLEAN, "true".to_owned()),
        ("group.consumer.assignors", LIST, "uniform,range".to_owned()),
        ("group.consumer.heartbeat.interval.ms", INT, HEARTBEAT_INTERVAL.as_millis().to_string()),
        ("group.consumer.max.size", INT, limits::MEMBERS_PER_GROUP_MAX.to_string()),
        ("group.consumer.session.timeout.ms", INT, SESSION_TIMEOUT.as_millis().to_string()),
        ("group.coordinator.rebalance.protocols", LIST, "classic,consumer".to_owned()),
        ("group.max.session.timeout.ms", INT, sessions.end().as_millis().to_string()),
        ("group.max.size", INT, limits::MEMBERS_PER_GROUP_MAX.to_string()),
        ("group.min.session.timeout.ms", INT, sessions.start().as_millis().to_string()),
        ("log.cleaner.enable", BOOLEAN, "true".to_owned()),
        ("log.cleaner.threads", INT, Cleaner::PASSES_AT_ONCE.to_string()),
        ("offset.metadata.max.bytes", INT, limits::OFFSET_METADATA_BYTES_MAX.to_string()),
        ("offsets.topic.num.partitions", INT, limits::COORDINATOR_GROUPS.to_string()),
    ];
    fixed.into_iter().chain(topic_configs::broker_defaults(replication_factor(state.staying()))).collect()
}

fn of_groups() -> Vec<Setting> {
    vec![
        ("consumer.heartbeat.interval.ms", INT, HEARTBEAT_INTERVAL.as_millis().to_string()),
        ("consumer.session.timeout.ms", INT, SESSION_TIMEOUT.as_millis().to_string()),
    ]
}

/// Handles ListConfigResources. As in Kafka, groups and client metrics are listed only if they have configurations of
/// their own, which here they never do.
pub(crate) async fn list(
    joined: &JoinedNode,
    names: &Names,
    version: i16,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let state = joined.metadata.state();
    let types = request.resource_types;
    let failed = |error_code| ListConfigResourcesResponse { error_code, ..ListConfigResourcesResponse::default() };
    if let Err(error) = names.check_cluster(&state, ApiKey::ListConfigResources) {
        return failed(error.code);
    }
    if !types.iter().all(|wanted| RESOURCE_TYPES.contains(wanted)) {
        return failed(ErrorCode::UNSUPPORTED_VERSION);
    }
    // Version 0 lists only client metrics.
    let is_wanted = |resource_type: i8| version > 0 && (types.is_empty() || types.contains(&resource_type));
    let mut resources = Vec::new();
    for resource_type in [BROKER, BROKER_LOGGER].into_iter().filter(|resource_type| is_wanted(*resource_type)) {
        resources.extend(state.nodes().filter_map(|node| Some((resource_type, broker(node.id)?.to_string()))));
    }
    if is_wanted(TOPIC) {
        resources.extend(names.visible_topics(&state).map(|(name, _)| (TOPIC, name)));
    }
    let listed = |(resource_type, resource_name)| ListConfigResourcesResponseResource { resource_name, resource_type };
    ListConfigResourcesResponse {
        config_resources: resources.into_iter().map(listed).collect(),
        ..failed(ErrorCode::NONE)
    }
}
