//! Throttles consumers of old records. A fetch pauses for what the previous one has read, so it holds no memory
//! meanwhile.

use std::{sync::Arc, time::Instant};

use quorate_log_engine::{BackgroundBudget, BackgroundWork, Frame};
use tokio::time::timeout_at;

use crate::partition::PartitionReplica;

/// Consumers that are less than this far behind are not throttled, even if they need the disk.
const BACKLOG_AGE_MS: i64 = 10_000;
/// The number of consumers of one partition that can pause at the same time.
const PAUSES_MAX: usize = 64;

/// The wait before a consumer's read at `offset`.
#[derive(Clone, Copy, Debug)]
struct ReplayPause {
    offset: u64,
    due: Instant,
    /// The pause ends early once this offset is committed. However many consumers share the budget, each can then catch
    /// up.
    until_offset: u64,
}

/// The pauses of the consumers of one partition.
#[derive(Debug, Default)]
pub(super) struct ReplayPauses(parking_lot::Mutex<Vec<ReplayPause>>);

impl ReplayPauses {
    fn add(&self, pause: ReplayPause, now: Instant) {
        let mut pauses = self.0.lock();
        pauses.retain(|pause| pause.due > now);
        pauses.truncate(PAUSES_MAX - 1);
        pauses.push(pause);
    }

    fn before(&self, offset: u64) -> Option<ReplayPause> {
        self.0.lock().iter().find(|pause| pause.offset == offset && pause.due > Instant::now()).copied()
    }
}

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
        let bytes = batches.iter().map(|batch| batch.payload.len() as u64).sum();
        let now = Instant::now();
        let Some(due) = self.background().spend(BackgroundWork::Replay, bytes, now) else { return };
        let read_offsets = next_offset.saturating_sub(first.stamp.map_or(next_offset, |stamp| stamp.base_offset));
        let until_offset = self.high_watermark() + read_offsets / 2;
        self.reads.replay_pauses.add(ReplayPause { offset: next_offset, due, until_offset }, now);
    }

    /// Returns the pause that a consumer's read at `offset` must wait for, if any.
    pub fn replay_pause(self: &Arc<Self>, offset: u64) -> Option<impl Future<Output = ()> + use<>> {
        let pause = self.reads.replay_pauses.before(offset)?;
        let replica = self.clone();
        Some(async move { _ = timeout_at(pause.due.into(), replica.wait_for(pause.until_offset)).await })
    }
}
