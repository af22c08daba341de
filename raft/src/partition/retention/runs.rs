//! Retention in the runs, which hold the oldest offsets of a partition wherever they are in its log.

use quorate_log_engine::{FrameKind, LogStart, SegmentInfo};
use quorate_partition_state::compaction::{Replace, Step};

use super::policy::{Retention, is_due};
use crate::{
    clock::AgreedTime,
    cold_reads::FetchError,
    partition::{AppendError, PartitionReplica, machine::Committed},
};

impl PartitionReplica {
    /// Returns the first offset that `retention` keeps, as far as the runs decide it. By size, whole runs are deleted.
    /// By age, single batches are, because a run may span any time.
    pub(super) async fn retained_in_runs(
        &self,
        committed: &Committed,
        segments: &[SegmentInfo],
        retention: &Retention,
        time: Option<AgreedTime>,
    ) -> u64 {
        let compaction = &committed.compaction;
        let start = committed.log_start_offset;
        let uncopied = compaction.copied_to()..committed.high_watermark;
        let originals = segments.iter().filter(|segment| uncopied.contains(&segment.base_offset));
        let runs = compaction.runs_with_records(start).map(|run| run.bytes);
        let mut bytes: u64 = runs.chain(originals.map(|segment| segment.bytes)).sum();
        let mut keep_from = start;
        let is_kept = |time_ms| retention.time.zip(time).is_none_or(|(kept, time)| !is_due(time_ms, kept, time));
        for run in compaction.runs_with_records(start) {
            bytes -= run.bytes;
            if retention.bytes.is_none_or(|kept| bytes < kept) && is_kept(run.contents.leader_time_ms) {
                break;
            }
            keep_from = run.contents.end;
        }
        let within_run = async {
            if retention.time.is_none() || self.leader_time_from(keep_from).await?.is_none_or(is_kept) {
                return Ok(keep_from);
            }
            Ok::<_, FetchError>(self.leader_time_in_runs(committed, keep_from, is_kept).await?.end_of_earlier)
        };
        // The log reports its own damage. A run that cannot be read expires as a whole.
        within_run.await.unwrap_or(keep_from)
    }

    /// Makes the missing ranges gaps, and returns true if there were any. A leader that has applied its whole log
    /// lacks records only after an unsafe recovery from a replica that was catching up.
    ///
    /// `start` must have been read before `committed`: the log is purged after the entry that allows it is applied.
    pub(super) async fn give_up_missing(&self, start: LogStart, committed: &Committed) -> Result<bool, AppendError> {
        let compaction = &committed.compaction;
        let missing = compaction.missing(committed.log_start_offset, start);
        for (generation, offsets) in (compaction.generation..).zip(missing.iter().cloned()) {
            tracing::error!(
                replica = %self.raft.id(), from = offsets.start, to = offsets.end,
                "the records in this range were lost in an unsafe recovery; readers skip it from now on"
            );
            let empty = Replace { generation, offsets, table: Vec::new(), bytes: 0, record_count: 0, dropped_to: 0 };
            self.propose_own(FrameKind::Compaction, Step::Replace(empty).encode()).await?;
        }
        Ok(!missing.is_empty())
    }
}
