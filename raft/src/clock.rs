//! Wall and monotonic clocks, which tests replace to inject faults. Safety never depends on the wall clock.

use std::{
    fmt::Debug,
    time::{Instant, SystemTime, UNIX_EPOCH},
};

/// The maximum expected skew between unsynchronized clocks, in milliseconds. If two times differ by more, one clock is
/// wrong.
pub const CLOCKS_APART_MAX_MS: i64 = 300_000;

/// A source of wall-clock time.
pub trait WallClock: Debug + Send + Sync + 'static {
    /// Milliseconds since 1970 UTC.
    fn now_ms(&self) -> i64;

    /// The time by which old records are deleted, or `None` while nothing may be deleted by age. A node's clock
    /// derives it from the clocks of the other nodes. By default, a clock trusts itself, and has always done so.
    fn agreed(&self) -> Option<AgreedTime> {
        Some(AgreedTime { now_ms: self.now_ms(), since_ms: 0 })
    }

    /// A monotonic clock: changes to the time of day do not affect it.
    fn instant(&self) -> Instant {
        Instant::now()
    }
}

/// A time that several clocks agree on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgreedTime {
    /// Milliseconds since 1970 UTC.
    pub now_ms: i64,
    /// The time since which there has been an agreed time. Earlier entries carry the time of a single clock, which may
    /// have been wrong.
    pub since_ms: i64,
}

/// The operating system's clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl WallClock for SystemClock {
    fn now_ms(&self) -> i64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    }
}
