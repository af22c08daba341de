#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use super::*;
use crate::{TopicConfig, limits};

fn applied(changes: &TopicOptionChanges) -> Result<(TopicConfig, TopicOptions), TopicOptionError> {
    let mut config = TopicConfig::default();
    let mut options = TopicOptions::default();
    options.apply(&changes.checked()?, &mut config)?;
    Ok((config, options))
}

fn with(name: &str, value: &str) -> Result<(TopicConfig, TopicOptions), TopicOptionError> {
    applied(&TopicOptionChanges::new().set(name, value))
}

#[test]
fn every_default_can_be_set_and_describes_a_topic_without_options() {
    let (config, options) = applied(&TopicOptionChanges::new().reset_others()).unwrap();
    assert!(options.values(&config).all(|value| !value.is_set));
    let all = options.values(&config).map(|value| (value.option.name.to_owned(), Some(value.value))).collect();
    let (same, options) = applied(&all).unwrap();
    assert_eq!(same, config);
    assert!(options.values(&config).all(|value| value.is_set && value.value == value.default));
    assert_eq!(options.max_message_bytes().unwrap() as usize, limits::BATCH_BYTES_MAX);
    assert_eq!([options.segment_time(), options.timestamp_before_max(), options.timestamp_after_max()], [None; 3]);
}

#[test]
fn retention_beyond_the_bounds_never_deletes_earlier_and_is_read_back_as_set() {
    let second = Some(Duration::from_secs(1));
    for (value, time) in [("-1", None), ("0", second), ("999", second), ("1000", second), ("9223372036854775807", None)]
    {
        let (config, options) = with(RETENTION_MS, value).unwrap();
        assert_eq!((config.retention_time, config.validate(), options.get(RETENTION_MS)), (time, Ok(()), Some(value)));
    }
    for (value, bytes) in [("-1", None), ("-7", None), ("0", Some(1 << 20)), ("9223372036854775807", None)] {
        let (config, options) = with(RETENTION_BYTES, value).unwrap();
        assert_eq!((config.retention_bytes, options.get(RETENTION_BYTES)), (bytes, Some(value)));
    }
}

#[test]
fn values_are_read_as_kafka_reads_them() {
    for (name, given, stored) in [
        ("segment.ms", " +060000 ", "60000"),
        ("preallocate", "TRUE", "true"),
        ("cleanup.policy", "delete, delete", "delete"),
        ("leader.replication.throttled.replicas", "0:1, 1:2", "0:1,1:2"),
        ("min.cleanable.dirty.ratio", "0.01", "0.01"),
    ] {
        assert_eq!(with(name, given).unwrap().1.get(name), Some(stored));
    }
}

#[test]
fn a_rejection_names_the_option_and_the_reason_in_one_short_line() {
    let long = "9".repeat(100_000);
    for (name, value, expected) in [
        ("cleanup.policy", "compact,archive", "must be a list of delete, compact"),
        ("unclean.leader.election.enable", "true", "never elected"),
        ("max.message.bytes", "8388609", "no batch can be larger than 8388608 bytes"),
        ("min.insync.replicas", "3", "which is 2 of 3"),
        ("min.insync.replicas", "0", "must be an integer from 1"),
        ("min.cleanable.dirty.ratio", "NaN", "a number from 0 to 1"),
        ("retention.ms", "-2", "at least -1"),
        ("retention.ms", "7d\n\u{1b}", r#"retention.ms is "7d\n\u{1b}""#),
        ("retention.ms", &long, "longer than 512 bytes"),
        ("RETENTION_MS", "1", "did you mean retention.ms?"),
        ("message.max.bytes", "1", "did you mean max.message.bytes?"),
        (&long, "1", "is not a topic option"),
    ] {
        let message = with(name, value).unwrap_err().to_string();
        assert!(message.contains(expected) && message.len() < 300 && !message.contains('\n'), "{message}");
    }
    let twice = TopicOptionChanges::new().set(SEGMENT_MS, 1).reset(SEGMENT_MS);
    assert_eq!(twice.checked(), Err(TopicOptionError::Repeated(SEGMENT_MS.to_owned())));
}

#[test]
fn the_cleanup_policy_selects_compaction_and_retention() {
    for (policy, expected) in
        [("delete", (false, true)), ("compact", (true, false)), ("delete, compact", (true, true)), ("", (false, false))]
    {
        let (_, options) = with(CLEANUP_POLICY, policy).unwrap();
        assert_eq!((options.compaction().is_some(), options.has_retention()), expected, "{policy}");
    }
    assert_eq!(with(CLEANUP_POLICY, "compact").unwrap().1.compaction(), Some(CompactionPolicy::default()));
}

#[test]
fn the_minimum_compaction_lag_cannot_exceed_the_maximum() {
    let lags = |min| TopicOptionChanges::new().set(MIN_COMPACTION_LAG_MS, min).set(MAX_COMPACTION_LAG_MS, 10);
    let reversed = Err(TopicOptionError::LagsReversed { min: 11, max: 10 });
    assert_eq!(applied(&lags(11)).map(drop), reversed);
    let (mut config, mut options) = applied(&lags(10).set(CLEANUP_POLICY, "compact")).unwrap();
    assert_eq!(options.apply(&TopicOptionChanges::new().set(MIN_COMPACTION_LAG_MS, 11), &mut config), reversed);
}
