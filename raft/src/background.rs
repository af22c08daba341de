//! Makes async work wait for the node's [`BackgroundBudget`].

use std::time::Instant;

use quorate_log_engine::{BackgroundBudget, BackgroundWork};

/// Counts a step of background work, and waits until the next one may begin.
pub(crate) async fn yield_to_appends(budget: &BackgroundBudget, work: BackgroundWork, bytes: u64) {
    if let Some(due) = budget.spend(work, bytes, Instant::now()) {
        tokio::time::sleep_until(due.into()).await;
    }
}
