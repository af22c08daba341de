//! Translates between Kafka's topic configs and topic options.

use std::sync::Arc;

use quorate_cluster_config::{
    TopicConfig, TopicOptionChanges, TopicOptions,
    topic_options::{OptionType, OptionValue, TopicOption, TopicOptionError},
};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{DescribeConfigsResponseConfig, DescribeConfigsResponseSynonym},
};
use quorate_metadata::TopicAlteration;
use quorate_node_cluster::JoinedNode;

use super::alter_topic::alter;
use crate::{
    session::names::Names,
    wire::{error::KafkaError, request_limits::default_deadline},
};

/// Config sources.
const SOURCE_TOPIC: i8 = 1;
const SOURCE_DEFAULT: i8 = 5;

/// IncrementalAlterConfigs operations.
pub(super) const SET: i8 = 0;
pub(super) const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// A change of one config: its name, the operation and the value.
pub(super) type Operation<'a> = (&'a str, i8, Option<&'a str>);

/// Returns the defaults for Kafka clients. As in Kafka, there is no size limit: a client that sets only `retention.ms`
/// expects its records to be kept for that long.
pub(super) fn defaults() -> TopicConfig {
    TopicConfig { retention_bytes: None, ..TopicConfig::default() }
}

pub(super) fn invalid_config(error: impl ToString) -> KafkaError {
    KafkaError::new(ErrorCode::INVALID_CONFIG, error.to_string())
}

/// Returns the config source to report.
pub(super) fn source(value: &OptionValue) -> i8 {
    if value.is_set { SOURCE_TOPIC } else { SOURCE_DEFAULT }
}

/// Returns Kafka's code for the type of a value.
fn config_type(value_type: OptionType) -> i8 {
    match value_type {
        OptionType::Boolean => 1,
        OptionType::Int(..) => 3,
        OptionType::Long(_) => 5,
        OptionType::Ratio => 6,
        list if list.is_list() => 7,
        _ => 2,
    }
}

/// Returns the defaults of topics as broker configs: their names, types and values.
pub(super) fn broker_defaults(replication_factor: u32) -> Vec<(&'static str, i8, String)> {
    let config = TopicConfig { replication_factor, ..defaults() };
    let as_broker_config =
        |value: OptionValue| Some((value.option.broker_synonym?, config_type(value.option.value_type), value.default));
    TopicOptions::EMPTY.values(&config).filter_map(as_broker_config).collect()
}

/// Returns all configs of a topic.
pub(super) fn describe(
    joined: &JoinedNode,
    names: &Names,
    name: &str,
    synonyms: bool,
    documentation: bool,
) -> Result<Vec<DescribeConfigsResponseConfig>, KafkaError> {
    let state = joined.metadata.state();
    let topic = names.find(&state, name, 0, ApiKey::DescribeConfigs)?;
    let described = |value: OptionValue| DescribeConfigsResponseConfig {
        name: value.option.name.to_owned(),
        synonyms: if synonyms { synonyms_of(&value) } else { Vec::new() },
        config_source: source(&value),
        config_type: config_type(value.option.value_type),
        documentation: documentation.then(|| value.option.description.to_owned()),
        value: Some(value.value),
        ..DescribeConfigsResponseConfig::default()
    };
    Ok(state.topic_options(topic.id).values(&topic.config).map(described).collect())
}

/// Returns the sources of a value in order of precedence. As in Kafka, the default has the name of the broker config.
fn synonyms_of(value: &OptionValue) -> Vec<DescribeConfigsResponseSynonym> {
    let own = value.is_set.then_some((value.option.name, &value.value, SOURCE_TOPIC));
    let default = value.option.broker_synonym.map(|name| (name, &value.default, SOURCE_DEFAULT));
    let synonym = |(name, value, source): (&str, &String, i8)| DescribeConfigsResponseSynonym {
        name: name.to_owned(),
        value: Some(value.clone()),
        source,
    };
    own.into_iter().chain(default).map(synonym).collect()
}

/// Changes configs of a topic, in addition to `changes`. With `validate_only`, only checks that this would succeed.
pub(super) async fn change(
    joined: &Arc<JoinedNode>,
    names: &Names,
    name: &str,
    mut changes: TopicOptionChanges,
    operations: &[Operation<'_>],
    validate_only: bool,
) -> Result<(), KafkaError> {
    let state = joined.metadata.state();
    let topic = names.find(&state, name, 0, ApiKey::AlterConfigs)?;
    for &(name, operation, value) in operations {
        let option = TopicOption::named(name).map_err(invalid_config)?;
        if changes.names(name) {
            let repeated = TopicOptionError::Repeated(name.to_owned());
            return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, repeated.to_string()));
        }
        changes = match (operation, value) {
            (DELETE, _) => changes.reset(name),
            (SET, Some(value)) => changes.set(name, value),
            (APPEND | SUBTRACT, Some(items)) if option.value_type.is_list() => {
                let current = state.topic_options(topic.id).value(option, &topic.config);
                changes.set(name, edit_list(&current.map(|list| list.value).unwrap_or_default(), operation, items))
            }
            (SET | APPEND | SUBTRACT, None) => {
                return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, format!("{name} has no value")));
            }
            _ => return Err(invalid_config(format!("{name} does not support this operation; use SET or DELETE"))),
        };
    }
    let altered =
        alter(joined, names.access(), topic, TopicAlteration::default(), changes, validate_only, default_deadline());
    altered.await.map_err(|error| match error.code {
        ErrorCode::INVALID_REQUEST if !topic.name.is_system() => {
            KafkaError { code: ErrorCode::INVALID_CONFIG, ..error }
        }
        _ => error,
    })
}

/// Appends items to a list, or subtracts them. Duplicates are removed when the value is parsed.
fn edit_list(list: &str, operation: i8, items: &str) -> String {
    let items = || items.split(',').map(str::trim);
    let kept = list.split(',').filter(|kept| operation == APPEND || !items().any(|item| item == *kept));
    let all = kept.chain(items().filter(|_| operation == APPEND)).filter(|item| !item.is_empty());
    all.fold(String::new(), |list, item| if list.is_empty() { item.to_owned() } else { list + "," + item })
}
