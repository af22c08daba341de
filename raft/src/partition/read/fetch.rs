//! Reads of committed records, from runs and from original batches.
//!
//! A purge may remove entries between the moment at which a read takes the applied state and the moment at which it
//! reads them. The log then returns later entries without an error. So every read checks the index or offset that it
//! gets, and starts again with the newer state. *What cannot be read is an error, never a gap.*

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use quorate_archive::Seek;
use quorate_log_engine::{Frame, FrameKind, ReadPlan, ReadStart};
use quorate_partition_state::compaction::{Row, Run, Step};

use super::{StoredBatch, survivors::batches_of};
use crate::{
    cold_reads::FetchError,
    log_store::OUTDATED_READS_MAX,
    partition::{PartitionReplica, machine::Committed},
};

/// The number of run tables that a replica keeps in memory. Each has about 8 KiB.
const TABLES_CACHED: usize = 4;

/// The most recently read tables, by log index.
#[derive(Debug, Default)]
pub(super) struct RunTables(parking_lot::Mutex<VecDeque<(u64, Arc<[Row]>)>>);

impl RunTables {
    fn get(&self, index: u64) -> Option<Arc<[Row]>> {
        self.0.lock().iter().find(|(cached, _)| *cached == index).map(|(_, table)| table.clone())
    }

    fn insert(&self, index: u64, table: Arc<[Row]>) {
        let mut tables = self.0.lock();
        tables.truncate(TABLES_CACHED - 1);
        tables.push_front((index, table));
    }
}

/// The result of [`PartitionReplica::read_sparse`].
#[derive(Clone, Debug, Default)]
pub struct Fetched {
    /// The batches, in offset order.
    pub frames: Vec<Frame>,
    /// Present if the read began in the compacted part of the log, or has left out batches. Otherwise they have no
    /// gaps.
    pub compacted: Option<CompactedRange>,
    /// A leader epoch for a gap at the end: no earlier record has a greater one, and no later record a smaller one.
    pub end_epoch: Option<i32>,
}

/// The offsets that a read with gaps covers, and the state of compaction that it saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactedRange {
    /// The read has all existing records from the requested offset up to this one, which is greater.
    pub end: u64,
    /// The offset below which each key occurs at most once.
    pub clean_to: u64,
    /// One past the last expired tombstone that was removed.
    pub dropped_to: u64,
}

impl PartitionReplica {
    /// Committed batches from the first one with a record at or after `offset` on, at most `bytes_max` bytes beyond the
    /// first, as frames. They include markers, skips, and open and aborted transactions. Reads from the disk run off
    /// the async threads.
    ///
    /// # Errors
    /// When the disk fails, the log is damaged there, this replica does not have the offset, or the read is cancelled.
    pub async fn read(&self, offset: u64, bytes_max: usize) -> Result<Vec<Frame>, FetchError> {
        Ok(self.read_sparse(offset, bytes_max).await?.frames)
    }

