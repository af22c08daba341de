//! The rules of protected topics. The metadata state machine runs this code, so its results must never change.

use std::time::Duration;

use super::{PROTECTED, RETENTION_BYTES, RETENTION_MS, TopicOptions};
use crate::{TopicConfig, TopicName, limits};

/// The limits up to which a topic keeps records. One that does not apply has the maximum of its type.
struct Kept {
    time: Duration,
    bytes: u64,
    min_lag: Duration,
    delete_retention: Duration,
}

impl TopicOptions {
    /// Returns true if `protected` is set.
    #[must_use]
    pub fn is_protected(&self) -> bool {
        self.get(PROTECTED) == Some("true")
    }

    /// Rejects an `action`, such as "delete it", if the topic is protected.
    ///
    /// # Errors
    /// The message for the user.
    pub fn check_unprotected(&self, topic: &TopicName, action: &str) -> Result<(), String> {
        if !self.is_protected() {
            return Ok(());
        }
        Err(format!(
            "topic {topic} is protected; to {action}, an administrator must first run `quorate topic alter {topic} \
             --no-protected`"
        ))
    }

    /// Returns the action by which a topic with these options and `config` would keep fewer records than `before`.
    #[must_use]
    pub fn loss_since(&self, config: &TopicConfig, before: (&Self, &TopicConfig)) -> Option<&'static str> {
        let limits = |options: &Self, config: &TopicConfig| {
            let time = config.retention_time.filter(|_| options.has_retention()).unwrap_or(Duration::MAX);
            let bytes = config.retention_bytes.filter(|_| options.has_retention()).unwrap_or(u64::MAX);
            let policy = options.compaction();
            let min_lag = policy.as_ref().map_or(Duration::MAX, |policy| policy.min_lag);
            let delete_retention = policy.as_ref().map_or(Duration::MAX, |policy| policy.delete_retention);
            Kept { time, bytes, min_lag, delete_retention }
        };
        let now = limits(self, config);
        let (options_before, config_before) = before;
        let before = limits(options_before, config_before);
        let is_shorter = now.time < before.time || now.bytes < before.bytes;
        let compacts_more = now.min_lag < before.min_lag || now.delete_retention < before.delete_retention;
        is_shorter.then_some("shorten its retention").or(compacts_more.then_some("compact more of its records"))
    }

    /// Removes the retention limits that nobody has chosen.
    pub(super) fn remove_default_limits(&self, config: &mut TopicConfig) {
        let is_default = |name| self.get(name).is_none();
        config.retention_time.take_if(|time| is_default(RETENTION_MS) && *time == limits::RETENTION_TIME_DEFAULT);
        config
            .retention_bytes
            .take_if(|bytes| is_default(RETENTION_BYTES) && *bytes == limits::RETENTION_BYTES_DEFAULT);
    }
}
