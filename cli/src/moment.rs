//! Timestamp arguments of the form `@TIMESTAMP`.

use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) use quorate_cluster_config::moment::{EXAMPLES, parse};

use crate::output;

/// Writes a time so that [`parse`] can read it.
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
