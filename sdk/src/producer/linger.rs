//! The time at which batches that are not full are sent.
//!
//! All batches of a client with the same linger time share one deadline. They then reach a node together, which serves
//! them with one wake-up and one sync. No batch waits longer than its linger time.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The pending deadline for each linger time.
#[derive(Debug, Default)]
pub(crate) struct LingerDeadlines(Mutex<Vec<(Duration, Instant)>>);

impl LingerDeadlines {
    /// Returns the deadline of a batch that is opened now.
    pub(super) fn of_new_batch(&self, linger: Duration, now: Instant) -> Instant {
        let mut deadlines = self.0.lock();
        deadlines.retain(|(_, deadline)| now < *deadline);
        if let Some((_, pending)) = deadlines.iter().find(|(of, _)| *of == linger) {
            return *pending;
        }
        deadlines.push((linger, now + linger));
        now + linger
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_with_the_same_linger_share_the_deadline_of_the_first_until_it_has_passed() {
        let began = Instant::now();
        let deadlines = LingerDeadlines::default();
        let due = [(0, 5), (1, 100), (4, 5), (5, 5), (9, 5), (30, 5), (31, 100)].map(|(at, linger)| {
            let due = deadlines.of_new_batch(Duration::from_millis(linger), began + Duration::from_millis(at));
            (due - began).as_millis()
        });
        assert_eq!(due, [5, 101, 5, 10, 10, 35, 101]);
    }
}
