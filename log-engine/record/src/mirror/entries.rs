//! The two kinds of entries that a mirrored partition stores.

use bytes::Bytes;

use super::SourceBatch;
use crate::append_time::with_attributes;
use crate::attributes::LOG_APPEND_TIME;
use crate::layout::BATCH_LENGTH_MIN;
use crate::{
    BatchError, BatchHeader, BatchLimits, Codec, DecodeLimits, UNSTAMPED_BASE_OFFSET, UNSTAMPED_LEADER_EPOCH, crc32c,
    crc32c_append, validate,
};

/// The length of the longest gap that one [`skip`] stands for.
pub const SKIPPED_OFFSETS_MAX: u64 = i32::MAX as u64;

/// The producer epoch of a skip that moves the log start.
const MOVES_LOG_START: i16 = 1;

/// Returns a header without records that takes `count` offsets, from 1 to [`SKIPPED_OFFSETS_MAX`]. With
/// `moves_log_start`, it also deletes everything before its end.
#[must_use]
pub fn skip(count: u64, source_epoch: i32, moves_log_start: bool) -> Bytes {
    assert!((1..=SKIPPED_OFFSETS_MAX).contains(&count), "a skip of {count} offsets");
    let record_count = count as i32;
    let header = BatchHeader {
        base_offset: UNSTAMPED_BASE_OFFSET,
        batch_length: BATCH_LENGTH_MIN,
        leader_epoch: UNSTAMPED_LEADER_EPOCH,
        crc: 0,
        compression: Codec::None,
        last_offset_delta: record_count - 1,
        base_timestamp: -1,
        max_timestamp: -1,
        producer_id: -1,
        producer_epoch: if moves_log_start { MOVES_LOG_START } else { -1 },
        base_sequence: source_epoch,
        record_count,
    };
    with_attributes(header.encode().to_vec(), 0)
}

/// Returns true if the skip with this header deletes everything before its end.
#[must_use]
pub fn moves_log_start(skip: &BatchHeader) -> bool {
    skip.producer_epoch == MOVES_LOG_START
}

/// Returns the leader epoch that a mirrored batch or a skip has in the source, or -1.
#[must_use]
pub fn source_epoch(header: &BatchHeader) -> i32 {
    header.base_sequence
}

/// Like [`validate_of_kafka`](crate::validate_of_kafka), for a batch from [`DenseBatches`](super::DenseBatches): it may
/// have a log-append time, but no producer.
///
/// # Errors
///
/// The first check that fails.
pub fn validate_mirrored(batch: &[u8], limits: &BatchLimits) -> Result<BatchHeader, BatchError> {
    let header = validate::check(batch, limits, BatchHeader::parse(batch)?, LOG_APPEND_TIME)?;
    let BatchHeader { producer_id, producer_epoch, base_sequence, .. } = header;
    if producer_id != -1 {
        return Err(BatchError::InvalidProducer { producer_id, producer_epoch, base_sequence });
    }
    Ok(header)
}

/// Returns a checksum of the timestamp, the key, the value and the headers of the record at an offset, if the batch has
/// one there. It does not depend on the rest of the batch.
///
/// # Errors
///
/// The first error that a reader would get.
pub fn record_digest(batch: &SourceBatch, offset: u64) -> Result<Option<u32>, BatchError> {
    let limits = DecodeLimits::default();
    let Some(mut reader) = batch.reader(&limits)? else { return Ok(None) };
    while let Some(head) = reader.next().transpose()? {
        if head.offset.cast_unsigned() == offset {
            let of_timestamp = crc32c(&head.timestamp_ms.to_be_bytes());
            return reader.inspect_body(limits.header_count_max, |body, _| Some(crc32c_append(of_timestamp, body)));
        }
    }
    Ok(None)
}
