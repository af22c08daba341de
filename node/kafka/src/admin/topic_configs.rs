//! Topic settings under their Kafka config names.

use std::time::Duration;

use quorate_cluster_config::TopicConfig;
use quorate_kafka_protocol::ErrorCode;

use crate::wire::error::KafkaError;

/// Kafka configs that have a fixed value in Quorate. A client may set them to that value.
const FIXED: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("compression.type", "producer"), ("message.timestamp.type", "CreateTime")];

/// Config sources.
pub(super) const SOURCE_TOPIC: i8 = 1;
pub(super) const SOURCE_DEFAULT: i8 = 5;

/// Returns the defaults for Kafka clients. As in Kafka, there is no size limit: a client that sets only `retention.ms`
/// expects its records to be kept for that long.
pub(super) fn defaults() -> TopicConfig {
    TopicConfig { retention_bytes: None, ..TopicConfig::default() }
}

/// Applies a config from a client to `config`.
pub(super) fn set(config: &mut TopicConfig, name: &str, value: &str) -> Result<(), KafkaError> {
    let invalid = |message: String| KafkaError::new(ErrorCode::INVALID_CONFIG, message);
    if let Some((_, fixed)) = FIXED.iter().find(|(known, _)| *known == name) {
        return match value == *fixed {
            true => Ok(()),
            false => Err(invalid(format!("{name} must be {fixed}; {value} is not supported"))),
        };
    }
    let number =
        || value.parse::<u64>().map_err(|_| invalid(format!("{name} is {value:?}, which is not a valid number")));
    match name {
        "retention.ms" => config.retention_time = unlimited(value, number)?.map(Duration::from_millis),
        "retention.bytes" => config.retention_bytes = unlimited(value, number)?,
        "segment.bytes" => config.segment_bytes = number()?,
        "min.insync.replicas" => {
            let (majority, replicas) = (majority(config), config.replication_factor);
            if number()? != u64::from(majority) {
                return Err(invalid(format!(
                    "{name} is {value}, but a write always needs a majority of the replicas, here {majority} of \
                     {replicas}: set it to {majority} or omit it"
                )));
            }
        }
        _ => return Err(invalid(format!("the configuration {name} is not supported"))),
    }
    Ok(())
}

fn majority(config: &TopicConfig) -> u32 {
    config.replication_factor / 2 + 1
}

fn unlimited(value: &str, number: impl Fn() -> Result<u64, KafkaError>) -> Result<Option<u64>, KafkaError> {
    if value == "-1" { Ok(None) } else { number().map(Some) }
}

/// A topic config as it is reported to clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Setting {
    pub(super) name: &'static str,
    pub(super) value: String,
    /// Kafka's code for the type of the value.
    pub(super) config_type: i8,
    /// True if the value cannot be changed after the topic is created.
    pub(super) read_only: bool,
    pub(super) documentation: &'static str,
}

impl Setting {
    /// Returns the config source to report. A topic does not record whether a value was set explicitly.
    pub(super) fn source(&self, default: &Self) -> i8 {
        if self.value == default.value { SOURCE_DEFAULT } else { SOURCE_TOPIC }
    }
}

const STRING: i8 = 2;
const INTEGER: i8 = 3;
const LONG: i8 = 5;
const LIST: i8 = 7;

/// Returns the default of each config of a topic, in the order of [`list`].
pub(super) fn list_defaults(config: &TopicConfig) -> impl Iterator<Item = Setting> + use<> {
    let TopicConfig { partitions, replication_factor, .. } = *config;
    list(&TopicConfig { partitions, replication_factor, ..defaults() }).into_iter()
}

/// Returns the configs of a topic under their Kafka names.
pub(super) fn list(config: &TopicConfig) -> [Setting; 7] {
    let or_unlimited = |value: Option<u128>| value.map_or_else(|| "-1".to_owned(), |value| value.to_string());
    let [cleanup, compression, timestamps] = FIXED.map(|(name, value)| (name, value.to_owned()));
    let time = ("retention.ms", or_unlimited(config.retention_time.map(|time| time.as_millis())));
    let bytes = ("retention.bytes", or_unlimited(config.retention_bytes.map(u128::from)));
    let segment = ("segment.bytes", config.segment_bytes.to_string());
    let in_sync = ("min.insync.replicas", majority(config).to_string());
    [
        (time, LONG, false, "The retention time in milliseconds, or -1 for unlimited."),
        (bytes, LONG, false, "The retention size per partition in bytes, or -1 for unlimited."),
        (segment, INTEGER, true, "The segment size in bytes. Retention deletes whole segments."),
        (cleanup, LIST, true, "Old records are deleted. Compaction is not supported."),
        (compression, STRING, true, "Batches keep the compression that the producer chose."),
        (timestamps, STRING, true, "Records keep the timestamps that the producer set."),
        (in_sync, INTEGER, true, "A write always needs a majority of the replicas."),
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
    fn listed_configs_can_be_set() {
        let unlimited = TopicConfig { retention_time: None, retention_bytes: None, ..TopicConfig::default() };
        for config in [TopicConfig { segment_bytes: 1 << 20, ..TopicConfig::default() }, unlimited] {
            let mut copy = TopicConfig::default();
            list(&config).iter().for_each(|setting| set(&mut copy, setting.name, &setting.value).unwrap());
            assert_eq!(copy, config);
        }
    }

    #[test]
    fn min_insync_replicas_is_the_majority() {
        for (replication_factor, majority) in [(1, "1"), (2, "2"), (3, "2"), (5, "3")] {
            let mut config = TopicConfig { replication_factor, ..TopicConfig::default() };
            let is_wanted = |setting: &Setting| setting.name == "min.insync.replicas";
            let listed = list(&config).into_iter().find(is_wanted).unwrap();
            assert_eq!((listed.value.as_str(), listed.read_only), (majority, true));
            assert_eq!(list_defaults(&config).find(is_wanted), Some(listed));
            for value in ["1", "2", "3"] {
                assert_eq!(set(&mut config, "min.insync.replicas", value).is_ok(), value == majority, "{value}");
            }
        }
    }

    #[test]
    fn errors_name_the_unsupported_config() {
        for (name, value) in [("cleanup.policy", "compact"), ("min.insync.replicas", "3"), ("retention.ms", "soon")] {
            let error = set(&mut TopicConfig::default(), name, value).unwrap_err();
            assert!(error.code == ErrorCode::INVALID_CONFIG && error.message.unwrap().contains(name));
        }
    }
}
