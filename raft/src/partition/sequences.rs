//! The sequence numbers that a leader expects of Kafka's idempotent producers.

use quorate_cluster_config::limits::PRODUCERS_PER_PARTITION_MAX;
use quorate_partition_state::ProducerEntry;
use quorate_record::BatchHeader;

use super::PartitionReplica;

impl PartitionReplica {
    /// Returns the next sequence number of a producer in this replica's log, or `None` if it is unknown in this epoch.
    #[must_use]
    pub fn next_sequence(&self, producer_id: i64, epoch: i16) -> Option<i32> {
        let tracker = self.machine.tracker();
        let producer = tracker.state().producer(producer_id).filter(|producer| producer.epoch == epoch);
        producer.map(ProducerEntry::next_sequence).filter(|next| *next >= 0)
    }

    /// Returns true if the partition would accept a batch although earlier ones may be in flight to a previous leader. Returns false
    /// for its retry, which clients send only after all earlier batches have an outcome.
    #[must_use]
    pub fn may_overtake(&self, batch: &BatchHeader) -> bool {
        let has_no_sequence = |known: &ProducerEntry| known.epoch == batch.producer_epoch && known.next_sequence() < 0;
        let accepts_any = || self.machine.tracker().state().producer(batch.producer_id).is_none_or(has_no_sequence);
        if self.term() <= 1 || !accepts_any() {
            return false;
        }
        let key = (batch.producer_id, batch.producer_epoch, batch.base_sequence);
        let mut awaited = self.awaited_retries.lock();
        if batch.base_sequence <= 0 || awaited.contains(&key) {
            awaited.retain(|(producer_id, ..)| *producer_id != batch.producer_id);
            return false;
        }
        awaited.truncate(PRODUCERS_PER_PARTITION_MAX - 1);
        awaited.insert(0, key);
        true
    }
}
