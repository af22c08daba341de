//! Tracks the logs that wrote most recently, to skip the group-commit delay when only a few are active.
//!
//! Rounds are spaced apart so that each serves more logs. If the same few logs write repeatedly, no other log would
//! join the round, and the delay would only add latency.

use std::collections::VecDeque;

/// Skip the group-commit delay for up to this many logs. Without the delay, one producer that waits for each record
/// reaches 1.6 times the throughput and two reach 1.2 times, but four only 0.9 times.
const RECENT_LOGS_MAX: usize = 2;

/// The logs that wrote most recently.
#[derive(Debug, Default)]
pub(super) struct RecentLogs {
    /// The oldest first.
    logs: VecDeque<usize>,
    had_newcomer: bool,
}

impl RecentLogs {
    /// Records the logs of a round, each identified by a unique number.
    pub(super) fn note(&mut self, logs: impl Iterator<Item = usize>) {
        self.had_newcomer = false;
        for log in logs {
            if !self.logs.contains(&log) {
                self.had_newcomer = true;
                if self.logs.len() == RECENT_LOGS_MAX {
                    self.logs.pop_front();
                }
                self.logs.push_back(log);
            }
        }
    }

    /// Returns true if the last round contained only logs that had written recently.
    pub(super) fn can_skip_delay(&self) -> bool {
        !self.had_newcomer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets this many logs write in turn, twice, and counts the rounds of the second pass that skip the delay.
    fn alone(logs: usize) -> usize {
        let mut recent_logs = RecentLogs::default();
        recent_logs.note(0..logs);
        let is_alone = |log: &usize| {
            recent_logs.note([*log].into_iter());
            recent_logs.can_skip_delay()
        };
        (0..logs).filter(is_alone).count()
    }

    #[test]
    fn few_logs_are_alone_and_many_never() {
        assert_eq!([1, RECENT_LOGS_MAX, RECENT_LOGS_MAX + 1, 1_000].map(alone), [1, RECENT_LOGS_MAX, 0, 0]);
    }
}
