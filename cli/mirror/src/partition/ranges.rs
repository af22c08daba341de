//! Turns the batches of a fetch into the appends that continue a copy. It does no I/O.
//!
//! Invariant: an offset is skipped only on evidence, which is a later batch, a marker or an aborted batch. An empty
//! response proves nothing.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use quorate::{
    BatchError, limits,
    mirror::{CopiedRange, Severity},
};
use quorate_kafka_client::AbortedTransaction;
use quorate_record::{
    BatchLimits,
    mirror::{Added, DenseBatches, SourceBatch},
};

use super::Interruption;

const BATCH_LIMITS: BatchLimits =
    BatchLimits { batch_bytes_max: limits::BATCH_BYTES_MAX, record_count_max: limits::RECORDS_PER_BATCH_MAX };

/// The rest of a fetch.
pub(super) struct Ranges {
    batches: Bytes,
    /// A batch that did not fit into the last range.
    unfinished: Option<SourceBatch>,
    /// The aborted transactions that have not begun yet, in order.
    aborted: VecDeque<AbortedTransaction>,
    /// The producers whose current transaction is aborted.
    aborting: BTreeSet<i64>,
}

/// One append.
pub(super) struct NextRange {
    /// The append, without the log start offset.
    pub(super) range: CopiedRange,
    /// The first offset in it at which compaction may have removed a record.
    pub(super) removed_from: Option<u64>,
}

impl Ranges {
    pub(super) fn new(batches: Bytes, aborted: &[AbortedTransaction]) -> Self {
        let mut aborted = aborted.to_vec();
        #[cfg(feature = "planted-bugs")]
        aborted.retain(|_| !quorate_planted_bugs::PlantedBug::MirrorCopiesAborted.is_planted());
        aborted.sort_by_key(|transaction| transaction.first_offset);
        Self { batches, unfinished: None, aborted: aborted.into(), aborting: BTreeSet::new() }
    }

    /// Returns true if no batch is left.
    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.unfinished.is_none()
    }

    /// Returns the next append, which begins at `start` and usually has at most `bytes_max` bytes. It is empty only if
    /// nothing is left.
    pub(super) fn next(&mut self, start: u64, bytes_max: usize) -> Result<NextRange, Interruption> {
        let mut dense = DenseBatches::new(bytes_max, BATCH_LIMITS);
        let mut end = start;
        let mut source_epoch = -1;
        let mut removed_from = None;
        while !self.is_empty() {
            let batch = match self.unfinished.take().map_or_else(|| SourceBatch::take(&mut self.batches), Ok) {
                Ok(batch) => batch,
                // The records before it are copied first.
                Err(_) if end > start => break,
                Err(error) => return Err(unreadable(end, &error)),
            };
            let offsets = batch.offsets();
            let is_aborted = self.is_aborted(&batch);
            if offsets.end <= end {
                continue;
            }
            if offsets.start > end || !is_aborted && batch.may_lack_records() {
                removed_from.get_or_insert(end);
            }
            source_epoch = batch.leader_epoch();
            let added = if is_aborted { Ok(Added::All) } else { dense.add(&batch, end) };
            match added.map_err(|error| unreadable(end.max(offsets.start), &error))? {
                Added::All => end = offsets.end,
                Added::Before(offset) => {
                    end = offset;
                    self.unfinished = Some(batch);
                    break;
                }
            }
        }
        let batches = dense.finish().map_err(|error| unreadable(start, &error))?;
        Ok(NextRange {
            range: CopiedRange { offsets: start..end, batches, source_epoch, log_start_offset: 0 },
            removed_from,
        })
    }

    /// Returns true if a batch has records of an aborted transaction. Must be called for all batches, in order.
    fn is_aborted(&mut self, batch: &SourceBatch) -> bool {
        while let Some(begun) = self.aborted.pop_front_if(|next| next.first_offset < batch.offsets().end) {
            self.aborting.insert(begun.producer_id);
        }
        match batch.transactional_producer() {
            Some(producer) if batch.is_marker() => {
                self.aborting.remove(&producer);
                false
            }
            producer => producer.is_some_and(|producer| self.aborting.contains(&producer)),
        }
    }
}

/// Stops the copy at a batch that cannot be stored.
pub(super) fn unreadable(offset: u64, error: &BatchError) -> Interruption {
    let cause = match error {
        BatchError::UnsupportedMagic { found, .. } => format!("it has message format {found}, from before Kafka 0.11"),
        BatchError::TooLarge { size, size_max } => format!("a record has {size} bytes, but the limit is {size_max}"),
        other => other.to_string(),
    };
    Interruption::new(
        Severity::Stopped,
        format!(
            "the batch at offset {offset} cannot be copied: {cause}; the copy continues once the source has deleted \
             that batch, or else copy the topic with MirrorMaker"
        ),
    )
}
