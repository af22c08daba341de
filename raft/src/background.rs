//! Makes async work wait for the node's [`BackgroundBudget`].

use std::time::Instant;

use quorate_log_engine::{BackgroundBudget, BackgroundWork};

use crate::clock::WallClock;

/// Followers and consumers that are less than this far behind are not throttled, even if they need the disk.
const BACKLOG_AGE_MS: i64 = 10_000;

/// Returns true if sending an entry with this leader time is background work.
pub(crate) fn is_backlog(clock: &dyn WallClock, leader_time_ms: i64) -> bool {
    clock.now_ms().saturating_sub(leader_time_ms) > BACKLOG_AGE_MS
}

/// Counts a step of background work, and waits until the next one may begin.
pub(crate) async fn yield_to_appends(budget: &BackgroundBudget, work: BackgroundWork, bytes: u64) {
    if let Some(due) = budget.spend(work, bytes, Instant::now()) {
        tokio::time::sleep_until(due.into()).await;
    }
}
