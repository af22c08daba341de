//! An adjustable clock for a test node.

use std::{
    sync::atomic::{AtomicI64, Ordering::Relaxed},
    time::{SystemTime, UNIX_EPOCH},
};

use quorate_node::{SystemClock, WallClock};

/// The system's clock plus an offset.
#[derive(Debug, Default)]
pub(crate) struct TestClock {
    ahead_ms: AtomicI64,
}

impl TestClock {
    /// Sets the clock, which keeps running from this time.
    pub(crate) fn set(&self, time: SystemTime) {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        let time_ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
        self.ahead_ms.store(time_ms.saturating_sub(SystemClock.now_ms()), Relaxed);
    }
}

impl WallClock for TestClock {
    fn now_ms(&self) -> i64 {
        SystemClock.now_ms().saturating_add(self.ahead_ms.load(Relaxed))
    }
}
