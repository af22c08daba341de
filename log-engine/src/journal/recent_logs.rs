//! Whether a few logs have the writer thread to themselves.
//!
//! Rounds keep a distance, so that each serves more logs. If the same few logs write again and again, no other would join the round, and
//! their writers would wait for nothing.

use std::collections::VecDeque;

/// So many logs are few. Without the distance, one writer that waits for each record had 1.6 times the rate and two had 1.2 times, but
/// four only 0.9 times.
const FEW: usize = 2;

/// The logs that have written last.
#[derive(Debug, Default)]
pub(super) struct Regulars {
    /// The oldest first.
    logs: VecDeque<usize>,
    had_newcomer: bool,
}

impl Regulars {
    /// Notes the logs of a round, each by a number of its own.
    pub(super) fn note(&mut self, logs: impl Iterator<Item = usize>) {
        self.had_newcomer = false;
        for log in logs {
            if !self.logs.contains(&log) {
                self.had_newcomer = true;
                if self.logs.len() == FEW {
                    self.logs.pop_front();
                }
                self.logs.push_back(log);
            }
        }
    }

    /// Whether the last round had none but these.
    pub(super) fn are_alone(&self) -> bool {
        !self.had_newcomer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of the second turn of so many logs that write one after the other, the rounds with regulars alone.
    fn alone(logs: usize) -> usize {
        let mut regulars = Regulars::default();
        regulars.note(0..logs);
        let is_alone = |log: &usize| {
            regulars.note([*log].into_iter());
            regulars.are_alone()
        };
        (0..logs).filter(is_alone).count()
    }

    #[test]
    fn few_logs_are_alone_and_many_never() {
        assert_eq!([1, FEW, FEW + 1, 1_000].map(alone), [1, FEW, 0, 0]);
    }
}
