//! Since when something is as it is, as far as this node has seen it.

use std::{collections::HashMap, hash::Hash};

/// When each thing was first seen, and how much it had done then. What is over is forgotten.
#[derive(Debug)]
pub(super) struct Since<K>(HashMap<K, (i64, u64)>);

impl<K> Default for Since<K> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Eq + Hash> Since<K> {
    /// Takes note of everything that there is now. The numbers tell how much each has done.
    pub(super) fn take(&mut self, now_ms: i64, there_is: impl IntoIterator<Item = (K, u64)>) {
        let mut before = std::mem::take(&mut self.0);
        let kept = there_is.into_iter().map(|(key, done)| {
            // What has done less than before has begun anew.
            let since = before.remove(&key).filter(|(_, first)| *first <= done).unwrap_or((now_ms, done));
            (key, since)
        });
        self.0 = kept.collect();
    }

    /// Milliseconds since 1970, and how much it had done.
    pub(super) fn of(&self, key: &K) -> Option<(i64, u64)> {
        self.0.get(key).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_time_counts_until_it_is_over() {
        let mut since = Since::default();
        since.take(1, [("down", 0)]);
        since.take(2, [("down", 0), ("move", 10)]);
        since.take(3, [("move", 70), ("down", 0)]);
        assert_eq!((since.of(&"down"), since.of(&"move")), (Some((1, 0)), Some((2, 10))));
        since.take(4, [("move", 5)]);
        since.take(5, [("down", 0), ("move", 5)]);
        assert_eq!((since.of(&"down"), since.of(&"move")), (Some((5, 0)), Some((4, 5))));
    }
}
