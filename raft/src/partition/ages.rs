//! Tracks how long ago entries were committed, using this replica's monotonic clock.
//!
//! The wall clock may be wrong or jump, and it differs between leaders. If expiry depended on it alone, a producer
//! could expire while a retry is in flight. So every replica, leader or not, records the commit index against a
//! monotonic clock. A new leader can then determine how long producers have been idle, up to its own uptime. Entries
//! committed before it started count as committed at its start.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

/// Time between two marks. An age may be understated by this much.
const INTERVAL: Duration = Duration::from_secs(20);
/// Greater ages are not distinguished.
pub(super) const AGE_MAX: Duration = Duration::from_secs(3600);

/// Marks, oldest first: at this moment everything before this log index was committed. There is always one.
#[derive(Debug)]
pub(super) struct Ages(VecDeque<(Instant, u64)>);

impl Ages {
    /// All entries before this log index are committed now.
    pub(super) fn new(end_index: u64, now: Instant) -> Self {
        Self(VecDeque::from([(now, end_index)]))
    }

    /// All entries before this log index are committed by now.
    pub(super) fn note(&mut self, end_index: u64, now: Instant) {
        // Replace the last mark until it is far enough from the one before.
        let before = self.0.iter().rev().nth(1);
        if before.is_some_and(|(at, _)| now.saturating_duration_since(*at) < INTERVAL) {
            self.0.pop_back();
        }
        self.0.push_back((now, end_index));
        while self.0.get(1).is_some_and(|(at, _)| now.saturating_duration_since(*at) >= AGE_MAX) {
            self.0.pop_front();
        }
    }

    /// The log index before which everything has been committed for at least `age`; at most [`AGE_MAX`].
    pub(super) fn committed_for(&self, age: Duration, now: Instant) -> u64 {
        let mut newest_first = self.0.iter().rev();
        newest_first.find(|(at, _)| now.saturating_duration_since(*at) >= age).map_or(0, |(_, end_index)| *end_index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn an_age_is_never_overstated_and_understated_by_an_interval_at_most() {
        let start = Instant::now();
        let mut ages = Ages::new(5, start);
        // One entry a second for two hours.
        for second in 1..=7200u32 {
            ages.note(5 + u64::from(second), start + second * SECOND);
        }
        let now = start + 7200 * SECOND;
        for age in [0u32, 1, 19, 20, 21, 1800, 3600] {
            let exact = 5 + u64::from(7200 - age);
            let told = ages.committed_for(age * SECOND, now);
            assert!((exact - INTERVAL.as_secs()..=exact).contains(&told), "{age} s: {told}, exactly {exact}");
        }
        assert!(ages.0.len() as u64 <= 2 * AGE_MAX.as_secs() / INTERVAL.as_secs() + 2, "{} marks", ages.0.len());
    }

    #[test]
    fn what_was_there_at_the_start_counts_from_then_on_though_nothing_comes_after() {
        let start = Instant::now();
        let mut ages = Ages::new(5, start);
        assert_eq!(ages.committed_for(1800 * SECOND, start + 1799 * SECOND), 0);
        assert_eq!(ages.committed_for(1800 * SECOND, start + 1800 * SECOND), 5);
        ages.note(9, start + 7200 * SECOND);
        assert_eq!(ages.committed_for(1800 * SECOND, start + 7200 * SECOND), 5);
        assert_eq!(ages.committed_for(1800 * SECOND, start + 9000 * SECOND), 9);
    }
}
