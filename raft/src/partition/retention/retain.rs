//! Deletes records that a topic no longer retains, and seals the segments in which they are deleted.

use std::{collections::BTreeMap, time::Duration};

use quorate_cluster_config::GroupId;
use quorate_log_engine::{ReadStart, SegmentInfo};

use super::policy::{Decision, LogView, Retention};
use crate::partition::{AppendError, PartitionReplica};

/// Bytes read to find the first entry of a segment that has a time.
const LOOK_BYTES: usize = 16 << 10;

/// The limits on the time that one segment spans. The shortest one applies.
#[derive(Debug, Default)]
pub(super) struct SegmentSpans {
    of_retention: Option<Duration>,
    of_local_retention: Option<Duration>,
    of_topic: Option<Duration>,
}

impl PartitionReplica {
    /// Limits the size of the active and all later segments, and the time that each spans. Call this on all replicas.
    pub fn limit_segments(&self, bytes: u64, span: Option<Duration>) {
        self.raft.store().log().set_segment_bytes(bytes);
        self.limit_spans(|spans| spans.of_topic = span);
    }

    /// Lets the log reuse the files of trimmed segments, unless the disk is nearly full. Call this regularly on all
    /// replicas.
    pub fn allow_recycling(&self, is_allowed: bool) {
        self.raft.store().log().set_recycling(is_allowed && !self.raft.space().is_low());
    }

    fn limit_spans(&self, change: impl FnOnce(&mut SegmentSpans)) {
        let mut spans = self.retention.segment_spans.lock();
        change(&mut spans);
        let shortest = [spans.of_retention, spans.of_local_retention, spans.of_topic].into_iter().flatten().min();
        self.raft.store().seal_by_age(shortest, self.seed());
    }

    /// As the leader, deletes the records that the retention does not keep; returns the new log start offset if it has
    /// moved. Call this on all replicas, twice per `interval`: it also makes them seal their segments in time.
    ///
    /// # Errors
    /// As [`PartitionReplica::trim`].
    pub async fn retain(&self, retention: &Retention, interval: Duration) -> Result<Option<u64>, AppendError> {
        self.limit_spans(|spans| spans.of_retention = retention.stretch(interval));
        if self.check_leader().is_err() {
            return Ok(None);
        }
        let log = self.raft.store().log();
        let time = self.clock.agreed();
        // Read in this order. The log is purged after the entry that allows it is applied, and appends in between can
        // only make the log look newer.
        let start = log.start();
        let segments = self.original_segments().await;
        let committed = self.machine.now();
        // After a restart or a snapshot, a new leader may not have applied the entries that replace its purged records.
        if committed.end_index.checked_sub(1).and_then(|last| log.term_of(last)) != Some(self.term()) {
            return Ok(None);
        }
        let log_start_offset = committed.log_start_offset;
        let first_on_disk = segments.first().map_or(0, |first| first.base_offset);
        let has_released = first_on_disk.min(committed.chain.released_end().offset) > log_start_offset;
        #[cfg(feature = "planted-bugs")]
        let has_released = has_released && !quorate_planted_bugs::PlantedBug::RetentionIgnoresArchive.is_planted();
        if has_released {
            let before =
                self.retained_in_archive(&committed, &segments, retention, time).await.min(committed.stable_end());
            return if before > log_start_offset { self.trim(before).await.map(Some) } else { Ok(None) };
        }
        let has_runs = committed.first_original() > log_start_offset;
        #[cfg(feature = "planted-bugs")]
        let has_runs = has_runs && !quorate_planted_bugs::PlantedBug::RetentionIgnoresRuns.is_planted();
        if has_runs && self.give_up_missing(start, &committed).await? {
            return Ok(None);
        }
        if has_runs {
            let before = self.retained_in_runs(&committed, &segments, retention, time).await;
            if before > log_start_offset {
                return self.trim(before).await.map(Some);
            }
            if committed.compaction.has_records_from(log_start_offset) {
                return Ok(None);
            }
        }
        // The first segment may begin anywhere in the runs, although none of their offsets has expired.
        let kept_from = if has_runs { committed.first_original() } else { log_start_offset };
        let before = self.first_kept(retention, &segments, committed.high_watermark).await;
        // Retention stops at an open transaction.
        match before.map(|before| before.min(committed.stable_end())) {
            Some(before) if before > kept_from.max(self.log_start_offset()) => self.trim(before).await.map(Some),
            Some(_) => Ok(None),
            // This trim deletes nothing. It adds an entry with the right time, and all entries before it are older.
            None => self.trim(self.log_start_offset()).await.map(|_| None),
        }
    }

    /// Makes a replica of a tiered topic seal its segments in time, and returns the first offset that must stay on the
    /// disks.
    pub async fn retain_locally(&self, retention: &Retention, interval: Duration) -> Option<u64> {
        self.limit_spans(|spans| spans.of_local_retention = retention.stretch(interval));
        self.check_leader().ok()?;
        self.first_kept(retention, &self.raft.store().log().segments(), self.high_watermark()).await
    }

    /// Returns the first offset in these segments that a retention keeps, or `None` if their age is unknown.
    async fn first_kept(&self, retention: &Retention, segments: &[SegmentInfo], high_watermark: u64) -> Option<u64> {
        let log = self.raft.store().log();
        let time = self.clock.agreed();
        let view = LogView { segments, high_watermark, end_offset: log.end_offset(), newest_ms: log.newest_time_ms() };
        let mut known: BTreeMap<usize, Option<i64>> = BTreeMap::new();
        loop {
            match retention.decide(&view, time, |at| known.get(&at).copied()) {
                Decision::KeepFrom(before) => return Some(before),
                Decision::LookAt(at) => _ = known.insert(at, self.own_time(segments, at).await),
                Decision::Unknown => return None,
            }
        }
    }

    /// A number that is the same on all replicas of a partition and differs between partitions.
    fn seed(&self) -> u64 {
        let GroupId::Partition(partition) = self.raft.group_id() else { return 0 };
        let number = partition.topic.0.rotate_left(32) ^ u64::from(partition.index);
        number.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    /// The own leader time of the first entry of a segment that has one. After the last segment: that of the last
    /// committed entry.
    async fn own_time(&self, segments: &[SegmentInfo], at: usize) -> Option<i64> {
        if let Some(known) =
            segments.get(at).and_then(|segment| self.retention.first_times.lock().get(&segment.number).copied())
        {
            return known;
        }
        let end_index = self.machine.inspect(|committed| committed.end_index);
        let first = segments.get(at).map_or(end_index.saturating_sub(1), |segment| segment.base_index);
        // An unreadable segment counts as one without a time: later entries are tried.
        let frames = self.frames(ReadStart::Index(first), end_index, LOOK_BYTES).await.ok()?;
        let found = frames.iter().map(|frame| frame.leader_time_ms).find(|time_ms| *time_ms != 0);
        if let Some(segment) = segments.get(at).filter(|_| at + 1 < segments.len()) {
            let mut first_times = self.retention.first_times.lock();
            first_times.retain(|number, _| *number >= segments[0].number);
            first_times.insert(segment.number, found);
        }
        found
    }
}
