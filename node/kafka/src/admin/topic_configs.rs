//! The settings of topics under the names that Kafka has for them.

use std::time::Duration;

use quorate_cluster_config::TopicConfig;
use quorate_kafka_protocol::ErrorCode;

use crate::wire::error::KafkaError;

/// Settings of Kafka's that have one value here. A client may name it.
const FIXED: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("compression.type", "producer"), ("message.timestamp.type", "CreateTime")];

/// Takes over a setting that a client has given.
pub(super) fn set(config: &mut TopicConfig, name: &str, value: &str) -> Result<(), KafkaError> {
    let invalid = |message: String| KafkaError::new(ErrorCode::INVALID_CONFIG, message);
    if let Some((_, fixed)) = FIXED.iter().find(|(known, _)| *known == name) {
        return match value == *fixed {
            true => Ok(()),
            false => Err(invalid(format!("{name} is always {fixed} here; {value} is not supported"))),
        };
    }
    let number = || value.parse::<u64>().map_err(|_| invalid(format!("{name} is {value:?}, which is no valid number")));
    match name {
        "retention.ms" => config.retention_time = unlimited(value, number)?.map(Duration::from_millis),
        "retention.bytes" => config.retention_bytes = unlimited(value, number)?,
        "segment.bytes" => config.segment_bytes = number()?,
        _ => return Err(invalid(format!("the configuration {name} is not supported"))),
    }
    Ok(())
}

fn unlimited(value: &str, number: impl Fn() -> Result<u64, KafkaError>) -> Result<Option<u64>, KafkaError> {
    if value == "-1" { Ok(None) } else { number().map(Some) }
}

/// A setting of a topic as clients are told of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Setting {
    pub(super) name: &'static str,
    pub(super) value: String,
    /// Kafka's number for the type of the value.
    pub(super) config_type: i8,
    /// Whether the value stays as it was when the topic was created.
    pub(super) read_only: bool,
    pub(super) documentation: &'static str,
}

const TEXT: i8 = 2;
const INTEGER: i8 = 3;
const LONG: i8 = 5;
const LIST: i8 = 7;

/// The settings of a topic, by Kafka's names.
pub(super) fn list(config: &TopicConfig) -> [Setting; 6] {
    let or_unlimited = |value: Option<u128>| value.map_or_else(|| "-1".to_owned(), |value| value.to_string());
    let [cleanup, compression, timestamps] = FIXED.map(|(name, value)| (name, value.to_owned()));
    let time = ("retention.ms", or_unlimited(config.retention_time.map(|time| time.as_millis())));
    let bytes = ("retention.bytes", or_unlimited(config.retention_bytes.map(u128::from)));
    let segment = ("segment.bytes", config.segment_bytes.to_string());
    [
        (time, LONG, false, "How long records are kept, in milliseconds; -1: for ever."),
        (bytes, LONG, false, "How many bytes each partition keeps; -1: all."),
        (segment, INTEGER, true, "The size of the files that old records are deleted with."),
        (cleanup, LIST, true, "Old records are deleted. There is no compaction."),
        (compression, TEXT, true, "Batches stay as producers have compressed them."),
        (timestamps, TEXT, true, "Records keep the timestamps of their producers."),
    ]
    .map(|((name, value), config_type, read_only, documentation)| Setting {
        name,
        value,
        config_type,
        read_only,
        documentation,
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn what_is_listed_can_be_set() {
        let unlimited = TopicConfig { retention_time: None, retention_bytes: None, ..TopicConfig::default() };
        for config in [TopicConfig { segment_bytes: 1 << 20, ..TopicConfig::default() }, unlimited] {
            let mut copy = TopicConfig::default();
            list(&config).iter().for_each(|setting| set(&mut copy, setting.name, &setting.value).unwrap());
            assert_eq!(copy, config);
        }
    }

    #[test]
    fn what_is_not_supported_is_refused_by_name() {
        for (name, value) in [("cleanup.policy", "compact"), ("min.insync.replicas", "2"), ("retention.ms", "soon")] {
            let refused = set(&mut TopicConfig::default(), name, value).unwrap_err();
            assert!(refused.code == ErrorCode::INVALID_CONFIG && refused.message.unwrap().contains(name));
        }
    }
}
