//! What the settings of a topic delete: the defaults that suit its kind, and descriptions for users.

use super::{
    DELETE_RETENTION_MS, LOCAL_RETENTION_BYTES, LOCAL_RETENTION_MS, MAX_COMPACTION_LAG_MS, MIN_CLEANABLE_DIRTY_RATIO,
    MIN_COMPACTION_LAG_MS, RETENTION_BYTES, RETENTION_MS, TopicOptionChanges, TopicOptions, linked,
};
use crate::{
    TopicConfig, TopicName,
    text::{duration, size},
};

impl TopicOptionChanges {
    /// Adds the retention limits that a user has chosen for a new topic, if they equal the defaults. A limit that is
    /// not set as an option would count as a default, which some kinds of topics lose.
    #[must_use]
    pub fn with_chosen_limits(mut self, config: &TopicConfig, has_time: bool, has_size: bool) -> Self {
        for (name, is_chosen) in [(RETENTION_MS, has_time), (RETENTION_BYTES, has_size)] {
            let value = linked::read(config, name);
            if is_chosen && value == linked::read(&TopicConfig::default(), name) {
                self.extend([(name.to_owned(), value)]);
            }
        }
        self
    }
}

impl TopicOptions {
    /// Removes the default retention limits from a new topic that keeps histories: one that is tiered, or indexed but
    /// not compacted.
    ///
    /// Clients call this. A node cannot tell whether a released client has chosen a limit that equals the default.
    pub fn adapt_defaults(&self, config: &mut TopicConfig) {
        if self.is_tiered() || self.has_key_index() && !self.is_compacted() {
            self.remove_default_limits(config);
        }
    }

    /// Says which records a topic with these options and `config` deletes, and when.
    #[must_use]
    pub fn describe_deletion(&self, topic: &TopicName, config: &TopicConfig) -> String {
        let time = config.retention_time.map(|time| format!("records after {}", duration::format_period(time)));
        let size = config
            .retention_bytes
            .map(|bytes| format!("the oldest records beyond {} per partition", size::format(bytes)));
        let mut deleted: Vec<_> = time.into_iter().chain(size).filter(|_| self.has_retention()).collect();
        if self.follows_source_retention() {
            deleted = vec!["the records that its source deletes".to_owned()];
        }
        if let Some(policy) = self.compaction() {
            let age = if policy.min_lag.is_zero() {
                String::new()
            } else {
                format!(" after {}", duration::format_period(policy.min_lag))
            };
            deleted.push(format!("all but the last record of each key{age}"));
            deleted.push(format!("tombstones {} after that", duration::format_period(policy.delete_retention)));
        }
        match deleted.split_last() {
            None => format!("topic {topic} keeps all records"),
            Some((only, [])) => format!("topic {topic} deletes {only}"),
            Some((last, others)) => format!("topic {topic} deletes {}, and {last}", others.join(", ")),
        }
    }

    /// Returns a warning for each setting that another one overrides. `is_given` selects the options that the user has
    /// just set.
    pub fn contradictions(
        &self,
        topic: &TopicName,
        config: &TopicConfig,
        is_given: impl Fn(&str) -> bool,
    ) -> Vec<String> {
        let lacks = |setting: &str, lacking: &str| {
            let policy = if self.is_compacted() || self.has_retention() { "compact,delete" } else { lacking };
            format!(
                "{setting} has no effect, because the cleanup policy of topic {topic} does not include {lacking}; to \
                 apply it, run `quorate topic alter {topic} --cleanup-policy {policy}`"
            )
        };
        let time = config.retention_time;
        let bytes = config.retention_bytes;
        let mut warnings = Vec::new();
        if !self.has_retention()
            && (is_given(RETENTION_MS) && time.is_some() || is_given(RETENTION_BYTES) && bytes.is_some())
        {
            warnings.push(lacks("the retention limit", "delete"));
        }
        for name in [DELETE_RETENTION_MS, MAX_COMPACTION_LAG_MS, MIN_CLEANABLE_DIRTY_RATIO, MIN_COMPACTION_LAG_MS] {
            warnings.extend((is_given(name) && !self.is_compacted()).then(|| lacks(name, "compact")));
        }
        for name in
            [LOCAL_RETENTION_MS, LOCAL_RETENTION_BYTES].into_iter().filter(|name| is_given(name) && !self.is_tiered())
        {
            warnings.push(format!(
                "{name} has no effect, because topic {topic} is not tiered; use --local-time or --local-size"
            ));
        }
        for (name, limit, exceeds) in [
            (LOCAL_RETENTION_MS, "time", self.is_tiered() && time.is_some() && self.local_time() > time),
            (LOCAL_RETENTION_BYTES, "size", self.is_tiered() && bytes.is_some() && self.local_bytes() > bytes),
            (MIN_COMPACTION_LAG_MS, "time", time.is_some() && self.compaction().map(|policy| policy.min_lag) > time),
        ] {
            if exceeds && self.has_retention() {
                warnings.push(format!(
                    "{name} exceeds the retention {limit} of topic {topic}, which deletes the records earlier; raise \
                     the retention {limit}"
                ));
            }
        }
        warnings
    }
}
