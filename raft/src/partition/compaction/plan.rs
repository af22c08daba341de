//! The decision whether a pass is due, and which offsets it covers. A pure function.

use std::time::Duration;

use quorate_cluster_config::CompactionPolicy;
use quorate_partition_state::compaction::Compaction;

use super::sizes::Sizes;
use crate::partition::retention::ms;

/// The reason for a pass, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PassReason {
    /// A user has requested it.
    Requested,
    /// An uncompacted record is older than `max.compaction.lag.ms`.
    MaxLag,
    /// The share of uncompacted bytes has reached `min.cleanable.dirty.ratio`.
    DirtyRatio,
    /// Tombstones have expired.
    Tombstones,
}

/// The facts about a partition that a plan depends on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Facts<'a> {
    pub(super) compaction: &'a Compaction,
    pub(super) sizes: &'a Sizes,
    /// The first retained offset that is not clean.
    pub(super) dirty_from: u64,
    /// The first offset of the active segment.
    pub(super) active_from: u64,
    /// The high watermark, or the first offset of an open transaction.
    pub(super) high_watermark: u64,
    /// The first offset that is younger than `min.compaction.lag.ms`, or the high watermark.
    pub(super) young_from: u64,
    /// The cluster time. Without one, nothing is due by age.
    pub(super) now_ms: Option<i64>,
    /// The leader times of the first dirty record, and of the first dirty one in the active segment.
    pub(super) first_dirty_ms: Option<i64>,
    pub(super) first_active_ms: Option<i64>,
}

/// A pass that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) reason: PassReason,
    /// The offset below which each key occurs at most once after the pass.
    pub(super) clean_to: u64,
    /// True if the pass seals the active segment, and copies all batches before it so that they can be purged. Those
    /// from `clean_to` on lose nothing.
    pub(super) seals: bool,
}

impl Facts<'_> {
    pub(super) fn is_older(&self, time_ms: Option<i64>, age: Duration) -> bool {
        time_ms.zip(self.now_ms).is_some_and(|(time_ms, now_ms)| time_ms.saturating_add(ms(age)) <= now_ms)
    }

    pub(super) fn plan(&self, policy: &CompactionPolicy) -> Option<Plan> {
        let Self { compaction, dirty_from, active_from, high_watermark, young_from, .. } = *self;
        let last_pass = compaction.last_pass;
        #[cfg(feature = "planted-bugs")]
        if last_pass.is_some() && quorate_planted_bugs::PlantedBug::CleanerStopsSilently.is_planted() {
            return None;
        }
        let plan = |reason, clean_to: u64, seals| Plan { reason, clean_to: clean_to.max(dirty_from), seals };
        if let Some(request) = compaction.pending {
            let is_stable = high_watermark >= request.end_offset;
            return is_stable.then(|| plan(PassReason::Requested, young_from.min(request.end_offset), true));
        }
        // If both lags are nearly equal, another record is overdue as soon as a pass has ended.
        let has_paused = |lag: Duration| last_pass.is_none_or(|pass| self.is_older(Some(pass.time_ms), lag / 10));
        let is_overdue = policy.max_lag.is_some_and(|lag| self.is_older(self.first_dirty_ms, lag) && has_paused(lag));
        if is_overdue && young_from > dirty_from {
            return Some(plan(PassReason::MaxLag, young_from, true));
        }
        // The active segment is left alone for a while, so that consumers that keep up see every record.
        let head_is_old = self.is_older(self.first_active_ms, policy.segment_time);
        let sealed_to = if head_is_old { high_watermark } else { active_from.min(high_watermark) };
        let end = sealed_to.min(young_from);
        // The copies of the last pass can be purged only after the batches that precede them in the log.
        let frees_last_copy = last_pass.is_none_or(|pass| end >= pass.began_at.min(sealed_to));
        let clean = self.sizes.bytes(0..dirty_from) as f64;
        let dirty = self.sizes.bytes(dirty_from..end) as f64;
        if end > dirty_from && frees_last_copy && dirty >= policy.dirty_ratio * (clean + dirty) {
            return Some(plan(PassReason::DirtyRatio, end, end > active_from));
        }
        // This pass compacts no further records: their tombstones would cause another one, and so on.
        // It also starts the aging of tombstones that were compacted while there was no cluster time.
        let clean_to = compaction.clean_to();
        let now_ms = self.now_ms?;
        let is_due =
            compaction.expired_to(ms(policy.delete_retention), now_ms) >= clean_to || compaction.marked_to() < clean_to;
        (is_due && last_pass?.has_tombstones).then(|| plan(PassReason::Tombstones, dirty_from, true))
    }
}

#[cfg(test)]
mod tests;
