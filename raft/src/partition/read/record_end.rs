//! The end of the committed records. Markers, aborted batches and removed records can lie between it and the last
//! stable offset.

use std::ops::Range;

use crate::{
    cold_reads::FetchError,
    partition::{PartitionReplica, machine::Committed},
};

/// The progress of the last search. A gap never gets records, so no search has to read it again.
#[derive(Clone, Debug, Default)]
pub(super) struct LastGap {
    offsets: Range<u64>,
    /// True if the original batch before the gap has committed records.
    follows_records: bool,
}

impl PartitionReplica {
    /// Returns the lowest retained offset from which a reader of committed records gets none. If it is canceled, the
    /// next call continues its search.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub async fn record_end(&self) -> Result<u64, FetchError> {
        let mut attempts = self.attempts();
        loop {
            let found = self.record_end_at(&attempts.committed).await;
            if !attempts.should_retry(&found) {
                return found;
            }
        }
    }

    async fn record_end_at(&self, committed: &Committed) -> Result<u64, FetchError> {
        let known = self.reads.last_gap.lock().clone();
        let stable_end = committed.stable_end();
        let mut end = stable_end;
        while end > committed.first_original() {
            let start = if known.offsets.contains(&(end - 1)) {
                known.offsets.start
            } else if known.follows_records && end == known.offsets.start {
                end
            } else {
                self.hidden_from(committed, end - 1).await?.unwrap_or(end)
            };
            *self.reads.last_gap.lock() = LastGap { offsets: start..stable_end, follows_records: start == end };
            if start == end {
                return Ok(end);
            }
            end = start;
            tokio::task::consume_budget().await;
        }
        let last_run = committed.compaction.runs_with_records(committed.log_start_offset).last();
        Ok(last_run.map_or(committed.log_start_offset, |run| run.contents.end))
    }

    /// Returns the first offset of the original batch that holds `offset`, if it is a gap or was aborted.
    async fn hidden_from(&self, committed: &Committed, offset: u64) -> Result<Option<u64>, FetchError> {
        let frames = self.read_originals(committed, offset, 1).await?;
        let frame = frames.first().ok_or(FetchError::Missing(offset))?;
        let is_hidden = frame.kind.is_gap() || self.aborted_among(committed, &frames, offset).await?.contain(frame);
        Ok(frame.stamp.filter(|_| is_hidden).map(|stamp| stamp.base_offset))
    }
}
