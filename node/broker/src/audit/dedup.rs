//! Deduplication of audit events: the first occurrence is recorded, and repeats are counted.

use std::{collections::HashMap, hash::Hash};

/// The event counts of one period.
#[derive(Debug)]
pub(super) struct Deduplicator<K> {
    /// The number of repeats of each event since it was last recorded.
    seen: HashMap<K, u64>,
    /// The maximum number of distinct events.
    capacity: usize,
    /// The number of events beyond that limit.
    untracked: u64,
}

/// The counts that remain to be recorded at the end of a period.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PeriodSummary<K> {
    /// The events that were already recorded, with their repeat counts.
    pub(super) repeats: Vec<(K, u64)>,
    /// The number of events that were not tracked individually.
    pub(super) others: u64,
}

impl<K: Clone + Eq + Hash> Deduplicator<K> {
    pub(super) fn new(capacity: usize) -> Self {
        Self { seen: HashMap::new(), capacity, untracked: 0 }
    }

    /// Returns true if an event must be recorded now. Otherwise, counts it.
    pub(super) fn is_new(&mut self, event: &K) -> bool {
        if let Some(count) = self.seen.get_mut(event) {
            *count += 1;
            return false;
        }
        if self.seen.len() >= self.capacity {
            self.untracked += 1;
            return false;
        }
        self.seen.insert(event.clone(), 0);
        true
    }

    /// Ends a period. Events that are still repeating are only counted in the next period, not treated as new.
    pub(super) fn end(&mut self) -> PeriodSummary<K> {
        self.seen.retain(|_, count| *count > 0);
        let repeats = self.seen.iter_mut().map(|(event, count)| (event.clone(), std::mem::take(count)));
        PeriodSummary { repeats: repeats.collect(), others: std::mem::take(&mut self.untracked) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_produces_one_record_immediately_and_one_per_period() {
        let mut dedup = Deduplicator::new(2);
        assert_eq!((0..10_000).filter(|_| dedup.is_new(&"a")).count(), 1);
        assert_eq!(dedup.end(), PeriodSummary { repeats: vec![("a", 9_999)], others: 0 });
        assert!(!dedup.is_new(&"a"), "it is still repeating");
        assert_eq!(dedup.end(), PeriodSummary { repeats: vec![("a", 1)], others: 0 });
        assert_eq!(dedup.end(), PeriodSummary { repeats: Vec::new(), others: 0 });
        assert!(dedup.is_new(&"a"), "it stopped, so it is new again");
    }

    #[test]
    fn events_beyond_the_capacity_are_counted_together() {
        let mut dedup = Deduplicator::new(2);
        assert_eq!((0..100).filter(|event| dedup.is_new(event)).count(), 2);
        assert_eq!(dedup.end(), PeriodSummary { repeats: Vec::new(), others: 98 });
    }
}
