//! The producers that this replica has recently seen expire for being idle.
//!
//! The log keeps each producer for longer than the producer may retry a batch, but a faulty network can delay a copy
//! for even longer. The log would treat a delayed first batch as coming from a new producer, so the leader rejects it
//! for some time. This is not part of the partition's state: replicas need not agree on it, and it is lost on restart.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

/// The time for which delayed copies are rejected after their producer has expired.
const COPIES_LATE_MAX: Duration = Duration::from_secs(1800);

/// The expiry times by producer id. There are few, because each producer had been in the table for half an hour.
#[derive(Debug, Default)]
pub(super) struct Forgotten(HashMap<i64, Instant>);

impl Forgotten {
    /// These producers are forgotten now.
    pub(super) fn note(&mut self, producer_ids: impl Iterator<Item = i64>, now: Instant) {
        self.0.retain(|_, at| now.saturating_duration_since(*at) < COPIES_LATE_MAX);
        self.0.extend(producer_ids.map(|id| (id, now)));
    }

    /// Returns true if the producer was forgotten within the last half hour.
    pub(super) fn has(&self, producer_id: i64, now: Instant) -> bool {
        self.0.get(&producer_id).is_some_and(|at| now.saturating_duration_since(*at) < COPIES_LATE_MAX)
    }
}
