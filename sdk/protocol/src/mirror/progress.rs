//! The progress of a mirrored partition, as its copiers report it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The time without progress after which a partition is stale.
pub const STALE_AFTER: Duration = Duration::from_secs(60);

/// The time within which a working copier reports progress.
const ADVANCING_WITHIN: Duration = Duration::from_secs(15);

/// The maximum length of each text in a [`MirrorProgress`].
pub const PROBLEM_BYTES_MAX: usize = 1024;

/// The progress of a mirrored partition. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorProgress {
    /// The end offset of the copy.
    pub end_offset: u64,
    /// The high watermark of the source, when it was last seen.
    pub source_end_offset: u64,
    /// The last time at which records were copied, or the source confirmed that it has no others.
    pub advanced_at_ms: Option<i64>,
    /// The latest time such that the copy has all records that the source had then.
    pub complete_as_of_ms: Option<i64>,
    /// The reason why the copy does not advance.
    pub problem: Option<MirrorProblem>,
    /// The shortest time for which the source may have kept the tombstones that are not copied yet. `None` if it has
    /// kept all of them.
    pub tombstone_retention: Option<Duration>,
    /// In the first partition, the topic's `mirror.source`. Unlike the option, this outlasts the promotion.
    pub source: Option<String>,
}

/// The reason why the copy of a partition does not advance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorProblem {
    /// What it takes to continue.
    pub severity: Severity,
    /// One line that says what has happened, and what to do.
    pub message: String,
}

/// The kinds of [`MirrorProblem`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Severity {
    /// It may go away without an operator, like a network error.
    Transient,
    /// The copy continues once an operator has removed the cause.
    Stopped,
    /// The copy must never continue, because it may differ from the source. The evidence for that can disappear, so
    /// no report replaces such a problem.
    Final,
}

/// The state of a mirrored partition, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum MirrorState {
    /// The copy is less than [`STALE_AFTER`] behind the source.
    Following,
    /// It advances, but is further behind.
    Copying,
    /// It has not advanced for [`STALE_AFTER`], or has never begun.
    Stale,
    /// It needs an operator.
    Stopped,
}

impl MirrorState {
    /// All states.
    pub const ALL: [Self; 4] = [Self::Following, Self::Copying, Self::Stale, Self::Stopped];

    /// Returns its name in lower case.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Following => "following",
            Self::Copying => "copying",
            Self::Stale => "stale",
            Self::Stopped => "stopped",
        }
    }
}

impl MirrorProgress {
    /// Returns the state at a time.
    #[must_use]
    pub fn state(&self, now_ms: i64) -> MirrorState {
        let is_recent = |time_ms: Option<i64>| time_ms.is_some_and(|time_ms| age(time_ms, now_ms) < STALE_AFTER);
        match self {
            Self { problem: Some(problem), .. } if problem.severity >= Severity::Stopped => MirrorState::Stopped,
            _ if !is_recent(self.advanced_at_ms) => MirrorState::Stale,
            _ if is_recent(self.complete_as_of_ms) => MirrorState::Following,
            _ => MirrorState::Copying,
        }
    }

    /// Returns the number of offsets by which the copy was last known to be behind the source.
    #[must_use]
    pub fn lag(&self) -> u64 {
        self.source_end_offset.saturating_sub(self.end_offset)
    }

    /// Returns the time for which the source may have accepted records that the copy lacks. `None` if the copy has
    /// never been complete.
    #[must_use]
    pub fn delay(&self, now_ms: i64) -> Option<Duration> {
        self.complete_as_of_ms.map(|time_ms| age(time_ms, now_ms))
    }

    /// Returns the problem that ends the copy for good, if there is one.
    #[must_use]
    pub fn final_problem(&self) -> Option<&MirrorProblem> {
        self.problem.as_ref().filter(|problem| problem.severity == Severity::Final)
    }

