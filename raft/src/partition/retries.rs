//! The leader's fast path for batches that need no log entry: duplicates, and batches that are certain to be rejected.

use quorate_log_engine::FrameKind;
use quorate_record::BatchHeader;

use super::{Append, Appended, Outcome, PartitionReplica, ProducerEntry};

impl PartitionReplica {
    /// Returns the rejection of the batch if committed entries alone determine it, regardless of entries in flight.
    pub(super) fn refusal(&self, append: &Append<'_>) -> Option<Outcome> {
        let committed = *self.machine.committed().borrow();
        let tracker = self.machine.tracker();
        let BatchHeader { producer_id, producer_epoch, base_sequence, .. } = *append.batch;
        let last = tracker.state().producer(producer_id).and_then(ProducerEntry::last);
        let may_be_copy = match append.kind {
            // A Kafka producer may continue after it has expired, but it has already written its first batch.
            FrameKind::KafkaBatch => (producer_epoch, base_sequence) == (0, 0),
            FrameKind::KeyedBatch => false,
            _ => true,
        };
        if last.is_none() && may_be_copy && self.machine.has_forgotten(producer_id) {
            // A late copy of this producer's first batch would look like that of a new producer.
            return Some(Outcome::UnknownProducer);
        }
        let refused = tracker.state().refusal(append)?;
        let is_settled = match refused {
            Outcome::Duplicate { .. } => false,
            // End offsets never go back.
            Outcome::EndOffsetMismatch { .. } => append.expected_end_offset < Some(committed.high_watermark),
            Outcome::KeyReused { base_offset } => base_offset < committed.high_watermark,
            // Any uncommitted entry may still add a producer that is not in the table.
            _ if last.is_none() => {
                !self.queue.has(producer_id) && self.raft.store().log().next_index() == committed.end_index
            }
            _ => !self.queue.has(producer_id) && last.is_some_and(|last| last.index < committed.end_index),
        };
        is_settled.then_some(refused)
    }

    /// The response to a retry of a committed batch with an idempotency key.
    pub(super) fn known_by_key(&self, header: &BatchHeader) -> Option<Appended> {
        let high_watermark = self.high_watermark();
        let known = self.machine.tracker().state().keys().get(header.producer_id).copied()?;
        let is_committed = known.base_offset < high_watermark;
        // The key may have outlived the records, and the log does not remember their term any more.
        let answer = || Appended { base_offset: known.base_offset, leader_epoch: self.term(), duplicate: true };
        (is_committed && known.is_same(header)).then(answer)
    }

    /// The response to a retry of a committed batch of a producer.
    pub(super) fn known(&self, header: &BatchHeader) -> Option<Appended> {
        let end_index = self.machine.committed().borrow().end_index;
        let tracker = self.machine.tracker();
        let producer = tracker.state().producer(header.producer_id)?;
        let same_epoch = producer.epoch == header.producer_epoch;
        let written = producer.find(header.base_sequence, header.last_sequence()).filter(|_| same_epoch)?;
        let leader_epoch = self.raft.store().log().term_of(written.index)?;
        (written.index < end_index).then_some(Appended {
            base_offset: written.base_offset,
            leader_epoch,
            duplicate: true,
        })
    }
}
