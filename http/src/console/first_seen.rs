//! The times at which this node first observed ongoing problems and reassignments.

use std::{collections::HashMap, hash::Hash};

/// The first observation time of each item, and its progress at that time. Finished items are forgotten.
#[derive(Debug)]
pub(super) struct FirstSeen<K>(HashMap<K, (i64, u64)>);

impl<K> Default for FirstSeen<K> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Eq + Hash> FirstSeen<K> {
    /// Records the current items and their progress.
    pub(super) fn take(&mut self, now_ms: i64, there_is: impl IntoIterator<Item = (K, u64)>) {
        let mut before = std::mem::take(&mut self.0);
        let kept = there_is.into_iter().map(|(key, done)| {
            // An item whose progress has decreased was restarted.
            let since = before.remove(&key).filter(|(_, first)| *first <= done).unwrap_or((now_ms, done));
            (key, since)
        });
        self.0 = kept.collect();
    }

    /// Returns the first observation time in Unix milliseconds, and the progress at that time.
    pub(super) fn of(&self, key: &K) -> Option<(i64, u64)> {
        self.0.get(key).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_time_counts_until_it_is_over() {
        let mut since = FirstSeen::default();
        since.take(1, [("down", 0)]);
        since.take(2, [("down", 0), ("move", 10)]);
        since.take(3, [("move", 70), ("down", 0)]);
        assert_eq!((since.of(&"down"), since.of(&"move")), (Some((1, 0)), Some((2, 10))));
        since.take(4, [("move", 5)]);
        since.take(5, [("down", 0), ("move", 5)]);
        assert_eq!((since.of(&"down"), since.of(&"move")), (Some((5, 0)), Some((4, 5))));
    }
}
