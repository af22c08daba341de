//! The options that stand for fields of [`TopicConfig`].
//!
//! Kafka accepts values beyond the bounds of these fields. Such a value is rounded so that records are never deleted
//! earlier than it asks for. The metadata state machine runs this code, so its results must never change.

use std::time::Duration;

use super::{MIN_INSYNC_REPLICAS, RETENTION_BYTES, RETENTION_MS, SEGMENT_BYTES};
use crate::{TopicConfig, limits};

/// The options that [`write`] changes a field for.
pub(super) const LINKED: [&str; 3] = [RETENTION_MS, RETENTION_BYTES, SEGMENT_BYTES];

/// Sets the field that an option stands for. `None` is the option's default.
pub(super) fn write(config: &mut TopicConfig, name: &str, value: Option<i64>) {
    let limit = value.map(|value| u64::try_from(value).ok());
    match name {
        RETENTION_MS => {
            let time = limit.map_or(Some(limits::RETENTION_TIME_DEFAULT), |ms| ms.map(Duration::from_millis));
            config.retention_time = time.and_then(|time| at_least(time, limits::RETENTION_TIME_BOUNDS));
        }
        RETENTION_BYTES => {
            config.retention_bytes = limit.flatten().and_then(|bytes| at_least(bytes, limits::RETENTION_BYTES_BOUNDS));
        }
        SEGMENT_BYTES => config.segment_bytes = limit.flatten().unwrap_or(limits::SEGMENT_BYTES_DEFAULT),
        _ => {}
    }
}

/// Returns the smallest limit within `bounds` that is at least `wanted`; `None` is unlimited.
fn at_least<T: Ord + Copy>(wanted: T, bounds: std::ops::RangeInclusive<T>) -> Option<T> {
    (wanted <= *bounds.end()).then(|| wanted.max(*bounds.start()))
}

/// Returns the value of an option that follows from `config`.
pub(super) fn read(config: &TopicConfig, name: &str) -> Option<String> {
    let or_unlimited = |limit: Option<u128>| limit.map_or_else(|| "-1".to_owned(), |limit| limit.to_string());
    match name {
        RETENTION_MS => Some(or_unlimited(config.retention_time.map(|time| time.as_nanos().div_ceil(1_000_000)))),
        RETENTION_BYTES => Some(or_unlimited(config.retention_bytes.map(u128::from))),
        SEGMENT_BYTES => Some(config.segment_bytes.to_string()),
        MIN_INSYNC_REPLICAS => Some(majority(config).to_string()),
        _ => None,
    }
}

/// Returns the number of replicas that a write waits for.
pub(super) fn majority(config: &TopicConfig) -> u32 {
    config.replication_factor / 2 + 1
}
