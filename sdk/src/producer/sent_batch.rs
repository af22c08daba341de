//! An in-flight batch. On completion, it resolves its deliveries and frees its buffer space.

use std::{
    sync::Arc,
    time::{Instant, SystemTime},
};

use bytes::Bytes;
use quorate_cluster_config::{PartitionIndex, limits::DELIVERY_TIMEOUT_MAX};
use quorate_record::{BatchBuilder, BatchError, Compression, DecodeLimits, decode_batch};

use super::{
    accumulator::OpenBatch,
    delivery::{BatchAck, BatchCompletion},
    error::ProduceError,
    handle::Shared,
};

/// A batch with its sequence. Every retry sends the same bytes.
#[derive(Debug)]
pub(super) struct SentBatch {
    pub(super) bytes: Bytes,
    /// The sequence of its first record.
    pub(super) base_sequence: i32,
    /// For a conditional batch: the end offset that the partition must have.
    pub(super) expected_end_offset: Option<u64>,
    /// Measured by `active_clock`, like the deadline.
    pub(super) opened_at: Instant,
    pub(super) deadline: Instant,
    /// The time at which the batch got its producer id, if it has one. Uses the system clock, which keeps running while
    /// the machine sleeps.
    pub(super) stamped_at: Option<SystemTime>,
    pub(super) pending: PendingBatch,
}

impl SentBatch {
    /// Returns true if it must not be sent again.
    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.deadline <= now || may_be_forgotten(self.stamped_at)
    }

    /// Turns it back into an unsent batch with the same records and no sequence.
    pub(super) fn reopen(self, compression: Compression) -> Result<OpenBatch, (PendingBatch, BatchError)> {
        // These are our own records, so no limits apply.
        let limits = DecodeLimits { decompressed_bytes_max: usize::MAX, header_count_max: usize::MAX };
        let mut builder = BatchBuilder::new(compression);
        let decoded = decode_batch(self.bytes, &limits).and_then(|mut records| {
            records.try_for_each(|record| {
                builder.push(&record?.record);
                Ok(())
            })
        });
        if let Err(error) = decoded {
            return Err((self.pending, error));
        }
        let opened_at = self.opened_at;
        let expected_end_offset = self.expected_end_offset;
        let (completion, reserved) = self.pending.release();
        Ok(OpenBatch { builder, reserved, opened_at, due_at: opened_at, completion, expected_end_offset })
    }
}

/// Returns true if the process was suspended for so long that the producer's state may have expired on the partition,
/// which would then append the batch twice.
pub(super) fn may_be_forgotten(stamped_at: Option<SystemTime>) -> bool {
    let since = stamped_at.and_then(|stamped_at| stamped_at.elapsed().ok());
    since.is_some_and(|since| since > DELIVERY_TIMEOUT_MAX)
}

/// Ends the deliveries of a batch and gives back its space, at the latest when dropped.
#[derive(Debug)]
pub(super) struct PendingBatch {
    partition: PartitionIndex,
    completion: Arc<BatchCompletion>,
    /// The caller of `release` does both instead.
    released: bool,
    /// Bytes of the producer's buffer.
    reserved: usize,
    shared: Arc<Shared>,
}

impl PendingBatch {
    pub(super) fn new(
        partition: PartitionIndex,
        completion: Arc<BatchCompletion>,
        reserved: usize,
        shared: Arc<Shared>,
    ) -> Self {
        Self { partition, completion, released: false, reserved, shared }
    }

    /// Hands the deliveries and the buffer space over to the caller.
    fn release(mut self) -> (Arc<BatchCompletion>, usize) {
        self.released = true;
        (Arc::clone(&self.completion), self.reserved)
    }

    pub(super) fn end(self, outcome: Result<BatchAck, ProduceError>) {
        match (&outcome, &self.shared.transaction) {
            (Err(error), _) => self.shared.note_failed(error),
            (Ok(ack), Some(transaction)) => {
                let count = self.completion.records() as u64;
                transaction.note_written(&self.shared.topic_name, self.partition, ack.base_offset, count);
            }
            (Ok(_), None) => {}
        }
        self.completion.complete(outcome);
    }
}

impl Drop for PendingBatch {
    fn drop(&mut self) {
        if self.released {
            return;
        }
        // No effect on a batch that has ended. An unfinished batch is dropped only when the runtime shuts down.
        self.completion.complete(Err(ProduceError::Stopped { place: self.shared.place(self.partition) }));
        self.shared.room.add_permits(self.reserved);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_what_a_partition_remembers_by_its_producer_can_be_forgotten() {
        let ago = |more: Duration| SystemTime::now().checked_sub(DELIVERY_TIMEOUT_MAX + more);
        assert!(may_be_forgotten(ago(Duration::from_secs(1))));
        assert!(!may_be_forgotten(Some(SystemTime::now())));
        assert!(!may_be_forgotten(None), "a batch without a producer's id is sent once, however late");
    }
}
