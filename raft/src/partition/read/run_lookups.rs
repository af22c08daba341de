//! Lookups by time in the runs. They precede the lookups in the original batches, which have later offsets.

use std::cmp::Reverse;

use quorate_log_engine::{RecordTime, TimedRecord, record_timestamps};
use quorate_partition_state::compaction::{Contents, Row, Run};

use super::{ENTRY_BYTES_MAX, StoredBatch};
use crate::{
    cold_reads::FetchError,
    partition::{PartitionReplica, machine::Committed},
};

/// The result of a search by leader time.
#[derive(Clone, Copy, Debug)]
pub(in crate::partition) struct TimeBoundary {
    /// The offset after the last record before the match, or the offset at which the search began.
    pub(in crate::partition) end_of_earlier: u64,
    /// The first offset of the first batch that matches.
    pub(in crate::partition) found: Option<u64>,
}

impl PartitionReplica {
    /// Finds the first batch in the runs, from `offset` on, whose leader time is late enough.
    pub(in crate::partition) async fn leader_time_in_runs(
        &self,
        committed: &Committed,
        offset: u64,
        is_late_enough: impl Fn(i64) -> bool,
    ) -> Result<TimeBoundary, FetchError> {
        let mut from = offset;
        for run in committed.compaction.runs_with_records(offset) {
            if is_late_enough(run.contents.leader_time_ms) {
                for row in self.table(run).await?.iter().filter(|row| row.contents.end > offset) {
                    if is_late_enough(row.contents.leader_time_ms) {
                        for batch in self.read_row(run, row, from).await? {
                            if is_late_enough(batch.leader_time_ms) {
                                let found = Some(batch.first_offset().max(offset));
                                return Ok(TimeBoundary { end_of_earlier: from, found });
                            }
                            from = batch.next_offset();
                        }
                    }
                    from = row.contents.end;
                }
            }
            from = run.contents.end;
        }
        Ok(TimeBoundary { end_of_earlier: from, found: None })
    }

    /// Finds a retained record in the runs by its timestamp.
    pub(in crate::partition) async fn record_in_runs(
        &self,
        committed: &Committed,
        wanted: RecordTime,
    ) -> Result<Option<TimedRecord>, FetchError> {
        let start = committed.log_start_offset;
        // For the greatest timestamp, the search begins where it should be. That record may have been trimmed.
        let (mut least_ms, priority): (i64, fn(&Contents) -> Reverse<i64>) = match wanted {
            RecordTime::From(time_ms) => (time_ms.max(0), |_| Reverse(0)),
            RecordTime::Greatest => (0, |contents| Reverse(contents.timestamp_ms)),
        };
        let mut runs: Vec<&Run> = committed.compaction.runs_with_records(start).collect();
        runs.sort_by_key(|run| priority(&run.contents));
        let mut best = None;
        for run in runs {
            if run.contents.timestamp_ms < least_ms {
                continue;
            }
            let table = self.table(run).await?;
            let firsts = [0].into_iter().chain(table.iter().map(|row| row.contents.end));
            let mut rows: Vec<(&Row, u64)> = table.iter().zip(firsts).collect();
            rows.sort_by_key(|(row, _)| priority(&row.contents));
            for (row, first) in rows {
                if row.contents.end <= start || row.contents.timestamp_ms < least_ms {
                    continue;
                }
                let batches = self.read_row(run, row, first.max(start)).await?;
                let search = move || search(&batches, start, least_ms, wanted);
                match (self.cold_reads.decode(search).await?, wanted) {
                    (Some(found), RecordTime::From(_)) => return Ok(Some(found)),
                    (Some(found), RecordTime::Greatest) => {
                        best = Some(found);
                        least_ms = found.timestamp_ms.saturating_add(1);
                    }
                    (None, _) => {}
                }
            }
        }
        Ok(best)
    }

    /// Reads the batches of one entry from `offset` on, which must not be below the end of the previous one.
    async fn read_row(&self, run: &Run, row: &Row, offset: u64) -> Result<Vec<StoredBatch>, FetchError> {
        let mut batches = self.read_run(run, offset, ENTRY_BYTES_MAX).await?;
        batches.retain(|batch| batch.index == row.index);
        Ok(batches)
    }
}

/// Searches the records from `start` on that have a timestamp of at least `least_ms`.
fn search(batches: &[StoredBatch], start: u64, least_ms: i64, wanted: RecordTime) -> Option<TimedRecord> {
    let in_batch = |batch: &StoredBatch| {
        let frame = batch.to_frame();
        let records = record_timestamps(&frame).filter(|(offset, time_ms)| *offset >= start && *time_ms >= least_ms);
        select(records.map(|(offset, timestamp_ms)| TimedRecord { offset, timestamp_ms, term: frame.term }), wanted)
    };
    select(batches.iter().filter(|batch| batch.contents().timestamp_ms >= least_ms).filter_map(in_batch), wanted)
}

/// Selects the wanted one among matching records in offset order.
pub(in crate::partition) fn select(
    mut records: impl Iterator<Item = TimedRecord>,
    wanted: RecordTime,
) -> Option<TimedRecord> {
    match wanted {
        RecordTime::From(_) => records.next(),
        RecordTime::Greatest => records.min_by_key(|record| Reverse(record.timestamp_ms)),
    }
}
