//! Topic settings in request bodies, and their conversion to a topic configuration or an alteration.

use std::collections::BTreeMap;

use quorate::{TopicAlteration, TopicConfig, TopicInfo, TopicOptionChanges};
use utoipa::ToSchema;

use super::fields::Fields;
use crate::problem::Problem;

/// The settings of a new topic. All fields are optional.
#[derive(ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "describes what `TopicConfig` reads")]
pub(super) struct TopicSettings {
    /// The number of partitions. Default: 1.
    #[schema(required = false, minimum = 1, maximum = 1000, example = 4)]
    partitions: u32,
    /// The number of replicas of each partition. Default: 3, or 1 if the cluster has fewer than 3 nodes.
    #[schema(required = false, minimum = 1, maximum = 7, example = 1)]
    replication_factor: u32,
    /// The size at which the active segment is sealed, between 1 MiB and 4 GiB. Default: `256MiB`.
    #[schema(required = false, pattern = "^([1-9][0-9]{0,2}MiB|[1-4]GiB)$", example = "256MiB")]
    segment_bytes: String,
    /// The retention time: a duration or `unlimited`. Default: `7d`; unlimited if the topic is protected, tiered, or
    /// indexed without compaction.
    #[schema(required = false, pattern = "^([1-9][0-9]{0,3}(s|m|h|d)|unlimited)$", example = "7d")]
    retention_time: String,
    /// The retention size of each partition, on each of its replicas: a size or `unlimited`. Default: `10GiB`;
    /// unlimited if the topic is compacted, indexed, protected or tiered.
    #[schema(required = false, pattern = "^([1-9][0-9]{0,3}(MiB|GiB|TiB)|unlimited)$", example = "10GiB")]
    retention_bytes: String,
    /// Topic options, which have the names and values of Kafka's topic configs.
    #[schema(required = false, example = json!({"max.message.bytes": "1048576"}))]
    options: BTreeMap<String, String>,
}

/// Changes to the settings of a topic. Omitted settings are unchanged.
#[derive(ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "describes what `TopicConfig` reads")]
pub(super) struct TopicChange {
    /// The number of partitions, which can only be increased. New records may then go to a different partition than
    /// earlier records with the same key.
    #[schema(required = false, minimum = 1, maximum = 1000, example = 4)]
    partitions: u32,
    /// The number of replicas of each partition.
    #[schema(required = false, minimum = 1, maximum = 7, example = 1)]
    replication_factor: u32,
    /// The retention time: a duration or `unlimited`.
    #[schema(required = false, pattern = "^([1-9][0-9]{0,3}(s|m|h|d)|unlimited)$", example = "30d")]
    retention_time: String,
    /// The retention size of each partition, on each of its replicas: a size or `unlimited`.
    #[schema(required = false, pattern = "^([1-9][0-9]{0,3}(MiB|GiB|TiB)|unlimited)$", example = "10GiB")]
    retention_bytes: String,
    /// The size at which the active segment is sealed, between 1 MiB and 4 GiB.
    #[schema(required = false, pattern = "^([1-9][0-9]{0,2}MiB|[1-4]GiB)$", example = "256MiB")]
    segment_bytes: String,
    /// Topic options, which have the names and values of Kafka's topic configs. `null` resets an option to its default.
    #[schema(required = false, example = json!({"max.message.bytes": "1048576"}))]
    options: BTreeMap<String, Option<String>>,
}

/// Returns the configuration of a new topic in a cluster of `nodes` nodes.
pub(super) fn new(given: &Fields<TopicSettings>, nodes: usize) -> Result<TopicConfig, Problem> {
    let mut config: TopicConfig = given.in_bytes("segment_bytes")?.parsed()?;
    // With the usual default of 3, creating a topic on a smaller cluster would fail.
    if nodes < 3 && !given.names().any(|name| name == "replication_factor") {
        config.replication_factor = 1;
    }
    config.validate().map_err(|error| Problem::malformed(error.to_string()))?;
    Ok(config)
}

/// Checks that an existing topic has the given settings. Omitted settings are ignored.
pub(super) fn agree(given: &Fields<TopicSettings>, topic: &TopicInfo) -> Result<(), Problem> {
    // No `..` in the pattern: a new setting must not compile until it is handled here.
    let TopicConfig { partitions, replication_factor, segment_bytes, retention_time, retention_bytes } =
        given.in_bytes("segment_bytes")?.parsed()?;
    for name in given.names() {
        let is_equal = match name {
            "partitions" => partitions == topic.config.partitions,
            "replication_factor" => replication_factor == topic.config.replication_factor,
            "segment_bytes" => segment_bytes == topic.config.segment_bytes,
            "retention_time" => retention_time == topic.config.retention_time,
            "retention_bytes" => retention_bytes == topic.config.retention_bytes,
            other => return Err(unhandled(other)),
        };
        if !is_equal {
            return Err(differs(topic, name));
        }
    }
    Ok(())
}

