//! An adjustable clock for a test node.

use std::{
    sync::atomic::{AtomicI64, Ordering::Relaxed},
    time::{SystemTime, UNIX_EPOCH},
};

use quorate_node::{SystemClock, WallClock};

/// The system's clock plus an offset.
#[derive(Debug, Default)]
pub struct TestClock {
    ahead_ms: AtomicI64,
}

impl TestClock {
    /// Sets the clock, which keeps running from this time.
    pub(crate) fn set(&self, time: SystemTime) {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        let time_ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        self.set_offset_ms(time_ms.saturating_sub(SystemClock.now_ms()));
    }

    /// Moves the clock forward, or back if the number is negative.
    pub(crate) fn add_ms(&self, ms: i64) {
        self.ahead_ms.fetch_add(ms, Relaxed);
    }

    /// Sets how far the clock is ahead of the system's.
    pub fn set_offset_ms(&self, ahead_ms: i64) {
        self.ahead_ms.store(ahead_ms, Relaxed);
    }
}

impl WallClock for TestClock {
    fn now_ms(&self) -> i64 {
        SystemClock.now_ms().saturating_add(self.ahead_ms.load(Relaxed))
    }
}