    /// As [`read`](Self::read), and says which offsets compaction has removed.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub async fn read_sparse(&self, offset: u64, bytes_max: usize) -> Result<Fetched, FetchError> {
        let mut attempts = self.attempts();
        loop {
            let read = self.read_at(&attempts.committed, offset, bytes_max).await;
            if !attempts.should_retry(&read) {
                return read;
            }
        }
    }

    /// As [`read_committed`](Self::read_committed), but only original batches that are still in memory, up to the first
    /// gap and without waiting. Empty if `offset` is not in one.
    #[must_use]
    pub fn read_recent(&self, offset: u64, bytes_max: usize) -> Vec<Frame> {
        let committed = self.machine.now();
        match self.raft.store().log().plan_read(ReadStart::Offset(offset), committed.end_index, bytes_max) {
            ReadPlan::Ready(mut frames) if offset >= committed.compaction.copied_to() => {
                frames.retain(|frame| frame.stamp.is_some());
                committed.cut_at_hidden(&mut frames);
                if begins_at(&frames, offset) { frames } else { Vec::new() }
            }
            _ => Vec::new(),
        }
    }

    pub(in crate::partition) fn attempts(&self) -> Attempts<'_> {
        Attempts { replica: self, committed: self.machine.now(), left: OUTDATED_READS_MAX }
    }

    pub(in crate::partition) async fn read_at(
        &self,
        committed: &Committed,
        offset: u64,
        bytes_max: usize,
    ) -> Result<Fetched, FetchError> {
        let compaction = &committed.compaction;
        let copied_to = compaction.copied_to();
        if offset >= copied_to {
            let frames = self.read_originals(committed, offset, bytes_max).await?;
            return Ok(Fetched { end_epoch: epoch_of(frames.last()), frames, compacted: None });
        }
        if offset < committed.log_start_offset {
            return Err(FetchError::Missing(offset));
        }
        let run = compaction.runs_with_records(offset).next();
        let frames = match run {
            Some(run) => self.read_run(run, offset, bytes_max).await?.iter().map(StoredBatch::to_frame).collect(),
            None => self.read_originals(committed, copied_to, bytes_max).await?,
        };
        let end = frames.last().map_or(copied_to, |last: &Frame| last.next_offset);
        // At least 1, which is always true: 0 tells readers that a read has only the gaps of transactions.
        let range = CompactedRange { end, clean_to: compaction.clean_to().max(1), dropped_to: compaction.dropped_to };
        let last_term = || self.raft.store().log().term_of(committed.end_index.checked_sub(1)?)?.try_into().ok();
        Ok(Fetched { end_epoch: epoch_of(frames.last()).or_else(last_term), frames, compacted: Some(range) })
    }

    /// Reads original batches from the one that holds `offset` on. Empty only at the high watermark or beyond.
    pub(in crate::partition) async fn read_originals(
        &self,
        committed: &Committed,
        offset: u64,
        bytes_max: usize,
    ) -> Result<Vec<Frame>, FetchError> {
        let end_index = committed.end_index;
        #[cfg(feature = "planted-bugs")]
        let end_index = match quorate_planted_bugs::PlantedBug::ReadsBeyondCommit.is_planted() {
            true => self.raft.store().log().next_index(),
            false => end_index,
        };
        let mut frames = self.tiered_frames(Seek::Offset(offset), end_index, bytes_max).await?;
        let read_bytes = frames.iter().map(|frame| frame.payload.len()).sum();
        frames.retain(|frame| frame.stamp.is_some());
        if !begins_at(&frames, offset) && (!frames.is_empty() || offset < committed.high_watermark) {
            return Err(FetchError::Missing(offset));
        }
        release_surplus(frames.iter_mut().map(|frame| &mut frame.payload), read_bytes);
        Ok(frames)
    }

    /// Reads batches of a run from the first one with a record at or after `offset` on. The run must have one.
    pub(in crate::partition) async fn read_run(
        &self,
        run: &Run,
        offset: u64,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, FetchError> {
        let table = self.table(run).await?;
        let rows = &table[table.partition_point(|row| row.contents.end <= offset)..];
        let first = rows.first().ok_or(FetchError::Missing(offset))?;
        let frames = self.frames(ReadStart::Index(first.index), run.table_index, bytes_max).await?;
        let mut batches = Vec::new();
        let mut bytes = 0;
        let mut rows = rows.iter().peekable();
        'entries: for frame in &frames {
            // Other entries may lie between those of the run.
            let Some(row) = rows.next_if(|row| row.index == frame.index) else { continue };
            let found = batches_of(frame)?;
            if frame.kind != FrameKind::Survivors
                || found.last().map(StoredBatch::next_offset) != Some(row.contents.end)
            {
                return Err(FetchError::BrokenOff(format!("entry {} does not match the table of its run", row.index)));
            }
            for batch in found.into_iter().filter(|batch| batch.next_offset() > offset) {
                bytes += batch.bytes.len();
                if bytes > bytes_max && !batches.is_empty() {
                    break 'entries;
                }
                batches.push(batch);
            }
        }
        if batches.is_empty() {
            return Err(FetchError::Missing(offset));
        }
        let read_bytes = frames.iter().map(|frame| frame.payload.len()).sum();
        release_surplus(batches.iter_mut().map(|batch| &mut batch.bytes), read_bytes);
        Ok(batches)
    }

    /// Returns the rows of the entries of a run.
    pub(in crate::partition) async fn table(&self, run: &Run) -> Result<Arc<[Row]>, FetchError> {
        let index = run.table_index;
        if let Some(table) = self.reads.run_tables.get(index) {
            return Ok(table);
        }
        let frames = self.frames(ReadStart::Index(index), index + 1, 1).await?;
        let frame =
            frames.first().filter(|frame| frame.index == index).ok_or(FetchError::Missing(run.offsets.start))?;
        let Ok(Step::Replace(replace)) = Step::decode(&frame.payload) else {
            return Err(FetchError::BrokenOff(format!("entry {index} does not contain the table of a run")));
        };
        let table: Arc<[Row]> = replace.table.into();
        self.reads.run_tables.insert(index, table.clone());
        Ok(table)
    }
}

/// The attempts at a read that may race with a purge.
pub(in crate::partition) struct Attempts<'a> {
    replica: &'a PartitionReplica,
    /// The applied state for the current attempt.
    pub(in crate::partition) committed: Committed,
    left: usize,
}

impl Attempts<'_> {
    /// Returns true, and takes the newer state, if the entries were missing and the state has changed meanwhile.
    pub(in crate::partition) fn should_retry<T>(&mut self, result: &Result<T, FetchError>) -> bool {
        if !matches!(result, Err(FetchError::Missing(_))) || self.left == 0 {
            return false;
        }
        self.left -= 1;
        let before = std::mem::replace(&mut self.committed, self.replica.machine.now());
        before.end_index != self.committed.end_index
    }
}

pub(super) fn epoch_of(batch: Option<&Frame>) -> Option<i32> {
    Some(batch?.stamp?.leader_epoch)
}

/// Returns true if the first batch holds `offset`, given that it ends after it.
fn begins_at(batches: &[Frame], offset: u64) -> bool {
    batches.first().and_then(|first| first.stamp).is_some_and(|stamp| stamp.base_offset <= offset)
}

/// Copies the parts if they would keep more than twice their size in memory, out of `read_bytes`.
pub(super) fn release_surplus<'a>(parts: impl Iterator<Item = &'a mut Bytes>, read_bytes: usize) {
    let parts: smallvec::SmallVec<[&mut Bytes; 16]> = parts.collect();
    if read_bytes > 2 * parts.iter().map(|part| part.len()).sum::<usize>() {
        parts.into_iter().for_each(|part| *part = Bytes::copy_from_slice(part));
    }
}
