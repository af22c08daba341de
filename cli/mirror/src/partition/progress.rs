//! The progress of one partition, as its copier knows it.

use std::time::Duration;

use quorate::mirror::{MirrorProblem, MirrorProgress, Severity};
use tokio::time::Instant;

/// The time without a look at the stored progress after which other copiers may know more. Reports are more frequent.
const OUTDATED_AFTER: Duration = Duration::from_secs(15);

/// The ends of a partition in the source at some time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observation {
    pub(super) last_stable: u64,
    pub(super) high_watermark: u64,
    /// A time at which the source had no more, in milliseconds since the Unix epoch.
    pub(super) at_ms: i64,
}

/// The time for which the source keeps a tombstone.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TombstoneRetention {
    /// `None` if the source does not compact the topic.
    pub(crate) duration: Option<Duration>,
    /// A time at which the source already had this setting.
    pub(crate) read_at_ms: i64,
}

/// The progress of one partition.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// What is reported to the target.
    pub(crate) report: MirrorProgress,
    /// True while the copy is known to match the source.
    pub(crate) is_verified: bool,
    /// The oldest observation that the copy has not reached. Under load, it never reaches the newest one.
    awaited: Option<Observation>,
    /// The time of the last look at the stored progress.
    learned_at: Option<Instant>,
    /// A time by which the last reduction of the tombstone retention had been seen.
    shortened_by_ms: Option<i64>,
}

impl Progress {
    /// Continues from what earlier copiers have reported.
    pub(crate) fn resume(stored: MirrorProgress) -> Self {
        Self { report: stored, learned_at: Some(Instant::now()), ..Self::default() }
    }

    /// Takes over what other copiers have reported, from a request that was made at `requested_at`.
    pub(crate) fn learn(&mut self, stored: &MirrorProgress, requested_at: Instant) {
        if stored.final_problem().is_some() {
            self.interrupt(stored.problem.clone());
        }
        self.learned_at = self.learned_at.max(Some(requested_at));
        if stored.advanced_at_ms > self.report.advanced_at_ms {
            if self.is_shorter(stored.tombstone_retention) {
                self.shortened_by_ms = stored.advanced_at_ms;
            }
            self.report.tombstone_retention = stored.tombstone_retention;
        }
        if stored.end_offset <= self.report.end_offset {
            self.report.complete_as_of_ms = self.report.complete_as_of_ms.max(stored.complete_as_of_ms);
        }
    }

    /// Returns true if this copier was paused or cut off, so that another one may have seen the source turn on
    /// compaction or lower the tombstone retention.
    pub(super) fn may_have_missed_retention(&self) -> bool {
        self.learned_at.is_none_or(|at| at.elapsed() > OUTDATED_AFTER)
    }

    /// Returns true if the source cannot have removed, by `time_ms`, a tombstone whose key has a copied record.
    ///
    /// Such a tombstone was written after the copy was last complete. Its retention began when compaction removed the
    /// older record, which was after `first_read_ms`.
    pub(super) fn is_in_time(&self, first_read_ms: Option<i64>, time_ms: i64) -> bool {
        first_read_ms.zip(self.report.tombstone_retention).is_none_or(|(first_read_ms, retention)| {
            let since_ms = self.report.complete_as_of_ms.unwrap_or(i64::MIN).max(first_read_ms);
            i128::from(time_ms) - i128::from(since_ms) <= retention.as_millis().cast_signed()
        })
    }

    /// Takes over the tombstone retention of the source. A longer one does not count if it may have come too late, or
    /// may have been read before the shorter one.
    pub(super) fn follow(&mut self, retention: TombstoneRetention, first_read_ms: Option<i64>) {
        let TombstoneRetention { duration, read_at_ms } = retention;
        if self.is_shorter(duration) {
            self.shortened_by_ms = Some(read_at_ms);
        } else if Some(read_at_ms) <= self.shortened_by_ms || !self.is_in_time(first_read_ms, read_at_ms) {
            return;
        }
        self.report.tombstone_retention = duration;
    }

    fn is_shorter(&self, retention: Option<Duration>) -> bool {
        retention.unwrap_or(Duration::MAX) < self.report.tombstone_retention.unwrap_or(Duration::MAX)
    }

    /// Begins an attempt at the end offset of the partition.
    pub(super) fn begin_at(&mut self, end_offset: u64, source_end_offset: u64) {
        // The target has lost records in an unsafe recovery.
        if end_offset < self.report.end_offset {
            self.report.complete_as_of_ms = None;
        }
        self.report.end_offset = end_offset;
        self.report.source_end_offset = source_end_offset;
        self.is_verified = true;
        self.awaited = None;
    }