/// The error for an existing topic whose setting or option `name` is not as requested.
pub(super) fn differs(topic: &TopicInfo, name: &str) -> Problem {
    let detail = format!(
        "topic {} already exists with a different value for {name}: change it with PATCH, or choose another name",
        topic.name
    );
    Problem::new(axum::http::StatusCode::CONFLICT, "topic-exists", detail)
}

/// Converts the given settings and options to an alteration.
pub(super) fn change(given: &Fields<TopicChange>, options: &TopicOptionChanges) -> Result<TopicAlteration, Problem> {
    let to: TopicConfig = given.in_bytes("segment_bytes")?.parsed()?;
    to.validate().map_err(|error| Problem::malformed(error.to_string()))?;
    // No `..` in the pattern, as in `agree`.
    let TopicConfig { partitions, replication_factor, segment_bytes, retention_time, retention_bytes } = to;
    let change = given.names().try_fold(TopicAlteration::default().options(options), |change, name| match name {
        "partitions" => Ok(change.partitions(partitions)),
        "replication_factor" => Ok(change.replication_factor(replication_factor)),
        "segment_bytes" => Ok(change.segment_bytes(segment_bytes)),
        "retention_time" => Ok(change.retention_time(retention_time)),
        "retention_bytes" => Ok(change.retention_bytes(retention_bytes)),
        other => Err(unhandled(other)),
    })?;
    if change == TopicAlteration::default() {
        return Err(Problem::malformed(
            "no settings to change: specify at least one, for example {\"retention_time\": \"30d\"}",
        ));
    }
    Ok(change)
}

/// The error for a field that is in the schema but has no match arm. [`Fields`] has already rejected all other names.
fn unhandled(name: &str) -> Problem {
    Problem::internal(format!("the topic setting {name} is not implemented"))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use quorate::{TopicId, TopicName};

    use super::*;

    fn given<T: utoipa::PartialSchema>(body: &str) -> Fields<T> {
        Fields::read(body.as_bytes()).unwrap()
    }

    #[test]
    fn a_small_cluster_gets_topics_of_one_replica_unless_others_are_asked_for() {
        let replicas = |body, nodes| new(&given(body), nodes).unwrap().replication_factor;
        assert_eq!((replicas("", 1), replicas("", 2), replicas("", 3)), (1, 1, 3));
        assert_eq!((replicas("{\"replication_factor\": 2}", 2), replicas("{\"replication_factor\": 3}", 1)), (2, 3));
    }

    #[test]
    fn durations_and_sizes_are_written_as_in_commands() {
        let config =
            new(&given(r#"{"retention_time": "36h", "retention_bytes": "unlimited", "segment_bytes": "64MiB"}"#), 3);
        let config = config.unwrap();
        assert_eq!(config.retention_time, Some(Duration::from_secs(36 * 3_600)));
        assert_eq!((config.retention_bytes, config.segment_bytes), (None, 64 << 20));
        let why = |body: &str| new(&given(body), 3).unwrap_err().detail;
        assert!(why(r#"{"retention_time": "soon"}"#).starts_with("retention_time: "));
        assert!(why(r#"{"retention_time": null}"#).contains("unlimited"));
        assert!(why(r#"{"segment_bytes": "large"}"#).contains("256MiB"));
        assert!(why(r#"{"partitions": 0}"#).contains("partitions"));
    }

    #[test]
    fn a_topic_that_exists_need_only_agree_with_what_is_given() {
        let config = TopicConfig { partitions: 4, ..TopicConfig::default() };
        let name = TopicName::parse("orders").unwrap();
        let recoveries = Vec::new();
        let partitions = Vec::new();
        let topic = TopicInfo { id: TopicId(1), name, config, created_at: 1, recoveries, partitions };
        assert_eq!(agree(&given(""), &topic), Ok(()));
        assert_eq!(agree(&given(r#"{"partitions": 4, "retention_time": "168h"}"#), &topic), Ok(()));
        let differs = agree(&given(r#"{"partitions": 5}"#), &topic).unwrap_err();
        assert!(differs.status == 409 && differs.detail.contains("value for partitions"), "{differs:?}");
    }

    #[test]
    fn a_change_is_what_is_given() {
        let change = |given: &Fields<TopicChange>| change(given, &TopicOptionChanges::new());
        let days = |days: u64| Some(Duration::from_secs(days * 86_400));
        assert_eq!(
            change(&given(r#"{"retention_time": "30d"}"#)),
            Ok(TopicAlteration::default().retention_time(days(30)))
        );
        assert_eq!(
            change(&given(r#"{"retention_bytes": "1GiB"}"#)),
            Ok(TopicAlteration::default().retention_bytes(Some(1 << 30)))
        );
        assert_eq!(change(&given("{}")).unwrap_err().status, 400);
    }
}
