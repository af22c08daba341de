//! The options that control compaction.

use std::time::Duration;

use super::{
    CLEANUP_POLICY, DELETE_RETENTION_MS, MAX_COMPACTION_LAG_MS, MIN_CLEANABLE_DIRTY_RATIO, MIN_COMPACTION_LAG_MS,
    TopicOptions,
};

const DAY: Duration = Duration::from_secs(86_400);

/// The compaction options of a topic.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct CompactionPolicy {
    /// `delete.retention.ms`: the minimum time for which a tombstone stays once the older records of its key are gone.
    pub delete_retention: Duration,
    /// `min.compaction.lag.ms`: the age below which a record is not compacted.
    pub min_lag: Duration,
    /// `max.compaction.lag.ms`: the age at which an uncompacted record forces a pass.
    pub max_lag: Option<Duration>,
    /// `min.cleanable.dirty.ratio`: the share of uncompacted bytes at which a pass is due.
    pub dirty_ratio: f64,
    /// `segment.ms`, or 7 days: the age at which the records of the active segment can be compacted.
    pub segment_time: Duration,
}

impl Default for CompactionPolicy {
    fn default() -> Self {
        Self { delete_retention: DAY, min_lag: Duration::ZERO, max_lag: None, dirty_ratio: 0.5, segment_time: 7 * DAY }
    }
}

impl TopicOptions {
    /// Returns true if `cleanup.policy` includes `compact`.
    #[must_use]
    pub fn is_compacted(&self) -> bool {
        self.get(CLEANUP_POLICY).is_some_and(|policy| policy.split(',').any(|word| word == "compact"))
    }

    /// Returns true if `cleanup.policy` includes `delete`, which is the default. Otherwise no retention applies.
    #[must_use]
    pub fn has_retention(&self) -> bool {
        self.get(CLEANUP_POLICY).is_none_or(|policy| policy.split(',').any(|word| word == "delete"))
    }

    /// Returns the compaction options, or `None` if the topic is not compacted.
    #[must_use]
    pub fn compaction(&self) -> Option<CompactionPolicy> {
        let time = |name| self.get(name)?.parse().ok().map(Duration::from_millis);
        let default = CompactionPolicy::default();
        self.is_compacted().then(|| CompactionPolicy {
            delete_retention: time(DELETE_RETENTION_MS).unwrap_or(default.delete_retention),
            min_lag: time(MIN_COMPACTION_LAG_MS).unwrap_or(default.min_lag),
            max_lag: self.time_limit(MAX_COMPACTION_LAG_MS),
            dirty_ratio: self
                .get(MIN_CLEANABLE_DIRTY_RATIO)
                .and_then(|ratio| ratio.parse().ok())
                .unwrap_or(default.dirty_ratio),
            segment_time: self.segment_time().unwrap_or(default.segment_time),
        })
    }
}
