//! Partition maintenance: trimming, and purging entries that were trimmed or compacted.

use quorate_log_engine::FrameKind;
use quorate_partition_state::{Outcome, entries::encode_trim};

use super::purge::PurgeBounds;
use crate::{
    partition::{AppendError, PartitionReplica},
    snapshots,
    store::KvError,
};

impl PartitionReplica {
    /// Deletes the records before an offset: they are never served again, and whole segments are deleted in the
    /// background. Returns the log start offset. It is greater than `before` if more was deleted earlier, and never
    /// beyond the end.
    ///
    /// # Errors
    /// When this replica does not lead, or the outcome is unknown.
    pub async fn trim(&self, before: u64) -> Result<u64, AppendError> {
        match self.propose_own(FrameKind::Trim, encode_trim(before)).await? {
            Outcome::Trimmed { log_start_offset } => Ok(log_start_offset),
            other => Err(AppendError::Refused(other)),
        }
    }

    /// [`RaftReplica::tick`](crate::RaftReplica::tick) of a partition, which also purges what was trimmed. Blocks.
    ///
    /// # Errors
    /// When the store fails.
    pub fn tick(&self) -> Result<bool, KvError> {
        self.purge_obsolete();
        self.raft.tick()
    }

    /// Finds the newest segment before which no retained record is read, and makes Raft take a snapshot there and purge
    /// the log up to it. Blocks.
    pub(in crate::partition) fn purge_obsolete(&self) {
        let committed = self.machine.now();
        let store = self.raft.store();
        let log = store.log();
        let mut segments = store.log().segments();
        // If all records of the active segment are trimmed, begin another one, so that it can be purged.
        let active = segments.last();
        let all_trimmed = active.is_some_and(|active| {
            active.base_offset < committed.log_start_offset && committed.log_start_offset == log.end_offset()
        });
        if all_trimmed {
            store.seal();
            segments = log.segments();
        }
        let start = log.start().index;
        let bounds = PurgeBounds {
            start_index: start,
            committed_end_index: committed.end_index,
            released_end_index: committed.chain.released_end().index,
            log_start_offset: committed.log_start_offset,
            holds: self.holds.active(),
        };
        let new_start = bounds.new_start(&segments, committed.may_start_at());
        let Some(snapshot) = new_start.and_then(|base_index| snapshots::of_checkpoint(log, base_index)) else {
            return;
        };
        if snapshot.meta.last_log_id.is_some_and(|last| last.index >= start) && store.snapshots().offer(snapshot) {
            let raft = self.raft.raft().clone();
            tokio::spawn(async move { raft.trigger().snapshot().await });
        }
    }
}
