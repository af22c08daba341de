//! Settings for the compaction of the partitions that the node leads.

use std::{ops::RangeInclusive, time::Duration};

use serde::{Deserialize, Serialize};

use crate::bounds::{self, OutOfBounds};
use crate::text::{duration, size};

const HOUR: Duration = Duration::from_secs(3_600);
const CHECK_INTERVAL_BOUNDS: RangeInclusive<Duration> = Duration::from_millis(10)..=HOUR.saturating_mul(24);
const BYTES_PER_SECOND_BOUNDS: RangeInclusive<u64> = 1 << 10..=1 << 40;
const MEMORY_BOUNDS: RangeInclusive<u64> = 8 << 10..=64 << 30;
const OVERDUE_AFTER_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(1)..=HOUR.saturating_mul(365 * 24);

/// The resources that the node uses for compaction. The [options of a topic](crate::CompactionPolicy) determine when a
/// pass is due.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CompactionConfig {
    /// The interval at which the node checks whether a compaction pass is due in the partitions that it leads. Default
    /// 5 s, bounds 10 ms to 1 day.
    #[serde(with = "duration")]
    pub check_interval: Duration,
    /// The total rate at which the compaction passes of the node read, in bytes per second. Default 32 MiB per two
    /// cores, bounds 1 KiB to 1 TiB; 0 means unlimited.
    #[serde(with = "size")]
    pub bytes_per_second: u64,
    /// The memory in which compaction tracks keys and obsolete records. The node runs up to two passes, and each gets
    /// half. A pass whose keys do not fit reads its records several times. Default 128 MiB, bounds 8 KiB to 64 GiB.
    #[serde(with = "size")]
    pub memory: u64,
    /// The time after which a pass that is due but not complete raises the `compaction` condition. Default 1 h, bounds
    /// 1 s to 365 days.
    #[serde(with = "duration")]
    pub overdue_after: Duration,
}

impl Default for CompactionConfig {
    fn default() -> Self {
        Self {
            check_interval: Duration::from_secs(5),
            bytes_per_second: 32 << 20,
            memory: 128 << 20,
            overdue_after: HOUR,
        }
    }
}

impl CompactionConfig {
    pub(super) fn validate(&self) -> Result<(), OutOfBounds> {
        bounds::check("compaction.check_interval", self.check_interval, &CHECK_INTERVAL_BOUNDS, duration::format)?;
        if self.bytes_per_second > 0 {
            bounds::check_size("compaction.bytes_per_second", self.bytes_per_second, &BYTES_PER_SECOND_BOUNDS)?;
        }
        bounds::check_size("compaction.memory", self.memory, &MEMORY_BOUNDS)?;
        bounds::check("compaction.overdue_after", self.overdue_after, &OVERDUE_AFTER_BOUNDS, duration::format)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejected(change: impl FnOnce(&mut CompactionConfig)) -> Option<&'static str> {
        let mut config = CompactionConfig::default();
        change(&mut config);
        config.validate().err().map(|error| error.key)
    }

    #[test]
    fn each_setting_has_its_bounds() {
        assert_eq!(rejected(|config| (config.bytes_per_second, config.memory) = (0, 8 << 10)), None);
        assert_eq!(rejected(|config| config.check_interval = Duration::ZERO), Some("compaction.check_interval"));
        assert_eq!(rejected(|config| config.bytes_per_second = 1), Some("compaction.bytes_per_second"));
        assert_eq!(rejected(|config| config.memory = (8 << 10) - 1), Some("compaction.memory"));
        assert_eq!(rejected(|config| config.overdue_after = Duration::MAX), Some("compaction.overdue_after"));
    }
}
