//! The producer table: the per-producer state that a partition uses to distinguish a retry from a new batch.
//!
//! The rules are those of Kafka's idempotent producer (KIP-98), except that only log entries change the table.

use quorate_cluster_config::limits::{BATCHES_IN_FLIGHT_MAX, PRODUCERS_PER_PARTITION_MAX};

use crate::{
    hash_tables::{HashMap, HashSet},
    transactions::OpenTransaction,
};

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
    /// True if it is a Kafka client or transactional. Such a producer may be evicted while it is still active.
    pub is_of_kafka: bool,
    /// The leader's clock at its last batch, milliseconds since 1970.
    pub last_time_ms: i64,
    /// The greatest transaction number of its markers; 0 if it has none.
    pub closed: u64,
    /// Its last batches in that epoch, oldest first: as many as it may have in flight. A marker replaces them with one
    /// that has no first sequence.
    written: [Option<Written>; BATCHES_IN_FLIGHT_MAX],
}

/// The place of a transaction marker in the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MarkerPosition {
    pub(crate) index: u64,
    pub(crate) leader_time_ms: i64,
}

impl ProducerEntry {
    /// A producer that has written nothing in this epoch.
    #[must_use]
    pub fn new(epoch: i16, is_of_kafka: bool) -> Self {
        Self { epoch, is_of_kafka, last_time_ms: 0, closed: 0, written: [None; BATCHES_IN_FLIGHT_MAX] }
    }

    /// Keeps the closed transaction number of the producer's earlier epoch.
    pub(crate) fn after(self, earlier: &Self) -> Self {
        Self { closed: earlier.closed, ..self }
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

    /// The sequence the next batch must begin with. Sequences wrap around to 0. Negative if only a marker is known.
    #[must_use]
    pub fn next_sequence(&self) -> i32 {
        self.last().map_or(0, |last| last.last_sequence.checked_add(1).unwrap_or(0))
    }

    /// Returns the state of a producer after a marker of this epoch. It keeps the sequence and forgets the batches, so
    /// that no later batch is acknowledged as the duplicate of an aborted one.
    pub(crate) fn marked(known: Option<&Self>, epoch: i16, number: u64, at: MarkerPosition) -> Self {
        let (epoch, last_sequence) = match known {
            None => (epoch, -2),
            Some(known) if epoch > known.epoch => (epoch, -1),
            Some(known) => (known.epoch, known.last().map_or(-1, |last| last.last_sequence)),
        };
        let closed = known.map_or(number, |known| known.closed.max(number));
        let marker = Written { first_sequence: -1, last_sequence, base_offset: 0, index: at.index };
        Self { closed, ..Self::new(epoch, true) }.with(marker, at.leader_time_ms)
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

    /// Returns true if a Kafka producer has no open transaction.
    pub(crate) fn can_evict(&self, open: &[OpenTransaction]) -> bool {
        // Each producer with an open transaction counts as one of Kafka.
        self.0.values().filter(|producer| producer.is_of_kafka).nth(open.len()).is_some()
    }

    /// The Kafka producer that has been idle longest, by the log index of its last batch or marker. Producers with an
    /// open transaction do not count.
    pub(crate) fn longest_idle_of_kafka(&self, open: &[OpenTransaction]) -> Option<i64> {
        let open: HashSet<i64> = open.iter().map(|open| open.producer_id).collect();
        let of_kafka = self.0.iter().filter(|(id, producer)| producer.is_of_kafka && !open.contains(id));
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
