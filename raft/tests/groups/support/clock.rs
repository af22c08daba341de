//! A clock that a test can move forward.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

use quorate_raft::{SystemClock, WallClock};

/// The clock of all nodes of a cluster.
#[derive(Debug, Default)]
pub(crate) struct TestClock {
    ahead_ms: AtomicU64,
    /// The error of the wall clock.
    wrong_ms: AtomicU64,
}

impl TestClock {
    /// Lets time pass.
    pub(crate) fn advance(&self, by: Duration) {
        self.ahead_ms.fetch_add(by.as_millis() as u64, Ordering::SeqCst);
    }

    /// Sets the time of day forward.
    pub(crate) fn jump(&self, by: Duration) {
        self.wrong_ms.fetch_add(by.as_millis() as u64, Ordering::SeqCst);
    }

    fn ahead(&self) -> Duration {
        Duration::from_millis(self.ahead_ms.load(Ordering::SeqCst))
    }
}

impl WallClock for TestClock {
    fn now_ms(&self) -> i64 {
        let ahead = self.ahead_ms.load(Ordering::SeqCst) + self.wrong_ms.load(Ordering::SeqCst);
        SystemClock.now_ms() + ahead as i64
    }

    fn instant(&self) -> Instant {
        Instant::now() + self.ahead()
    }
}
