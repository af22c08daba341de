//! The last steps of deleting records for good: after a requested pass, each replica purges the entries before that
//! pass and checks that their files are gone.
//!
//! A log can begin only at a checkpoint. Checkpoints are written in the background, and one is lost if the node crashes
//! first, the write fails or the queue is full. Retention can wait for the next one, but an idle partition has none.

use std::{io, pin::pin, sync::Arc};

use bytes::Bytes;
use futures::TryStreamExt;
use openraft::{EntryPayload, RaftLogReader, async_runtime::watch::WatchReceiver, storage::RaftLogStorage};
use quorate_partition_state::{PartitionState, Tracker};
use tokio::task::spawn_blocking;

use crate::{
    checkpoint::{Checkpoint, GroupState},
    codec,
    partition::PartitionReplica,
    types::StoredMembership,
};

/// A checkpoint that was computed from the log.
#[derive(Debug)]
pub(super) struct RebuiltCheckpoint {
    /// The log index of the entry that follows it.
    index: u64,
    state: Bytes,
}

impl PartitionReplica {
    /// Returns true if no file of this replica's log has an entry before `index`. Otherwise does what is needed to
    /// remove those that are obsolete, so the caller should ask again. It does not cover the journal.
    ///
    /// # Errors
    /// If the log's directory, or entries that are needed to rebuild a checkpoint, cannot be read.
    pub async fn erase_before(self: &Arc<Self>, index: u64) -> io::Result<bool> {
        let Ok(mut rebuilt) = self.retention.rebuilt_checkpoint.try_lock() else { return Ok(false) };
        let replica = self.clone();
        if spawn_blocking(move || replica.raft.store().log().erase_before(index)).await?? {
            *rebuilt = None;
            return Ok(true);
        }
        let store = self.raft.store();
        let committed = self.machine.now();
        let segments = store.log().segments();
        let Some(base_index) = segments.iter().map(|segment| segment.base_index).find(|base| *base >= index) else {
            return Ok(false);
        };
        let may_start_at = committed.may_start_at();
        // Of several segments that begin at one entry, only the last has it.
        let first = segments.iter().rfind(|segment| segment.base_index == base_index);
        let Some(first) =
            first.filter(|first| base_index <= committed.end_index && may_start_at(base_index, first.base_offset))
        else {
            return Ok(false);
        };
        let replica = self.clone();
        let before = spawn_blocking(move || {
            replica.purge_obsolete();
            replica.raft.store().log().last_checkpoint(base_index)
        });
        let before = before.await?;
        if !first.checkpointed || before.as_ref().is_none_or(|(at, _)| *at != base_index) {
            let state = match rebuilt.take().filter(|kept| kept.index == base_index) {
                Some(kept) => kept.state,
                None => self.rebuild_checkpoint(before, base_index).await?,
            };
            store.log().checkpoint(base_index, state.clone());
            *rebuilt = Some(RebuiltCheckpoint { index: base_index, state });
        }
        // Raft purges once for each snapshot. If the leader sent one while the checkpoint was missing, that had no
        // effect.
        let purged = self.raft.raft().metrics().borrow_watched().purged;
        if let Some(purged) = purged {
            store.clone().purge(purged).await?;
        }
        Ok(false)
    }

    /// Replays the committed entries from an earlier checkpoint, or from the first entry, up to `end`.
    async fn rebuild_checkpoint(&self, earlier: Option<(u64, Bytes)>, end: u64) -> io::Result<Bytes> {
        let (start, Checkpoint { mut membership, state }) = match earlier {
            Some((start, bytes)) => (start, Checkpoint::decode(bytes).map_err(io::Error::other)?),
            None => {
                (0, Checkpoint { state: GroupState::Partition(PartitionState::default()), ..Checkpoint::default() })
            }
        };
        let GroupState::Partition(state) = state else {
            return Err(io::Error::other("a checkpoint is not that of a partition"));
        };
        let mut tracker = Tracker::new(state);
        let mut store = self.raft.store().clone();
        let mut next = start;
        let mut entries = pin!(store.entries_stream(start..end).await);
        while let Some(entry) = entries.try_next().await? {
            tracker.append(&mut codec::frame_of(&entry)).map_err(io::Error::other)?;
            tracker.skip_through(next);
            next += 1;
            if let EntryPayload::Membership(changed) = entry.payload {
                membership = StoredMembership::new(Some(entry.log_id), changed);
            }
        }
        if next != end {
            return Err(io::Error::other(format!("the log has no entry at {next}")));
        }
        tracing::info!(replica = %self.raft.id(), index = end, "rebuilt a missing checkpoint");
        Ok(Checkpoint { membership, state: GroupState::Partition(tracker.state().clone()) }.encode())
    }
}
