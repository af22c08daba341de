//! A batch as Kafka sends it to consumers.

use std::ops::Range;

use bytes::{Buf, Bytes};

use crate::attributes::{self, CONTROL, DELETE_HORIZON, TRANSACTIONAL};
use crate::layout::{ATTRIBUTES, HEADER_SIZE, LAST_OFFSET_DELTA, MAGIC, MAGIC_V2, PRODUCER_ID, RECORD_COUNT};
use crate::validate::check_intact;
use crate::{BatchError, BatchHeader, BatchReader, DecodeLimits, filler};

/// An intact batch from the source of a mirror. Unlike Quorate's own, it may be a transaction marker, have no records,
/// end after its last record, or have a delete horizon. Kafka's log cleaner writes the last three.
#[derive(Clone, Debug)]
pub struct SourceBatch {
    pub(super) bytes: Bytes,
    /// The header without the producer, and with a record count of at least 1.
    pub(super) header: BatchHeader,
    producer_id: i64,
    record_count: i32,
}

impl SourceBatch {
    /// Takes the first batch off `batches`, and verifies its CRC.
    ///
    /// # Errors
    ///
    /// If it is truncated or malformed, or has an older message format. `batches` is then unchanged.
    pub fn take(batches: &mut Bytes) -> Result<Self, BatchError> {
        // A message of an older format may be shorter than a header.
        if let Some(found) = batches.get(MAGIC).map(|magic| magic.cast_signed()).filter(|magic| *magic != MAGIC_V2) {
            return Err(BatchError::UnsupportedMagic { expected: MAGIC_V2, found });
        }
        let truncated = BatchError::Truncated { expected: HEADER_SIZE, found: batches.len() };
        let mut head = *batches.first_chunk::<HEADER_SIZE>().ok_or(truncated)?;
        let producer_id = (&head[PRODUCER_ID..]).get_i64();
        let record_count = (&head[RECORD_COUNT..]).get_i32();
        let plain_attributes = attributes::of(&head) & !(CONTROL | DELETE_HORIZON);
        head[ATTRIBUTES..LAST_OFFSET_DELTA].copy_from_slice(&plain_attributes.to_be_bytes());
        head[PRODUCER_ID..RECORD_COUNT].fill(0xff);
        if record_count == 0 {
            head[RECORD_COUNT..].copy_from_slice(&1_i32.to_be_bytes());
        }
        let header = BatchHeader::parse(&head)?;
        if header.base_offset < 0 {
            return Err(BatchError::OffsetOverflow { base_offset: header.base_offset, record_count });
        }
        check_intact(&batches[..header.total_size().min(batches.len())], &header)?;
        Ok(Self { bytes: batches.split_to(header.total_size()), header, producer_id, record_count })
    }

    /// Returns the offsets that it covers. It may lack records at any of them.
    #[must_use]
    pub fn offsets(&self) -> Range<u64> {
        self.header.base_offset.cast_unsigned()..self.header.next_offset().cast_unsigned()
    }

    /// Returns the leader epoch in which the source has appended it, or -1.
    #[must_use]
    pub fn leader_epoch(&self) -> i32 {
        self.header.leader_epoch
    }

    /// Returns the producer whose transaction it belongs to or ends.
    #[must_use]
    pub fn transactional_producer(&self) -> Option<i64> {
        (self.has(TRANSACTIONAL) || self.is_marker()).then_some(self.producer_id)
    }

    /// Returns true if it ends a transaction, or is a filler.
    #[must_use]
    pub fn is_marker(&self) -> bool {
        self.has(CONTROL)
    }

    /// Returns true if compaction may have removed records at its offsets. A [`filler`](crate::filler) does not say
    /// what it stands for.
    #[must_use]
    pub fn may_lack_records(&self) -> bool {
        match self.is_marker() {
            true => self.producer_id == filler::PRODUCER_ID,
            false => self.record_count <= self.header.last_offset_delta,
        }
    }

    /// Returns true if Quorate can store its records without decoding them.
    pub(super) fn is_dense(&self) -> bool {
        !self.may_lack_records() && !self.has(DELETE_HORIZON)
    }

    /// Returns a reader of its records, unless it has none that consumers get.
    pub(super) fn reader(&self, limits: &DecodeLimits) -> Result<Option<BatchReader>, BatchError> {
        if self.record_count == 0 || self.is_marker() {
            return Ok(None);
        }
        Ok(Some(BatchReader::of_intact(&self.bytes, self.header, limits)?.allowing_trailing_gap()))
    }

    fn has(&self, attribute: i16) -> bool {
        attributes::of(&self.bytes) & attribute != 0
    }
}
