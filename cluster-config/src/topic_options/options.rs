//! The options that are set on one topic.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    ARCHIVE, INDEX_KEYS, MAX_MESSAGE_BYTES, MIN_INSYNC_REPLICAS, MIRROR_OVERRIDES, MIRROR_SOURCE, OPTIONS_BYTES_MAX,
    PROTECTED, REMOTE_STORAGE_ENABLE, RETENTION_BYTES, SEGMENT_MS, TIMESTAMP_AFTER_MAX_MS, TIMESTAMP_BEFORE_MAX_MS,
    TIMESTAMP_TYPE, TOPIC_OPTIONS, TopicOption, TopicOptionChanges, TopicOptionError, changes::check_lags, linked,
    table::LOG_APPEND_TIME,
};
use crate::{TopicConfig, limits};

/// The options that were set explicitly on a topic, by name. It may contain options that only newer builds know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TopicOptions(BTreeMap<String, String>);

/// The value that an option has for one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OptionValue {
    /// The option.
    pub option: &'static TopicOption,
    /// Its value.
    pub value: String,
    /// The value that it has after a reset.
    pub default: String,
    /// True if it was set explicitly, even to the default, or if the topic's [`TopicConfig`] differs from the default.
    pub is_set: bool,
}

impl TopicOptions {
    /// No options.
    pub const EMPTY: &'static Self = &Self(BTreeMap::new());

    /// Returns true if no option is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the value of an option, if it is set.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns the names and values of the options that are set, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns `max.message.bytes`: the maximum size of a batch as it is stored.
    #[must_use]
    pub fn max_message_bytes(&self) -> Option<u32> {
        self.get(MAX_MESSAGE_BYTES)?.parse().ok()
    }

    /// Returns `segment.ms`: the age at which a segment is sealed.
    #[must_use]
    pub fn segment_time(&self) -> Option<Duration> {
        self.time_limit(SEGMENT_MS)
    }

    /// Returns true if `index.keys` is set.
    #[must_use]
    pub fn has_key_index(&self) -> bool {
        self.get(INDEX_KEYS) == Some("true")
    }

    /// Returns true if `message.timestamp.type` is `LogAppendTime`.
    #[must_use]
    pub fn log_append_time(&self) -> bool {
        self.get(TIMESTAMP_TYPE) == Some(LOG_APPEND_TIME)
    }

    /// Returns `message.timestamp.before.max.ms`: how far a timestamp may be in the past.
    #[must_use]
    pub fn timestamp_before_max(&self) -> Option<Duration> {
        self.time_limit(TIMESTAMP_BEFORE_MAX_MS)
    }

    /// Returns `message.timestamp.after.max.ms`: how far a timestamp may be in the future.
    #[must_use]
    pub fn timestamp_after_max(&self) -> Option<Duration> {
        self.time_limit(TIMESTAMP_AFTER_MAX_MS)
    }

    /// The greatest value is Kafka's way to write that there is no limit.
    pub(super) fn time_limit(&self, name: &str) -> Option<Duration> {
        let ms = self.get(name)?.parse::<u64>().ok();
        ms.filter(|ms| *ms < i64::MAX as u64).map(Duration::from_millis)
    }

    /// Returns every option that has a value for a topic with these options and `config`, in the order of the table.
    pub fn values(&self, config: &TopicConfig) -> impl Iterator<Item = OptionValue> {
        TOPIC_OPTIONS.iter().filter_map(|option| self.value(option, config))
    }

    /// Returns the value of one option for a topic with these options and `config`.
    #[must_use]
    pub fn value(&self, option: &'static TopicOption, config: &TopicConfig) -> Option<OptionValue> {
        let derived = linked::read(config, option.name);
        let default = option.default.map(str::to_owned).or_else(|| derived.clone());
        // An option without a default exists only where it is set.
        let default = default.or_else(|| self.get(option.name).map(|_| String::new()))?;
        let own = self.get(option.name).map(str::to_owned).or(derived.filter(|value| *value != default));
        Some(OptionValue { option, is_set: own.is_some(), value: own.unwrap_or_else(|| default.clone()), default })
    }

    /// Returns the first option that `changes` set or reset, and that has another value for a topic with these options
    /// and `config`. The changes must be [`checked`](TopicOptionChanges::checked).
    #[must_use]
    pub fn first_difference<'a>(&self, changes: &'a TopicOptionChanges, config: &TopicConfig) -> Option<&'a str> {
        let differs = |(name, wanted): &(&str, Option<&str>)| match TopicOption::named(name)
            .ok()
            .and_then(|option| self.value(option, config))
        {
            Some(found) => found.value != wanted.unwrap_or(&found.default),
            None => self.get(name) != *wanted,
        };
        changes.iter().find(differs).map(|(name, _)| name)
    }

    /// Records that the field of `config` for which the option `name` stands was set directly.
    pub fn record(&mut self, name: &str, config: &TopicConfig) {
        if let Some(value) = linked::read(config, name) {
            self.0.insert(name.to_owned(), value);
        }
    }

    pub(super) fn put(&mut self, name: &str, value: Option<String>) {
        match value {
            Some(value) => self.0.insert(name.to_owned(), value),
            None => self.0.remove(name),
        };
    }

    /// Applies `changes` to these options and to the fields of `config` that they stand for. The result does not depend
    /// on the table: see [`TopicOptionChanges::checked`].
    ///
    /// A compacted topic loses the default size limit, which would delete live keys. A limit of exactly that size must
    /// be set as the option `retention.bytes`. A topic that becomes protected loses both default limits in the same
    /// way.
    ///
    /// # Errors
    /// If the options become too large, contradict each other, or do not suit `config`. Both must then be discarded.
    pub fn apply(&mut self, changes: &TopicOptionChanges, config: &mut TopicConfig) -> Result<(), TopicOptionError> {
        let was_protected = self.is_protected();
        let was_tiered = self.is_tiered();
        if changes.resets_others() {
            // Tools that know only Kafka's configs replace all of them at once.
            self.0.retain(|name, _| {
                [ARCHIVE, INDEX_KEYS, MIRROR_OVERRIDES, MIRROR_SOURCE, PROTECTED].contains(&name.as_str())
                    || was_tiered && name == REMOTE_STORAGE_ENABLE
            });
            linked::LINKED.iter().for_each(|name| linked::write(config, name, None));
        }
        for (name, value) in changes.iter() {
            linked::write(config, name, value.and_then(|value| value.parse().ok()));
            self.put(name, value.map(str::to_owned));
        }
        if self.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > OPTIONS_BYTES_MAX {
            return Err(TopicOptionError::TooLarge);
        }
        self.check_tiering(was_tiered)?;
        if !self.is_mirror() && self.get(MIRROR_OVERRIDES).is_some() {
            return Err(TopicOptionError::NotMirrored(MIRROR_OVERRIDES));
        }
        if self.is_protected() && !was_protected {
            self.remove_default_limits(config);
        }
        if self.is_compacted() {
            check_lags(|name| self.get(name))?;
            if self.get(RETENTION_BYTES).is_none() {
                config.retention_bytes.take_if(|bytes| *bytes == limits::RETENTION_BYTES_DEFAULT);
            }
        }
        let majority = linked::majority(config);
        let replicas = config.replication_factor;
        match self.get(MIN_INSYNC_REPLICAS).and_then(|value| value.parse::<i64>().ok()) {
            Some(wanted) if wanted > majority.into() => {
                Err(TopicOptionError::AboveMajority { wanted, majority, replicas })
            }
            _ => Ok(()),
        }
    }
}
