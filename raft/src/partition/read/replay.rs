//! Throttles consumers of old records. A fetch pauses for what the previous one has read, so it holds no memory meanwhile.

use std::time::{Duration, Instant};

use quorate_log_engine::{BackgroundBudget, BackgroundWork, Frame};

use crate::partition::PartitionReplica;

/// Consumers that are less than this far behind are not throttled, even if they need the disk.
const BACKLOG_AGE_MS: i64 = 10_000;
/// The number of consumers of one partition that can pause at the same time.
const PAUSES_MAX: usize = 64;

impl PartitionReplica {
    pub(in crate::partition) fn background(&self) -> &BackgroundBudget {
        self.raft.store().log().background()
    }

    /// Counts the batches of a consumer's read as background work, if they are old and more follow at `next_offset`.
    pub fn count_replay(&self, batches: &[Frame], next_offset: u64) {
        let Some((first, last)) = batches.first().zip(batches.last()) else { return };
        if next_offset >= self.high_watermark()
            || self.clock.now_ms().saturating_sub(last.leader_time_ms) <= BACKLOG_AGE_MS
        {
            return;
        }
        let (bytes, now) = (batches.iter().map(|batch| batch.payload.len() as u64).sum(), Instant::now());
        let Some(due) = self.background().spend(BackgroundWork::Replay, bytes, now) else { return };
        // However many consumers share the budget, each must be able to read faster than the records were written.
        let pause_max = Duration::from_millis(last.leader_time_ms.abs_diff(first.leader_time_ms)) / 2;
        let mut pauses = self.replay_pauses.lock();
        pauses.retain(|(_, due)| *due > now);
        pauses.truncate(PAUSES_MAX - 1);
        pauses.push((next_offset, now + (due - now).min(pause_max)));
    }

    /// Returns the time until which a consumer's read at `offset` must wait, if it must.
    #[must_use]
    pub fn replay_pause(&self, offset: u64) -> Option<Instant> {
        self.replay_pauses.lock().iter().find(|(at, due)| *at == offset && *due > Instant::now()).map(|(_, due)| *due)
    }
}
