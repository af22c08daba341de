//! Pauses between the steps of an upload. Hashing or writing a whole chunk at once would delay appends.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use quorate_log_engine::{BackgroundBudget, BackgroundWork};

/// With longer pauses, the upload of the largest chunk could time out. The next read waits for the rest.
const PAUSE_PER_BYTE_MAX: Duration = Duration::from_nanos(50);

/// The pace of an upload. By default it never pauses.
#[derive(Clone, Debug, Default)]
pub struct Pace(pub(crate) Option<Arc<BackgroundBudget>>);

impl Pace {
    /// An upload reads, hashes and writes each byte. Each of these stages counts for an equal part of it.
    pub const STAGES: u64 = 3;

    /// Counts a step of one stage, and blocks until the next may begin.
    pub(crate) fn pause(&self, bytes: usize) {
        let counted = bytes as u64 / Self::STAGES;
        let now = Instant::now();
        if let Some(due) = self.0.as_ref().and_then(|budget| budget.spend(BackgroundWork::Upload, counted, now)) {
            std::thread::sleep((due - now).min(PAUSE_PER_BYTE_MAX * bytes as u32));
        }
    }
}
