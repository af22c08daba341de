//! The sequence numbers that a leader expects of Kafka's idempotent producers.

use parking_lot::Mutex;
use quorate_cluster_config::limits::PRODUCERS_PER_PARTITION_MAX;
use quorate_partition_state::ProducerEntry;
use quorate_record::BatchHeader;

use crate::partition::PartitionReplica;

/// The batches for which [`PartitionReplica::may_overtake`] has returned true, newest first.
#[derive(Debug, Default)]
pub(super) struct AwaitedRetries(Mutex<Vec<BatchId>>);

#[derive(Debug, PartialEq, Eq)]
struct BatchId {
    producer_id: i64,
    epoch: i16,
    base_sequence: i32,
}

impl AwaitedRetries {
    /// Returns false if the batch is the first of its producer, or an awaited retry. Otherwise awaits its retry.
    fn must_await(&self, batch: &BatchHeader) -> bool {
        let BatchHeader { producer_id, producer_epoch: epoch, base_sequence, .. } = *batch;
        let id = BatchId { producer_id, epoch, base_sequence };
        let mut awaited = self.0.lock();
        if base_sequence <= 0 || awaited.contains(&id) {
            awaited.retain(|other| other.producer_id != producer_id);
            return false;
        }
        awaited.truncate(PRODUCERS_PER_PARTITION_MAX - 1);
        awaited.insert(0, id);
        true
    }
}

impl PartitionReplica {
    /// Returns the next sequence number of a producer in this replica's log, or `None` if it is unknown in this epoch.
    #[must_use]
    pub fn next_sequence(&self, producer_id: i64, epoch: i16) -> Option<i32> {
        let tracker = self.machine.tracker();
        let producer = tracker.state().producer(producer_id).filter(|producer| producer.epoch == epoch);
        producer.map(ProducerEntry::next_sequence).filter(|next| *next >= 0)
    }

    /// Returns true if the partition would accept a batch although earlier ones may be in flight to a previous leader.
    /// Returns false for its retry, which clients send only after all earlier batches have an outcome.
    #[must_use]
    pub fn may_overtake(&self, batch: &BatchHeader) -> bool {
        let has_no_sequence = |known: &ProducerEntry| known.epoch == batch.producer_epoch && known.next_sequence() < 0;
        let accepts_any = || self.machine.tracker().state().producer(batch.producer_id).is_none_or(has_no_sequence);
        let had_other_leader = self.term() > 1;
        had_other_leader && accepts_any() && self.admission.awaited_retries.must_await(batch)
    }
}
