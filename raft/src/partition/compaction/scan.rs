//! The cleaner's paced, sequential reads.

use std::ops::Range;

use quorate_log_engine::BackgroundWork;
use quorate_partition_state::compaction::Run;

use super::pass::Pass;
use crate::{background::yield_to_appends, cold_reads::FetchError, partition::read::StoredBatch};

/// The bytes per read.
const CHUNK_BYTES: usize = 1 << 20;

/// A cursor over committed batches below the last stable offset.
/// It ends early, or skips ahead, where retention has deleted records meanwhile.
pub(super) struct Scan<'a> {
    /// The run to read from its first record on, trimmed or not. If `None`, whatever holds the offsets now is read.
    run: Option<&'a Run>,
    /// The offsets that remain. The last batch may extend beyond them.
    pub(super) offsets: Range<u64>,
}

impl<'a> Scan<'a> {
    pub(super) fn of_run(run: &'a Run) -> Self {
        Self { run: Some(run), offsets: 0..run.contents.end }
    }

    pub(super) fn of_offsets(offsets: Range<u64>) -> Self {
        Self { run: None, offsets }
    }

    /// Returns the next batches, or `None` at the end.
    pub(super) async fn next(&mut self, pass: &Pass<'_>) -> Result<Option<Vec<StoredBatch>>, FetchError> {
        let replica = pass.replica;
        let budget = pass.replica.background();
        let bytes_max = pass.limits.pace.step(budget.step(CHUNK_BYTES)).min(pass.run_bytes);
        let mut attempts = replica.attempts();
        let (mut batches, end) = loop {
            let start = attempts.committed.log_start_offset;
            if self.run.is_none() {
                self.offsets.start = self.offsets.start.max(start);
            }
            if self.offsets.is_empty() || self.offsets.end <= start {
                return Ok(None);
            }
            let read = match self.run {
                Some(run) => replica.read_run(run, self.offsets.start, bytes_max).await.map(|batches| (batches, None)),
                None => replica.read_committed(self.offsets.start, bytes_max).await.and_then(|read| {
                    let batches: Result<Vec<_>, _> = read.frames.into_iter().map(StoredBatch::of_frame).collect();
                    Ok((batches?, read.compacted.map(|range| range.end)))
                }),
            };
            if !attempts.should_retry(&read) {
                break read?;
            }
        };
        batches.retain(|batch| batch.first_offset() < self.offsets.end);
        // A read may find only markers and aborted batches.
        let skipped_to = end.unwrap_or(u64::MAX).min(self.offsets.end);
        self.offsets.start = batches.last().map_or(skipped_to, StoredBatch::next_offset);
        let bytes = batches.iter().map(|batch| batch.size() as u64).sum();
        replica.cleaner.lock().count_read(bytes);
        yield_to_appends(budget, BackgroundWork::Compaction, bytes).await;
        pass.limits.pace.spend(bytes).await;
        Ok(Some(batches))
    }
}
