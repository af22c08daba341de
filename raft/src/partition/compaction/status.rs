//! The state of compaction that only a running replica has: progress, failures and caches. Also requests for a pass.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    time::{Duration, Instant},
};

use quorate_log_engine::FrameKind;
use quorate_partition_state::{Outcome, compaction::Step};

use super::sizes::Sizes;
use crate::{
    cold_reads::FetchError,
    partition::{AppendError, PartitionReplica},
};

/// The number of offsets whose leader times are cached: those that planning and retention ask for.
const TIMES_CACHED: usize = 3;

/// See the module.
#[derive(Debug, Default)]
pub(in crate::partition) struct CleanerState {
    /// The time since which a pass has been due while this replica led.
    pub(super) due_since: Option<Instant>,
    /// The bytes that the running pass has read, and an estimate of their total.
    pub(super) progress: Option<(u64, u64)>,
    pub(super) failure: Option<String>,
    pub(super) postponed_seal: Option<super::seal::PostponedSeal>,
    /// The total size of all `Survivors` entries before a segment, by segment number.
    pub(super) survivor_bytes: BTreeMap<u64, u64>,
    /// The leader time of the first record from an offset on, by generation and offset.
    times: VecDeque<((u64, u64), i64)>,
}

impl CleanerState {
    pub(super) fn count_read(&mut self, bytes: u64) {
        if let Some((read, total)) = &mut self.progress {
            *read += bytes;
            *total = (*total).max(*read);
        }
    }
}

/// The state of compaction in a replica's view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CompactionStatus {
    /// The offset below which each key occurs at most once.
    pub clean_to: u64,
    /// The size of the retained records below `clean_to`.
    pub clean_bytes: u64,
    /// The size of the later records.
    pub dirty_bytes: u64,
    /// The time at which the last pass ended, milliseconds since 1970.
    pub last_pass_ms: Option<i64>,
    /// The log index of the last request that a complete pass has served; 0 if there is none.
    pub served_index: u64,
    /// The log index before which entries may have records that this pass has removed. Every replica purges them.
    pub purge_index: u64,
    /// The last offset of the first retained batch that a pass could not rewrite. It may hold superseded records.
    pub undecodable_at: Option<u64>,
    /// True if a request has not been served yet.
    pub is_requested: bool,
    /// On the leader: the time for which a pass has been due.
    pub due_for: Option<Duration>,
    /// On the leader: the bytes that the running pass has read, and an estimate of their total.
    pub progress: Option<(u64, u64)>,
    /// On the leader: the reason why the last pass failed, if it did.
    pub failure: Option<String>,
}

impl PartitionReplica {
    /// Returns the state of compaction. The sizes are current on a leader for which
    /// [`compaction_due`](Self::compaction_due) is called regularly.
    #[must_use]
    pub fn compaction_status(&self) -> CompactionStatus {
        let segments = self.known_original_segments();
        let committed = self.machine.now();
        let sizes = Sizes::new(&committed, &segments);
        let compaction = &committed.compaction;
        let cleaner = self.cleaner.lock();
        let clean_to = compaction.clean_to();
        let undecodable_at = compaction.last_pass.and_then(|pass| pass.undecodable_at);
        CompactionStatus {
            clean_to,
            clean_bytes: sizes.bytes(0..clean_to),
            dirty_bytes: sizes.bytes(clean_to..u64::MAX),
            last_pass_ms: compaction.last_pass.map(|pass| pass.time_ms),
            served_index: compaction.served.index,
            purge_index: compaction.served.purge_index,
            undecodable_at: undecodable_at.filter(|offset| *offset >= committed.log_start_offset),
            is_requested: compaction.pending.is_some(),
            due_for: cleaner.due_since.map(|since| self.clock.instant().saturating_duration_since(since)),
            progress: cleaner.progress,
            failure: cleaner.failure.clone(),
        }
    }

    /// Asks this and any later leader for a pass over all records so far. Returns the log index of the request and the
    /// end offset there.
    ///
    /// The topic must be compacted, which implies that all nodes support compaction.
    ///
    /// # Errors
    /// When this replica does not lead, or the outcome is unknown.
    pub async fn request_compaction(&self) -> Result<(u64, u64), AppendError> {
        match self.propose_own(FrameKind::Compaction, Step::Request.encode()).await? {
            Outcome::Compacted { index, end_offset } => Ok((index, end_offset)),
            other => Err(AppendError::Refused(other)),
        }
    }

    /// Returns the retained offsets that this replica cannot serve even if its whole log is committed. There are some
    /// only while it catches up after installing a snapshot.
    #[must_use]
    pub fn missing_offsets(&self) -> Vec<Range<u64>> {
        let tracker = self.machine.tracker();
        let state = tracker.state();
        let first_on_disk = state.log_start_offset().max(state.chain().released_end().offset);
        state.compaction().missing(first_on_disk, self.raft.store().log().start())
    }

    /// Returns the leader time of the first committed record at or after `offset`.
    ///
    /// # Errors
    /// If the log cannot be read there.
    pub async fn leader_time_from(&self, offset: u64) -> Result<Option<i64>, FetchError> {
        let key = (self.machine.now().compaction.generation, offset);
        if let Some((_, time_ms)) = self.cleaner.lock().times.iter().find(|(cached, _)| *cached == key) {
            return Ok(Some(*time_ms));
        }
        let time_ms = self.read(offset, 1).await?.first().map(|frame| frame.leader_time_ms);
        if let Some(time_ms) = time_ms {
            let times = &mut self.cleaner.lock().times;
            times.truncate(TIMES_CACHED - 1);
            times.push_front((key, time_ms));
        }
        Ok(time_ms)
    }
}
