//! The producer table: the per-producer state that a partition uses to distinguish a retry from a new batch.
//!
//! The rules are those of Kafka's idempotent producer (KIP-98), except that only log entries change the table.

use std::collections::HashMap;

use quorate_cluster_config::limits::{BATCHES_IN_FLIGHT_MAX, PRODUCERS_PER_PARTITION_MAX};

/// A batch that a producer wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// The sequence of its first record.
    pub first_sequence: i32,
    /// The sequence of its last record.
    pub last_sequence: i32,
    /// The offset of its first record.
    pub base_offset: u64,
    /// Its log index.
    pub index: u64,
}

/// The state of one producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerEntry {
    /// Its newest epoch.
    pub epoch: i16,
    /// True if it is a Kafka client. Such a producer may be evicted while it is still active.
    pub is_of_kafka: bool,
    /// The leader's clock at its last batch, milliseconds since 1970.
    pub last_time_ms: i64,
    /// Its last batches in that epoch, oldest first: as many as it may have in flight.
    written: [Option<Written>; BATCHES_IN_FLIGHT_MAX],
}

impl ProducerEntry {
    /// A producer that has written nothing in this epoch.
    #[must_use]
    pub fn new(epoch: i16, is_of_kafka: bool) -> Self {
        Self { epoch, is_of_kafka, last_time_ms: 0, written: [None; BATCHES_IN_FLIGHT_MAX] }
    }

    /// The batch of exactly these sequences, if it is among the last.
    #[must_use]
    pub fn find(&self, first_sequence: i32, last_sequence: i32) -> Option<Written> {
        let same =
            |written: &Written| (written.first_sequence, written.last_sequence) == (first_sequence, last_sequence);
        self.written().find(|written| same(written)).copied()
    }

    /// The last batches, oldest first.
    pub fn written(&self) -> impl Iterator<Item = &Written> {
        self.written.iter().flatten()
    }

    /// The last batch.
    #[must_use]
    pub fn last(&self) -> Option<&Written> {
        self.written.last().and_then(Option::as_ref)
    }

    /// The sequence the next batch must begin with. Sequences wrap around to 0.
    #[must_use]
    pub fn next_sequence(&self) -> i32 {
        self.last().map_or(0, |last| last.last_sequence.checked_add(1).unwrap_or(0))
    }

    /// Adds a batch with its leader time, and drops the oldest.
    #[must_use]
    pub fn with(mut self, written: Written, leader_time_ms: i64) -> Self {
        self.last_time_ms = leader_time_ms;
        self.written.rotate_left(1);
        if let Some(last) = self.written.last_mut() {
            *last = Some(written);
        }
        self
    }
}

/// All producers of a partition, by producer id; at most `PRODUCERS_PER_PARTITION_MAX`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerTable(HashMap<i64, ProducerEntry>);

impl ProducerTable {
    /// Returns the state of a producer.
    #[must_use]
    pub fn get(&self, producer_id: i64) -> Option<&ProducerEntry> {
        self.0.get(&producer_id)
    }

    /// All producers with their ids, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (i64, &ProducerEntry)> {
        self.0.iter().map(|(id, producer)| (*id, producer))
    }

    /// Returns true if no further producer fits.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.free() == 0
    }

    /// Returns the number of free slots.
    #[must_use]
    pub fn free(&self) -> usize {
        PRODUCERS_PER_PARTITION_MAX.saturating_sub(self.0.len())
    }

    /// Returns true if the table contains a Kafka producer.
    #[must_use]
    pub fn has_any_of_kafka(&self) -> bool {
        self.0.values().any(|producer| producer.is_of_kafka)
    }

    /// The Kafka producer that has been idle longest, by the log index of its last batch.
    #[must_use]
    pub fn longest_idle_of_kafka(&self) -> Option<i64> {
        let of_kafka = self.0.iter().filter(|(_, producer)| producer.is_of_kafka);
        of_kafka.min_by_key(|(id, producer)| (producer.last().map(|last| last.index), **id)).map(|(id, _)| *id)
    }

    /// Sets or (with `None`) removes the state of a producer, and returns the previous state.
    pub fn set(&mut self, producer_id: i64, entry: Option<ProducerEntry>) -> Option<ProducerEntry> {
        match entry {
            Some(entry) => self.0.insert(producer_id, entry),
            None => self.0.remove(&producer_id),
        }
    }
}
