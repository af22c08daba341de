//! Arguments that are times.

use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use quorate::TimeKind;
pub(crate) use quorate_cluster_config::moment::{EXAMPLES, position};

use crate::error::Failure;
use crate::output;

/// The paragraph on times in the help of each command that takes one.
pub(crate) const HELP: &str = "\
TIME is a date (2026-01-31), a date and time (2026-01-31T12:00, or '2026-01-31 12:00:05.123 UTC' as in the console), a \
relative time (@-1h) or a Unix time in seconds, milliseconds, microseconds or nanoseconds (@1700000000; 10, 13, 16 or \
19 digits). Dates and times are in UTC unless an offset such as +01:00 follows, and may also start with @.

In each partition, TIME stands for the offset of the first record at or after it. By default (--by arrival), a \
record's time is when the leader received its batch. With --by timestamp, it is the record's own timestamp, as for \
Kafka clients and in the console. Timestamps may be out of order, so earlier ones can follow that offset.";

/// The flag that selects the kind of time.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct ByArg {
    /// The time to which TIME refers: a record's arrival at the leader, or its own timestamp [default: arrival]
    #[arg(long, value_name = "arrival|timestamp")]
    by: Option<TimeKind>,
}

impl ByArg {
    /// Returns the kind of time. `has_time` is true if one of the command's positions is a time.
    pub(crate) fn kind(self, has_time: bool) -> Result<TimeKind, Failure> {
        if self.by.is_some() && !has_time {
            let message = "--by applies only to a position that is a time, specify one such as @-1h, or omit --by";
            return Err(Failure::Usage(message.to_owned()));
        }
        Ok(self.by.unwrap_or_default())
    }
}

/// Writes a time so that [`position`] can read it after an `@`.
pub(crate) fn write(time: SystemTime) -> String {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs().to_string()
}

/// Returns a message if the time is in the future, for commands where that must be a mistake.
pub(crate) fn ahead(ms: i64, now: SystemTime) -> Option<String> {
    let now_ms: i64 = now.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()?;
    (ms > now_ms).then(|| format!("{} is in the future", output::time(ms)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_time_to_come_is_told_as_a_person_reads_it() {
        let now = UNIX_EPOCH + Duration::from_millis(1_700_000_000_000);
        assert_eq!(ahead(1_700_000_000_000, now), None);
        assert_eq!(ahead(1_700_000_001_000, now).as_deref(), Some("2023-11-14T22:13:21Z is in the future"));
        assert!(ahead(i64::MAX, now).is_some());
    }
}
