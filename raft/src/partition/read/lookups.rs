//! Lookups of records by time, and end offsets of leader epochs. Only the leader serves them, and
//! only from committed entries.

use quorate_log_engine::{ReadStart, RecordTime, SegmentInfo, TimeLookupStep, TimedRecord};

use super::run_lookups::select;
use crate::{
    cold_reads::FetchError,
    log_store::OUTDATED_READS_MAX,
    partition::{LookupError, PartitionReplica, machine::Committed},
    replica::ProposeError,
};

/// Bytes per read when an offset is looked up by leader time.
const LOOKUP_BYTES: usize = 64 << 10;

/// The end of a leader epoch. A leader epoch is a Raft term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The epoch in which this replica leads.
    pub current: u64,
    /// The greatest epoch up to the requested one that has an entry, and the first offset after it. `None` if the
    /// requested epoch is in the future.
    ///
    /// For an epoch whose end was deleted, this is the requested epoch and the first offset of the log.
    pub end: Option<(u64, u64)>,
}

impl PartitionReplica {
    /// Looks for a retained record by its own timestamp. The first lookup of a partition reads all of its batch
    /// headers.
    ///
    /// # Errors
    /// When this replica does not lead, no majority responds, or the log cannot be read.
    pub async fn record_at(&self, wanted: RecordTime) -> Result<Option<TimedRecord>, LookupError> {
        self.raft.linearize().await?;
        let mut attempts = self.attempts();
        loop {
            let found = self.find_record(&attempts.committed, wanted).await;
            if !attempts.should_retry(&found) {
                return Ok(found?);
            }
        }
    }

    async fn find_record(&self, committed: &Committed, wanted: RecordTime) -> Result<Option<TimedRecord>, FetchError> {
        let start = committed.log_start_offset;
        let first = self.first_after_released(committed.log_start_offset);
        let earlier = match first {
            Some(first) => Box::pin(self.record_in_archive(start, first, wanted)).await?,
            None => self.record_in_runs(committed, wanted).await?,
        };
        if earlier.is_some() && wanted != RecordTime::Greatest {
            return Ok(earlier);
        }
        let log = self.raft.store().log();
        let first_offset = committed.first_original();
        let mut tries = 0;
        let in_originals = loop {
            let plan = || log.plan_time_lookup(wanted, first_offset, committed.end_index);
            match self.cold_reads.look_up(plan).await {
                Ok(TimeLookupStep::Done(found)) => break found,
                Ok(TimeLookupStep::Unfinished) => {}
                Err(FetchError::Log(error)) if error.is_outdated() && tries < OUTDATED_READS_MAX => tries += 1,
                Err(error) => return Err(error),
            }
        };
        self.check_not_moved(committed, first)?;
        Ok(select(earlier.into_iter().chain(in_originals), wanted))
    }

    /// The first offset of the first retained batch whose leader time is at or after this (milliseconds since 1970), or
    /// the linearizable end offset if there is none.
    ///
    /// # Errors
    /// When this replica does not lead, no majority responds, or the log cannot be read.
    pub async fn offset_at_time(&self, time_ms: i64) -> Result<u64, LookupError> {
        let end = self.linearizable_end_offset().await?;
        let mut attempts = self.attempts();
        loop {
            let found = self.first_offset_at(&attempts.committed, time_ms).await;
            if !attempts.should_retry(&found) {
                return Ok(found?.map_or(end, |offset| offset.max(self.log_start_offset())));
            }
        }
    }

    /// As [`offset_at_time`](Self::offset_at_time), in one applied state.
    pub(in crate::partition) async fn first_offset_at(
        &self,
        committed: &Committed,
        time_ms: i64,
    ) -> Result<Option<u64>, FetchError> {
        let is_late_enough = |leader_time_ms| leader_time_ms >= time_ms;
        if let Some(found) =
            self.leader_time_in_runs(committed, committed.log_start_offset, is_late_enough).await?.found
        {
            return Ok(Some(found));
        }
        let first = self.first_after_released(committed.log_start_offset);
        if let Some(first) = first
            && let Some(found) = Box::pin(self.offset_in_archive(committed.log_start_offset, first, time_ms)).await?
        {
            return Ok(Some(found));
        }
        let mut start = ReadStart::Time(time_ms);
        loop {
            let frames = self.frames(start, committed.end_index, LOOKUP_BYTES).await?;
            self.check_not_moved(committed, first)?;
            let found =
                frames.iter().filter(|frame| is_late_enough(frame.leader_time_ms)).find_map(|frame| frame.stamp);
            match (found, frames.last()) {
                (Some(stamp), _) => return Ok(Some(stamp.base_offset.max(committed.first_original()))),
                // By offset, so that the copies of compaction before the next batch are not read.
                (None, Some(last)) => start = ReadStart::Offset(last.next_offset),
                (None, None) => return Ok(None),
            }
        }
    }

    /// Fails if a lookup may have skipped batches that were purged, because compaction or tiering has moved them. It
    /// has searched the archive up to the segment `searched_to`.
    fn check_not_moved(&self, committed: &Committed, searched_to: Option<SegmentInfo>) -> Result<(), FetchError> {
        let number = |segment: SegmentInfo| segment.number;
        let is_released = self.first_after_released(committed.log_start_offset).map(number) != searched_to.map(number);
        let first = committed.first_original();
        let start = self.raft.store().log().start().offset;
        if is_released || start > first && self.machine.now().compaction.copied_to() > first {
            Err(FetchError::Missing(first))
        } else {
            Ok(())
        }
    }

    /// Returns the end of a leader epoch. A consumer compares its position with it: a position beyond the end means
    /// that the consumer has read records that the log does not have.
    ///
    /// # Errors
    /// When this replica does not lead, no majority responds, or the log cannot be read.
    pub async fn end_of_epoch(&self, epoch: u64) -> Result<EpochEnd, LookupError> {
        for _ in 0..OUTDATED_READS_MAX {
            // Covers the first entry of the epoch in which this replica leads, so all ends of earlier ones are
            // committed.
            self.raft.linearize().await?;
            if let Some(found) = self.try_end_of_epoch(epoch).await? {
                return Ok(found);
            }
        }
        Err(ProposeError::Unknown("the log was trimmed repeatedly during the lookup".to_owned()).into())
    }

    /// `None` if the log was trimmed meanwhile.
    async fn try_end_of_epoch(&self, epoch: u64) -> Result<Option<EpochEnd>, LookupError> {
        let committed = self.machine.now();
        let log = self.raft.store().log();
        let start = log.start();
        let last = committed.end_index.saturating_sub(1);
        let starts = log.term_starts(start.index..=last);
        let Some(current) = log.term_of(last) else { return Ok(None) };
        let answer = |end| Ok(Some(EpochEnd { current, end }));
        if epoch >= current {
            return answer((epoch == current).then_some((current, committed.high_watermark)));
        }
        let next = starts.partition_point(|(term, _)| *term <= epoch);
        let Some((index, (before, _))) = starts.get(next).map(|(_, index)| *index).zip(starts[..next].last()) else {
            // The next epoch began before the log does, or with it.
            return if log.start() == start { answer(Some((epoch, start.offset))) } else { Ok(None) };
        };
        let frames = self.frames(ReadStart::Index(index), index + 1, 1).await?;
        let first = frames.first().filter(|frame| frame.index == index);
        // The offset before that entry: only an accepted batch has records.
        let end = first.map(|frame| frame.stamp.map_or(frame.next_offset, |stamp| stamp.base_offset));
        end.map_or(Ok(None), |end| answer(Some((*before, end))))
    }
}
