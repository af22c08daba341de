//! Tells equal events apart from new ones: the first is listed, and the others are counted.

use std::{collections::HashMap, hash::Hash};

/// The events of a period.
#[derive(Debug)]
pub(super) struct Tally<K> {
    /// How often each was seen since it was last listed.
    seen: HashMap<K, u64>,
    /// How many different ones are told apart.
    most: usize,
    /// Events beyond those.
    rest: u64,
}

/// What is still to be said about a period.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Rest<K> {
    /// Events that were listed before, and how often they came again.
    pub(super) again: Vec<(K, u64)>,
    /// How many events are in no list.
    pub(super) others: u64,
}

impl<K: Clone + Eq + Hash> Tally<K> {
    pub(super) fn new(most: usize) -> Self {
        Self { seen: HashMap::new(), most, rest: 0 }
    }

    /// Whether an event is to be listed now. Otherwise it is counted.
    pub(super) fn is_new(&mut self, event: &K) -> bool {
        if let Some(count) = self.seen.get_mut(event) {
            *count += 1;
            return false;
        }
        if self.seen.len() >= self.most {
            self.rest += 1;
            return false;
        }
        self.seen.insert(event.clone(), 0);
        true
    }

    /// Ends a period. Events that go on are not listed anew in the next one, only counted.
    pub(super) fn end(&mut self) -> Rest<K> {
        self.seen.retain(|_, count| *count > 0);
        let again = self.seen.iter_mut().map(|(event, count)| (event.clone(), std::mem::take(count)));
        Rest { again: again.collect(), others: std::mem::take(&mut self.rest) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_one_record_at_once_and_one_for_each_period() {
        let mut tally = Tally::new(2);
        assert_eq!((0..10_000).filter(|_| tally.is_new(&"a")).count(), 1);
        assert_eq!(tally.end(), Rest { again: vec![("a", 9_999)], others: 0 });
        assert!(!tally.is_new(&"a"), "it goes on");
        assert_eq!(tally.end(), Rest { again: vec![("a", 1)], others: 0 });
        assert_eq!(tally.end(), Rest { again: Vec::new(), others: 0 });
        assert!(tally.is_new(&"a"), "it has ended, and begins again");
    }

    #[test]
    fn what_is_too_much_to_tell_apart_is_counted_together() {
        let mut tally = Tally::new(2);
        assert_eq!((0..100).filter(|event| tally.is_new(event)).count(), 2);
        assert_eq!(tally.end(), Rest { again: Vec::new(), others: 98 });
    }
}
