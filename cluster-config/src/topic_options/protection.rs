//! The rules of protected topics. The metadata state machine runs this code, so its results must never change.

use std::time::Duration;

use super::{PROTECTED, RETENTION_BYTES, RETENTION_MS, TopicOptions};
use crate::{TopicConfig, TopicName, limits};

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
            let ages =
                options.compaction().map_or([Duration::MAX; 2], |policy| [policy.min_lag, policy.delete_retention]);
            (time, bytes, ages)
        };
        let now = limits(self, config);
        let before = limits(before.0, before.1);
        let is_shorter = now.0 < before.0 || now.1 < before.1;
        let compacts_more = now.2[0] < before.2[0] || now.2[1] < before.2[1];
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
