//! The wall clock, in which progress is stored.

use std::time::{SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

/// Returns the current time in milliseconds since the Unix epoch.
pub(crate) fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since_epoch.as_millis().try_into().unwrap_or(i64::MAX)
}

/// Converts a past instant to milliseconds since the Unix epoch. A pause of the process makes the result earlier.
pub(crate) fn unix_ms(instant: Instant) -> i64 {
    let now_ms = now_ms();
    now_ms.saturating_sub(instant.elapsed().as_millis().try_into().unwrap_or(i64::MAX))
}
