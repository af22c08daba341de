//! The reads and changes with which the leader copies committed entries to the archive.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use quorate_archive::{Chain, Change, Pace, Position, StartMax};
use quorate_log_engine::{BackgroundWork, Frame, FrameKind, ReadStart};
use quorate_partition_state::{Outcome, entries::encode};

use crate::{
    background::yield_to_appends,
    cold_reads::FetchError,
    election::LogTail,
    partition::{AppendError, PartitionReplica, compaction::share},
    replica::ProposeError,
};

/// The bytes per read of the log.
const READ_BYTES: usize = 1 << 20;

/// The committed state of a partition at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Cut {
    /// The end of its entries. Changes of the chain wait for other entries, so that an idle partition uploads nothing.
    pub end: Position,
    /// The greatest log index and offset at which a log may begin without losing a retained record.
    pub start_max: StartMax,
    /// One past the log index of the last change of its chain.
    pub chain_changed_at: u64,
}

impl PartitionReplica {
    /// Returns a cut that covers everything acknowledged before this call.
    ///
    /// # Errors
    /// When this replica does not lead, or no majority responds.
    pub async fn cut(&self) -> Result<Cut, ProposeError> {
        self.raft.linearize().await?;
        self.cut_applied()
    }

    /// Returns the end of the log, if this replica leads and has applied all entries, including one of its own term.
    #[must_use]
    pub fn applied_tail(&self) -> Option<LogTail> {
        let tail = self.raft.log_tail();
        let applied_end = self.machine.inspect(|committed| committed.end_index);
        (tail.end == applied_end && tail.term == self.term() && self.check_leader().is_ok()).then_some(tail)
    }

    /// Returns a cut of what this replica has applied, which may not be all that was acknowledged.
    ///
    /// # Errors
    /// When the log was purged meanwhile.
    pub fn cut_applied(&self) -> Result<Cut, ProposeError> {
        self.holds.hold_cut(|| self.unheld_cut().map(|cut| (cut, cut.start_max)))
    }

    fn unheld_cut(&self) -> Result<Cut, ProposeError> {
        let log = self.raft.store().log();
        let committed = self.machine.now();
        let changes = &committed.chain.changed_at;
        let offset = committed.high_watermark;
        let index =
            if changes.end == committed.end_index { changes.start.max(log.start().index) } else { committed.end_index };
        #[cfg(feature = "planted-bugs")]
        let (index, offset) = match quorate_planted_bugs::PlantedBug::UploadsUncommitted.is_planted() {
            true => (log.next_index(), log.end_offset()),
            false => (index, offset),
        };
        let term = log
            .term_of(index.saturating_sub(1))
            .ok_or_else(|| ProposeError::Unknown("the log was purged".to_owned()))?;
        let start_max = committed.compaction.start_max(committed.log_start_offset);
        Ok(Cut { end: Position { index, term, offset }, start_max, chain_changed_at: changes.end })
    }

    /// The committed chain of chunks, with the log start offset.
    #[must_use]
    pub fn chain(&self) -> (Arc<Chain>, u64) {
        let committed = self.machine.now();
        (committed.chain, committed.log_start_offset)
    }

    /// Returns true if retained records are read from compacted runs. No entry can be released meanwhile.
    #[must_use]
    pub fn has_runs(&self) -> bool {
        self.machine.inspect(|committed| committed.first_original() > committed.log_start_offset)
    }

    /// Changes the chain, and returns false if the change was made for another one. All nodes must support the archive.
    ///
    /// # Errors
    /// When this replica does not lead, or the outcome is unknown.
    pub async fn change_chain(&self, change: &Change) -> Result<bool, AppendError> {
        Ok(self.propose_own(FrameKind::Archived, encode(change)).await? == Outcome::Noted)
    }

    /// The place before the first entry of this replica's log.
    #[must_use]
    pub fn log_start(&self) -> Position {
        self.raft.store().log().start().into()
    }

    /// Returns true if this replica's log continues the one that ended at `end`. After an unsafe recovery, it may not.
    #[must_use]
    pub fn continues(&self, end: Position) -> bool {
        let log = self.raft.store().log();

        end.index >= log.start().index
            && end.index.checked_sub(1).is_none_or(|last| log.term_of(last) == Some(end.term))
    }

    /// Returns the first log index at or after `index` at which a segment begins.
    #[must_use]
    pub fn segment_from(&self, index: u64) -> Option<u64> {
        self.raft.store().log().segments().iter().map(|segment| segment.base_index).find(|base| *base >= index)
    }

    /// Estimates the size of the entries with these log indexes from the sizes of the segments.
    #[must_use]
    pub fn estimate_bytes(&self, indexes: Range<u64>) -> u64 {
        let log = self.raft.store().log();
        let segments = log.segments();
        let ends = segments.iter().skip(1).map(|next| next.base_index).chain([log.next_index()]);
        segments
            .iter()
            .zip(ends)
            .map(|(segment, end)| share(&(segment.base_index..end), segment.bytes, indexes.clone()))
            .map(|(_, bytes)| bytes)
            .sum()
    }

    /// Returns the encoded state before an entry, if the log has a checkpoint there.
    pub async fn checkpoint_at(&self, index: u64) -> Option<Bytes> {
        self.segment_from(index).filter(|base| *base == index && index > 0)?;
        let store = self.raft.store().clone();
        let found = tokio::task::spawn_blocking(move || store.log().last_checkpoint(index)).await.ok()?;
        found.filter(|(at, _)| *at == index).map(|(_, state)| state)
    }

    /// Reads the entries from `start` on, until `end_index` or until they have `bytes_max`. They must be committed.
    ///
    /// # Errors
    /// If the log cannot be read, or no longer has them.
    pub async fn export(&self, start: Position, end_index: u64, bytes_max: usize) -> Result<Vec<Frame>, FetchError> {
        let mut entries = Vec::new();
        let mut next = start;
        let mut size = 0;
        while next.index < end_index && size < bytes_max {
            let step = self.background().step(READ_BYTES.min(bytes_max - size));
            let frames = self.frames(ReadStart::Index(next.index), end_index, step).await?;
            frames.first().filter(|first| first.index == next.index).ok_or(FetchError::Missing(next.offset))?;
            let bytes: usize = frames.iter().map(Frame::wire_size).sum();
            next = next.after(&frames);
            size += bytes;
            entries.extend(frames);
            yield_to_appends(self.background(), BackgroundWork::Upload, bytes as u64 / Pace::STAGES).await;
            tokio::task::consume_budget().await;
        }
        Ok(entries)
    }
}