    /// Adds a report that has arrived at `now_ms`. Reports of several copiers may arrive in any order.
    pub fn merge(&mut self, report: Self, now_ms: i64) {
        // A clock that is ahead must not hide a later standstill.
        let advanced_at_ms = report.advanced_at_ms.min(Some(now_ms));
        let is_newest = advanced_at_ms >= self.advanced_at_ms;
        // The problem of one copier does not count while another one advances.
        let is_advancing = self.advanced_at_ms.is_some_and(|time_ms| age(time_ms, now_ms) < ADVANCING_WITHIN);
        let is_relevant = is_newest || report.final_problem().is_some() || !is_advancing;
        if is_newest {
            // The partition has lost records in an unsafe recovery.
            if report.end_offset < self.end_offset {
                self.complete_as_of_ms = None;
            }
            self.end_offset = report.end_offset;
            self.source_end_offset = report.source_end_offset;
            self.advanced_at_ms = advanced_at_ms;
            self.tombstone_retention = report.tombstone_retention;
        }
        self.source = self.source.take().or(report.source);
        self.complete_as_of_ms = self.complete_as_of_ms.max(report.complete_as_of_ms.min(Some(now_ms)));
        if is_relevant && self.final_problem().is_none() {
            self.problem = report.problem;
        }
    }
}

fn age(time_ms: i64, now_ms: i64) -> Duration {
    Duration::from_millis(now_ms.saturating_sub(time_ms).max(0).cast_unsigned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(end_offset: u64, advanced_at_ms: i64, complete_as_of_ms: Option<i64>) -> MirrorProgress {
        let advanced_at_ms = Some(advanced_at_ms);
        MirrorProgress {
            end_offset,
            source_end_offset: 9,
            advanced_at_ms,
            complete_as_of_ms,
            ..MirrorProgress::default()
        }
    }

    fn failed(severity: Severity) -> MirrorProgress {
        MirrorProgress { problem: Some(MirrorProblem { severity, message: "why".to_owned() }), ..report(1, 0, Some(0)) }
    }

    #[test]
    fn the_state_follows_from_the_age_of_the_progress_and_the_problem() {
        use MirrorState::*;
        assert_eq!(MirrorProgress::default().state(0), Stale);
        assert_eq!(
            [59_999, 60_000, 70_000].map(|now| report(1, 10_000, Some(0)).state(now)),
            [Following, Copying, Stale]
        );
        let severities = [Severity::Transient, Severity::Stopped, Severity::Final];
        assert_eq!(severities.map(|severity| failed(severity).state(1)), [Following, Stopped, Stopped]);
    }

    #[test]
    fn neither_a_late_report_nor_a_fast_clock_changes_the_progress_wrongly() {
        let mut progress = report(5, 200, Some(100));
        progress.merge(report(3, 150, None), 300);
        assert_eq!(progress, report(5, 200, Some(100)));
        progress.merge(report(7, 9_000, Some(8_000)), 400);
        assert_eq!((progress.lag(), progress), (2, report(7, 400, Some(400))));
        let mut recovered = report(5, 200, Some(100));
        recovered.merge(report(2, 250, None), 300);
        assert_eq!(recovered, report(2, 250, None));
    }

    #[test]
    fn the_problem_of_a_copier_counts_once_no_other_one_advances() {
        let problem_at = |now_ms, severity| {
            let mut progress = report(5, 200, Some(100));
            progress.merge(failed(severity), now_ms);
            progress.problem.is_some()
        };
        assert!(!problem_at(300, Severity::Stopped));
        assert!(problem_at(16_000, Severity::Stopped) && problem_at(300, Severity::Final));
    }

    #[test]
    fn only_a_final_problem_outlasts_later_reports() {
        for (severity, stays) in [(Severity::Stopped, false), (Severity::Final, true)] {
            let mut progress = failed(severity);
            progress.merge(report(2, 1, None), 1);
            assert_eq!(progress.problem.is_some(), stays);
        }
    }
}
