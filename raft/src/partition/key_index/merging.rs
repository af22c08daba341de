//! Merges of the files of the key index.
//!
//! The index alone cannot tell that a tombstone has expired, or that a transaction has superseded a record. Once most
//! of its rows are obsolete, a *sweep* therefore compares all files with the records that compaction has kept.

use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use quorate_key_index::{Deleted, IndexFile, Survivors, plan};

use super::{for_each_key_of, indexer::STEP_BYTES, unusable};
use crate::{
    cold_reads::FetchError,
    partition::{Fetched, PartitionReplica},
};

impl PartitionReplica {
    /// Merges files of the key index. Returns false if no merge is due, or it needs more than `free_bytes`. Calls must
    /// not overlap.
    ///
    /// # Errors
    /// If the log cannot be read, or the index cannot be read or written.
    pub async fn merge_key_index(&self, free_bytes: u64) -> Result<bool, FetchError> {
        let Some(index) = self.key_indexer.if_open().await else {
            return Ok(false);
        };
        let committed = self.machine.now();
        let all = index.index_files();
        let compaction = &committed.compaction;
        let log_start_offset = committed.log_start_offset;
        let clean_to = compaction.clean_to();
        let generation = compaction.last_pass.map_or(0, |pass| pass.generation);
        let copied: u64 = compaction.runs_with_records(log_start_offset).map(|run| run.record_count).sum();
        let originals = all.last().map_or(0, |last| last.offsets.end.saturating_sub(committed.first_original()));
        let is_bloated = all.iter().map(|file| file.rows).sum::<u64>() > 2 * (copied + originals);
        let (files, is_sweep) = match plan(&all, log_start_offset) {
            Some(files) => (files.to_vec(), false),
            None if is_bloated && generation > index.swept_generation.load(Relaxed) => (all, true),
            None => return Ok(false),
        };
        let live = files.iter().filter(|file| file.offsets.end > log_start_offset);
        if live.map(IndexFile::file_bytes).sum::<u64>() > free_bytes {
            return Ok(false);
        }
        let survivors = if is_sweep { Some(self.survivors(log_start_offset..clean_to, copied).await?) } else { None };
        // A large merge would delay the end of the process.
        let caller = Arc::new(());
        let awaited = Arc::downgrade(&caller);
        let merge = move || {
            let deleted = Deleted { log_start_offset, clean_to, survivors: survivors.as_ref() };
            index.merge(&files, deleted, || awaited.strong_count() > 0)?;
            index.swept_generation.fetch_max(if is_sweep { generation } else { 0 }, Relaxed);
            Ok(())
        };
        self.cold_reads.blocking(merge).await?.map(|()| true).map_err(unusable)
    }

    /// Reads the offsets of the records in a range, of which there are about `count`.
    async fn survivors(&self, mut offsets: Range<u64>, count: u64) -> Result<Survivors, FetchError> {
        let mut survivors = Survivors::new(count);
        while !offsets.is_empty() {
            let from = offsets.start;
            let Fetched { frames, compacted, .. } = self.read_sparse(from, STEP_BYTES).await?;
            let end = compacted.map(|range| range.end).or(frames.last().map(|last| last.next_offset));
            offsets.start = end.filter(|end| *end > from).ok_or(FetchError::Missing(from))?;
            let added = self.decode(frames, move |frames| {
                frames.iter().for_each(|frame| for_each_key_of(frame, |offset, _| survivors.insert(offset)));
                survivors
            });
            survivors = added.await?;
        }
        Ok(survivors)
    }
}
