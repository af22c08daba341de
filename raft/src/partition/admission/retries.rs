//! The leader's fast path for batches that need no log entry: duplicates, and batches that are certain to be rejected.

use std::{fmt, time::Duration};

use quorate_log_engine::FrameKind;
use quorate_partition_state::{Append, Outcome, ProducerEntry};
use quorate_record::BatchHeader;

use super::{AppendError, AppendKind, AppendTicket, Appended};
use crate::{
    BoxFuture,
    log_store::LogStore,
    partition::{PartitionMachine, PartitionReplica},
    replica::ProposeError,
};

/// The interval between checks whether a producer's proposed batches have reached the log.
const QUEUE_INTERVAL: Duration = Duration::from_millis(2);

impl PartitionReplica {
    /// Returns the result of an earlier attempt that appended this batch, or `None` if there is none. Call this before
    /// rejecting a batch by a rule that can change between attempts. Waits for an attempt that is not committed yet, so
    /// the caller needs a deadline.
    ///
    /// # Errors
    /// When this replica does not lead, or no majority responds.
    pub async fn earlier_attempt(
        &self,
        kind: AppendKind,
        batch: &BatchHeader,
    ) -> Result<Option<Appended>, ProposeError> {
        if batch.producer_id < 0 {
            return Ok(None);
        }
        let append = Append { index: 0, batch, kind: kind.frame_kind(), expected_end_offset: None, leader_time_ms: 0 };
        loop {
            // Afterward, the log has every batch that an earlier leader has committed.
            self.raft.linearize().await?;
            // Read in this order: a batch moves from the queue into the log, and is then committed.
            let is_queued = self.admission.queue.has(batch.producer_id);
            let high_watermark = self.high_watermark();
            let outcome = self.machine.tracker().state().refusal(&append);
            match outcome {
                Some(Outcome::Duplicate { base_offset }) if base_offset < high_watermark => {
                    return Ok(Some(Appended { base_offset, leader_epoch: self.term(), duplicate: true }));
                }
                Some(Outcome::Duplicate { base_offset }) => self.wait_for(base_offset).await,
                _ if is_queued => tokio::time::sleep(QUEUE_INTERVAL).await,
                _ => return Ok(None),
            }
        }
    }

    /// Returns the rejection of the batch if committed entries alone determine it, regardless of entries in flight.
    pub(in crate::partition) fn refusal(&self, append: &Append<'_>) -> Option<Outcome> {
        let committed = self.machine.now();
        let tracker = self.machine.tracker();
        let BatchHeader { producer_id, producer_epoch, base_sequence, .. } = *append.batch;
        let last = tracker.state().producer(producer_id).and_then(ProducerEntry::last);
        let may_be_copy = match append.kind {
            // A Kafka producer may continue after it has expired, but it has already written its first batch.
            FrameKind::KafkaBatch => (producer_epoch, base_sequence) == (0, 0),
            FrameKind::KeyedBatch | FrameKind::TransactionalBatch | FrameKind::KafkaTransactionalBatch => false,
            _ => true,
        };
        if last.is_none() && may_be_copy && self.machine.has_forgotten(producer_id) {
            // A late copy of this producer's first batch would look like that of a new producer.
            return Some(Outcome::UnknownProducer);
        }
        let refused = tracker.state().refusal(append)?;
        let is_settled = match refused {
            Outcome::Duplicate { .. } => false,
            // Markers are not counted in the queue, and change the state of their producer.
            _ if append.kind.is_transactional() => false,
            // End offsets never go back.
            Outcome::EndOffsetMismatch { .. } => append.expected_end_offset < Some(committed.high_watermark),
            Outcome::KeyReused { base_offset } => base_offset < committed.high_watermark,
            // Any uncommitted entry may still add a producer that is not in the table.
            _ if last.is_none() => {
                !self.admission.queue.has(producer_id) && self.raft.store().log().next_index() == committed.end_index
            }
            _ => !self.admission.queue.has(producer_id) && last.is_some_and(|last| last.index < committed.end_index),
        };
        is_settled.then_some(refused)
    }

    /// The response to a retry of a committed batch with an idempotency key.
    pub(in crate::partition) fn known_by_key(&self, header: &BatchHeader) -> Option<Appended> {
        let original = Original::by_key(&self.machine, header, || self.term())?;
        original.is_committed.then_some(original.appended)
    }

    /// Returns the ticket of a retry whose original is in the log. A second entry would only add to the load that has
    /// probably caused the retry.
    pub(super) fn ticket_of_retry(&self, header: &BatchHeader, is_keyed: bool) -> Option<AppendTicket> {
        let original = Original::find(&self.machine, self.raft.store(), header, is_keyed, || self.term())?;
        if original.is_committed {
            return Some(AppendTicket::Known(Ok(original.appended)));
        }
        let Appended { base_offset, leader_epoch, .. } = original.appended;
        let machine = self.machine.clone();
        let store = self.raft.store().clone();
        let header = *header;
        let deposed = self.deposed();
        Some(AppendTicket::Retry(PendingRetry(Box::pin(async move {
            let mut committed = machine.committed();
            tokio::select! {
                biased;
                _ = committed.wait_for(|committed| committed.high_watermark > base_offset) => {}
                () = deposed => {}
            }
            // Another leader may have replaced the entry, so only the committed state counts.
            let original = Original::find(&machine, &store, &header, is_keyed, || leader_epoch);
            let unknown = || ProposeError::Unknown("the leader changed before the batch was committed".to_owned());
            Ok(original.filter(|original| original.is_committed).ok_or_else(unknown)?.appended)
        }))))
    }
}

/// A retry that waits for its original to be committed.
pub struct PendingRetry(pub(super) BoxFuture<'static, Result<Appended, AppendError>>);

impl fmt::Debug for PendingRetry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PendingRetry")
    }
}

/// The entry that an earlier attempt of a batch has appended.
struct Original {
    appended: Appended,
    is_committed: bool,
}

impl Original {
    fn find(
        machine: &PartitionMachine,
        store: &LogStore,
        header: &BatchHeader,
        is_keyed: bool,
        term: impl FnOnce() -> u64,
    ) -> Option<Self> {
        if is_keyed { Self::by_key(machine, header, term) } else { Self::by_sequence(machine, store, header) }
    }

    fn by_key(machine: &PartitionMachine, header: &BatchHeader, term: impl FnOnce() -> u64) -> Option<Self> {
        let high_watermark = machine.inspect(|committed| committed.high_watermark);
        let known = machine.tracker().state().keys().get(header.producer_id).copied();
        let base_offset = known.filter(|known| known.is_same(header))?.base_offset;
        // The key may have outlived the records, and the log does not remember their term any more.
        let appended = Appended { base_offset, leader_epoch: term(), duplicate: true };
        Some(Self { appended, is_committed: base_offset < high_watermark })
    }

    fn by_sequence(machine: &PartitionMachine, store: &LogStore, header: &BatchHeader) -> Option<Self> {
        let end_index = machine.inspect(|committed| committed.end_index);
        let tracker = machine.tracker();
        let producer = tracker.state().producer(header.producer_id)?;
        let same_epoch = producer.epoch == header.producer_epoch;
        let written = producer.find(header.base_sequence, header.last_sequence()).filter(|_| same_epoch)?;
        let leader_epoch = store.log().term_of(written.index)?;
        let appended = Appended { base_offset: written.base_offset, leader_epoch, duplicate: true };
        Some(Self { appended, is_committed: written.index < end_index })
    }
}
