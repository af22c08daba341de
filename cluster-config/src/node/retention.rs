//! Settings for retention checks and producer expiry.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::bounds::{self, OutOfBounds};
use crate::limits;
use crate::text::duration;

/// Settings for retention checks and producer expiry on the partitions that the node leads. Retention time and size are
/// settings of the [topic](crate::TopicConfig).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RetentionConfig {
    /// The maximum time a record may remain after its topic's retention time, or a tenth of the retention time if that
    /// is longer. The node checks for expired producers at the same interval. Default 30 s, bounds 100 ms to 1 day.
    #[serde(with = "duration")]
    pub check_interval: Duration,
    /// The idle time after which a partition discards a producer's state, measured by the clock that a majority of
    /// nodes agree on. If an expired producer returns, a native client is rejected, because its retries could no longer
    /// be recognized; a Kafka client continues. Values below 30 min are treated as 30 min, because a producer may retry
    /// a batch for that long. A partition that tracks more than 5,000 producers expires the longest-idle ones earlier,
    /// but never before 30 min. Default 7 days, bounds 1 min to 365 days.
    #[serde(with = "duration")]
    pub producer_expiry: Duration,
}

impl Default for RetentionConfig {
    fn default() -> Self {
        Self {
            check_interval: limits::RETENTION_CHECK_INTERVAL_DEFAULT,
            producer_expiry: limits::PRODUCER_EXPIRY_DEFAULT,
        }
    }
}

impl RetentionConfig {
    pub(super) fn validate(&self) -> Result<(), OutOfBounds> {
        for (key, time, bounds) in [
            ("retention.check_interval", self.check_interval, limits::RETENTION_CHECK_INTERVAL_BOUNDS),
            ("retention.producer_expiry", self.producer_expiry, limits::PRODUCER_EXPIRY_BOUNDS),
        ] {
            bounds::check(key, time, &bounds, duration::format)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    fn refused(check_interval: Duration, producer_expiry: Duration) -> Option<&'static str> {
        RetentionConfig { check_interval, producer_expiry }.validate().err().map(|error| error.key)
    }

    #[test]
    fn the_defaults_are_valid() {
        let expected = RetentionConfig { check_interval: Duration::from_secs(30), producer_expiry: 7 * DAY };
        assert_eq!(RetentionConfig::default(), expected);
        assert_eq!(expected.validate(), Ok(()));
    }

    #[test]
    fn each_setting_has_its_bounds() {
        let minute = Duration::from_secs(60);
        let millisecond = Duration::from_millis(1);
        assert_eq!(refused(100 * millisecond, minute), None);
        assert_eq!(refused(DAY, 365 * DAY), None);
        for interval in [Duration::ZERO, 99 * millisecond, DAY + millisecond, Duration::MAX] {
            assert_eq!(refused(interval, minute), Some("retention.check_interval"));
        }
        for expiry in [Duration::ZERO, minute - millisecond, 365 * DAY + millisecond, Duration::MAX] {
            assert_eq!(refused(DAY, expiry), Some("retention.producer_expiry"));
        }
    }
}