    /// Records that the copy ends at `end_offset`, after an append or a response without records.
    pub(super) fn advance(&mut self, end_offset: u64, source: Observation, now_ms: i64) {
        let report = &mut self.report;
        let has_advanced = end_offset > report.end_offset || end_offset >= source.high_watermark;
        report.end_offset = end_offset;
        let reached = [Some(source), self.awaited].into_iter().flatten().find(|seen| seen.high_watermark <= end_offset);
        if let Some(reached) = reached {
            report.complete_as_of_ms = report.complete_as_of_ms.max(Some(reached.at_ms));
            self.awaited = None;
        }
        if source.high_watermark > end_offset {
            self.awaited.get_or_insert(source);
        }
        if has_advanced {
            report.advanced_at_ms = Some(now_ms);
        }
        // A stop lasts until the copy advances.
        let lasts_from = if has_advanced { Severity::Final } else { Severity::Stopped };
        if report.problem.as_ref().is_some_and(|problem| problem.severity >= lasts_from) {
            return;
        }
        report.problem = (!has_advanced).then(|| {
            let message = match source.last_stable <= end_offset {
                true => format!("a transaction in the source is open at offset {end_offset}; commit or abort it"),
                false => format!("the source returns nothing for offset {end_offset}, although it has later ones"),
            };
            MirrorProblem { severity: Severity::Transient, message }
        });
    }

    /// Records that the source has further records, but has filled its response with those of other partitions.
    pub(super) fn wait_for_turn(&mut self, source: Observation, now_ms: i64) {
        self.awaited.get_or_insert(source);
        if self.report.problem.as_ref().is_none_or(|problem| problem.severity == Severity::Transient) {
            self.report.advanced_at_ms = Some(now_ms);
            self.report.problem = None;
        }
    }

    /// Records why an attempt has ended.
    pub(super) fn interrupt(&mut self, problem: Option<MirrorProblem>) {
        self.is_verified &= problem.as_ref().is_none_or(|problem| problem.severity == Severity::Transient);
        // A stop lasts until the copy advances, even if the next attempt fails earlier for another reason.
        let is_stop = |problem: &MirrorProblem| problem.severity > Severity::Transient;
        let is_replaced = problem.as_ref().is_some_and(is_stop) || !self.report.problem.as_ref().is_some_and(is_stop);
        if is_replaced && self.report.final_problem().is_none() {
            self.report.problem = problem;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_that_is_always_behind_is_complete_as_of_the_last_end_that_it_has_reached() {
        let mut progress = Progress::default();
        let mut step = |end_offset, high_watermark, at_ms| {
            progress.advance(end_offset, Observation { last_stable: high_watermark, high_watermark, at_ms }, at_ms);
            progress.report.complete_as_of_ms
        };
        assert_eq!([step(5, 10, 1), step(9, 20, 2), step(15, 30, 3)], [None, None, Some(1)]);
        assert_eq!([step(29, 40, 4), step(30, 50, 5), step(60, 60, 6)], [Some(1), Some(3), Some(6)]);
    }

    #[test]
    fn a_longer_tombstone_retention_counts_if_it_is_seen_in_time_or_once_the_copy_has_caught_up() {
        let rules =
            |ms: Option<u64>, read_at_ms| TombstoneRetention { duration: ms.map(Duration::from_millis), read_at_ms };
        for longer in [Some(1_000), None] {
            for (read_at_ms, counts) in [(10, true), (11, false)] {
                let mut progress = Progress::default();
                progress.follow(rules(Some(10), 0), Some(0));
                progress.follow(rules(longer, read_at_ms), Some(0));
                assert_eq!(progress.is_in_time(Some(0), 100), counts);
                progress.advance(1, Observation { last_stable: 1, high_watermark: 1, at_ms: 20 }, 20);
                progress.follow(rules(longer, read_at_ms), Some(0));
                assert!(progress.is_in_time(Some(0), 100));
                progress.follow(rules(Some(10), 500), Some(0));
                assert!(!progress.is_in_time(Some(0), 100));
            }
        }
    }

    #[test]
    fn the_tombstone_retention_of_the_copier_that_has_advanced_last_counts() {
        let report = |seconds, advanced_at_ms| MirrorProgress {
            tombstone_retention: Some(Duration::from_secs(seconds)),
            advanced_at_ms: Some(advanced_at_ms),
            ..MirrorProgress::default()
        };
        for (stored, expected) in [(report(1, 6), 1), (report(9, 6), 9), (report(9, 5), 5)] {
            let mut progress = Progress::resume(report(5, 5));
            progress.learn(&stored, Instant::now());
            assert_eq!(progress.report.tombstone_retention, Some(Duration::from_secs(expected)));
        }
    }

    #[test]
    fn an_open_transaction_is_no_progress() {
        let mut progress = Progress::default();
        for now_ms in [1, 2] {
            progress.advance(5, Observation { last_stable: 5, high_watermark: 9, at_ms: now_ms }, now_ms);
        }
        assert_eq!((progress.report.advanced_at_ms, progress.report.complete_as_of_ms), (Some(1), None));
        assert!(progress.report.problem.is_some_and(|problem| problem.message.contains("transaction")));
    }
}
