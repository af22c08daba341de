//! Throttles consumers of old records. A fetch pauses for what the previous one has read, so it holds no memory meanwhile.

use std::time::Instant;

use quorate_log_engine::{BackgroundBudget, BackgroundWork, Frame};

use crate::{background::is_backlog, partition::PartitionReplica};

impl PartitionReplica {
    pub(in crate::partition) fn background(&self) -> &BackgroundBudget {
        self.raft.store().log().background()
    }

    /// Counts the batches of a consumer's read as background work, if they are old and more follow at `next_offset`.
    pub fn count_replay(&self, batches: &[Frame], next_offset: u64) {
        let is_old = |last: &Frame| is_backlog(&*self.clock, last.leader_time_ms);
        if next_offset < self.high_watermark() && batches.last().is_some_and(is_old) {
            let bytes = batches.iter().map(|batch| batch.payload.len() as u64).sum();
            let due = self.background().spend(BackgroundWork::Replay, bytes, Instant::now());
            *self.replay_pause.lock() = due.map(|due| (next_offset, due));
        }
    }

    /// Returns the time until which a consumer's read at `offset` must wait, if it must.
    #[must_use]
    pub fn replay_pause(&self, offset: u64) -> Option<Instant> {
        self.replay_pause.lock().filter(|(at, due)| *at == offset && *due > Instant::now()).map(|(_, due)| due)
    }
}
