//! Converts the batches of a source into batches without gaps.

use bytes::Bytes;

use super::SourceBatch;
use crate::attributes::{self, TRANSACTIONAL};
use crate::compaction::Rewrite;
use crate::layout::{ATTRIBUTES, BASE_SEQUENCE, CRC, LAST_OFFSET_DELTA, PRODUCER_ID, RECORD_COUNT};
use crate::{BatchError, BatchLimits, Codec, DecodeLimits, crc32c, log_append_time};

/// The maximum number of batches in one [`DenseBatches`].
pub const BATCH_COUNT_MAX: usize = 4096;

/// The sizes below which a batch is merged with its neighbors: a log entry of its own would cost more than decoding it.
const SMALL_PLAIN_BYTES: usize = 16 << 10;
const SMALL_COMPRESSED_BYTES: usize = 1 << 10;
/// The uncompressed size from which on a batch gets no further records.
const REWRITTEN_BYTES_MAX: usize = 256 << 10;

/// The part of a source batch that was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Added {
    /// All of its records.
    All,
    /// Those before this offset. The others do not fit.
    Before(u64),
}

/// Concatenated batches, each with consecutive offsets and without a producer. The records keep their offsets,
/// timestamps, timestamp types, keys, values and headers.
///
/// Most batches only get a new header. Those with gaps are split, and small ones are merged.
pub struct DenseBatches {
    encoded: Vec<u8>,
    /// The number of batches, including the open one.
    count: usize,
    open: Option<OpenBatch>,
    bytes_max: usize,
    limits: BatchLimits,
}

/// The last batch, while records can be added to it.
struct OpenBatch {
    records: Rewrite,
    append_time: Option<i64>,
}

impl OpenBatch {
    fn continues_with(&self, batch: &SourceBatch, offset: i64) -> bool {
        let header = self.records.header();
        header.next_offset() == offset
            && header.leader_epoch == batch.header.leader_epoch
            && header.compression == batch.header.compression
            && self.append_time == log_append_time(&batch.bytes)
    }
}

impl DenseBatches {
    /// Creates an empty list. Only its first batch or record may exceed `bytes_max`, and no batch exceeds `limits`.
    #[must_use]
    pub fn new(bytes_max: usize, limits: BatchLimits) -> Self {
        Self { encoded: Vec::new(), count: 0, open: None, bytes_max: bytes_max.min(limits.batch_bytes_max), limits }
    }

    /// Adds the records of a batch from offset `from` on. They must follow those that were added before.
    ///
    /// # Errors
    ///
    /// If a record that has to be decoded is malformed, or too large for a batch.
    pub fn add(&mut self, batch: &SourceBatch, from: u64) -> Result<Added, BatchError> {
        let size = batch.bytes.len();
        let small = if batch.header.compression == Codec::None { SMALL_PLAIN_BYTES } else { SMALL_COMPRESSED_BYTES };
        let is_kept = !batch.is_marker()
            && batch.is_dense()
            && batch.offsets().start >= from
            && (small..=self.limits.batch_bytes_max).contains(&size)
            && batch.header.record_count <= self.limits.record_count_max;
        if !is_kept {
            return self.add_records(batch, from);
        }
        if !self.has_space_for(size) {
            return Ok(Added::Before(batch.offsets().start));
        }
        self.close()?;
        self.add_whole(batch);
        Ok(Added::All)
    }

    /// Returns the batches.
    ///
    /// # Errors
    ///
    /// If the last record is too large for a batch.
    pub fn finish(mut self) -> Result<Bytes, BatchError> {
        self.close()?;
        Ok(self.encoded.into())
    }

    fn has_space_for(&self, size: usize) -> bool {
        let open_size = self.open.as_ref().map_or(0, |open| open.records.plain_size());
        self.count == 0 || self.count < BATCH_COUNT_MAX && self.encoded.len() + open_size + size <= self.bytes_max
    }

    fn add_whole(&mut self, batch: &SourceBatch) {
        let start = self.encoded.len();
        if start == 0 {
            self.encoded.reserve(self.bytes_max);
        }
        self.encoded.extend_from_slice(&batch.bytes);
        let copy = &mut self.encoded[start..];
        let attributes = attributes::of(copy) & !TRANSACTIONAL;
        copy[ATTRIBUTES..LAST_OFFSET_DELTA].copy_from_slice(&attributes.to_be_bytes());
        copy[PRODUCER_ID..BASE_SEQUENCE].fill(0xff);
        copy[BASE_SEQUENCE..RECORD_COUNT].copy_from_slice(&batch.leader_epoch().to_be_bytes());
        let crc = crc32c(&copy[ATTRIBUTES..]);
        copy[CRC..ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
        self.count += 1;
    }

    fn add_records(&mut self, batch: &SourceBatch, from: u64) -> Result<Added, BatchError> {
        /// More than the header of a batch and the fields of a record before its key.
        const OVERHEAD: usize = 128;
        let limits = DecodeLimits::default();
        let Some(mut reader) = batch.reader(&limits)? else { return Ok(Added::All) };
        while let Some(head) = reader.next().transpose()? {
            if head.offset.cast_unsigned() < from {
                continue;
            }
            if !self.has_space_for(OVERHEAD + head.size) {
                return Ok(Added::Before(head.offset.cast_unsigned()));
            }
            let continues = self.open.as_ref().is_some_and(|open| {
                open.continues_with(batch, head.offset) && open.records.plain_size() + head.size <= REWRITTEN_BYTES_MAX
            });
            if !continues {
                self.close()?;
                self.count += 1;
            }
            let timestamp_ms = reader.own_timestamp_ms();
            let epoch = batch.leader_epoch();
            let open = self.open.get_or_insert_with(|| OpenBatch {
                records: Rewrite::new(batch.header.compression, epoch, head.offset, timestamp_ms)
                    .with_base_sequence(epoch),
                append_time: log_append_time(&batch.bytes),
            });
            reader
                .inspect_body(limits.header_count_max, |body, _| open.records.push(head.offset, timestamp_ms, body))?;
        }
        Ok(Added::All)
    }

    fn close(&mut self) -> Result<(), BatchError> {
        let Some(OpenBatch { records, append_time }) = self.open.take() else { return Ok(()) };
        let batch = records.finish(append_time);
        if batch.len() > self.limits.batch_bytes_max {
            return Err(BatchError::TooLarge { size: batch.len(), size_max: self.limits.batch_bytes_max });
        }
        self.encoded.extend_from_slice(&batch);
        Ok(())
    }
}
