//! The producer id and the next sequence of a producer in one partition.

use std::time::{Duration, Instant};

use quorate_cluster_config::ProducerId;
use quorate_record::ProducerStamp;

/// The largest sequence used with a producer id. Beyond it, the partition continues under a new id instead of wrapping
/// around.
const SEQUENCE_MAX: i32 = i32::MAX / 2;
/// After this long without a batch, the partition continues under a new producer id: the cluster forgets idle
/// producers, and rejects a sequence that it does not know. If the nodes forget sooner, their rejection has the same
/// effect.
const IDLE_MAX: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Debug)]
pub(super) struct ProducerState {
    /// `None` if the producer is not idempotent: its batches have no sequences.
    pub(super) id: Option<ProducerId>,
    /// 0 outside transactions.
    pub(super) epoch: i16,
    pub(super) next_sequence: i32,
    pub(super) used_at: Instant,
}

impl ProducerState {
    pub(super) fn new(id: Option<ProducerId>) -> Self {
        Self { id, epoch: 0, next_sequence: 0, used_at: Instant::now() }
    }

    /// The stamp of the next batch.
    pub(super) fn stamp(&self) -> ProducerStamp {
        self.id.map_or(ProducerStamp::NONE, |id| ProducerStamp {
            // Ids are counted up from 0.
            producer_id: id.0 as i64,
            producer_epoch: self.epoch,
            base_sequence: self.next_sequence,
        })
    }

    /// Advances the sequence past a batch of `record_count` records.
    pub(super) fn advance(&mut self, record_count: i32) {
        self.next_sequence += record_count;
        self.used_at = Instant::now();
    }

    /// Returns true if the producer must switch to a new id. `is_idle` means that no batch is in flight.
    pub(super) fn is_retired(&self, is_idle: bool) -> bool {
        let forgotten = is_idle && self.next_sequence > 0 && self.used_at.elapsed() > IDLE_MAX;
        forgotten || self.next_sequence > SEQUENCE_MAX
    }
}
