//! Validation of a batch as a whole. [`RecordsCheck`](crate::RecordsCheck) checks its records.

use crate::checksum::crc32c;
use crate::layout::{ATTRIBUTES, CRC, HEADER_SIZE};
use crate::{BatchError, BatchHeader, attributes};

/// The limits that the leader sets for producers' batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimits {
    /// Maximum size of a batch as sent, header included, in bytes.
    pub batch_bytes_max: usize,
    /// Maximum number of records in a batch.
    pub record_count_max: i32,
}

/// Validates a batch from one of Quorate's own clients as it enters the cluster: header, limits, exact size and CRC.
/// Does not decompress.
///
/// `batch` must be exactly one batch. It must be uncompressed or use LZ4 or Zstandard, and without a producer all
/// producer fields must be -1.
///
/// # Errors
///
/// The first check that fails. Cheap checks come first.
pub fn validate(batch: &[u8], limits: &BatchLimits) -> Result<BatchHeader, BatchError> {
    let header = BatchHeader::parse(batch)?;
    header.check_own()?;
    check(batch, limits, header, 0)
}

/// Like [`validate`], for a batch from any Kafka client: accepts every codec, and any epoch and sequence if the
/// producer id is -1.
///
/// # Errors
///
/// As [`validate`].
pub fn validate_of_kafka(batch: &[u8], limits: &BatchLimits) -> Result<BatchHeader, BatchError> {
    check(batch, limits, BatchHeader::parse(batch)?, 0)
}

/// Like [`validate_of_kafka`], for a batch in a transaction: accepts the transactional flag.
///
/// # Errors
///
/// As [`validate`].
pub fn validate_transactional(batch: &[u8], limits: &BatchLimits) -> Result<BatchHeader, BatchError> {
    check(batch, limits, BatchHeader::parse(batch)?, attributes::TRANSACTIONAL)
}

pub(crate) fn check(
    batch: &[u8],
    limits: &BatchLimits,
    header: BatchHeader,
    allowed: i16,
) -> Result<BatchHeader, BatchError> {
    // Parsing ignores the flags that a stored batch may have.
    attributes::decode(attributes::of(batch) & !allowed)?;
    if header.has_gaps() {
        let expected = header.record_count - 1;
        let found = header.last_offset_delta;
        return Err(BatchError::InvalidLastOffsetDelta { expected, found });
    }
    let BatchLimits { batch_bytes_max, record_count_max } = *limits;
    if header.total_size() > batch_bytes_max {
        return Err(BatchError::TooLarge { size: header.total_size(), size_max: batch_bytes_max });
    }
    if header.record_count > record_count_max {
        return Err(BatchError::TooManyRecords { record_count: header.record_count, record_count_max });
    }
    check_intact(batch, &header)?;
    Ok(header)
}

/// Checks the CRC of a batch.
///
/// `batch` must be exactly one batch. The CRC covers every byte from [`ATTRIBUTES`] on; the bytes before are not
/// checked here.
///
/// # Errors
///
/// [`BatchError::CrcMismatch`], or [`BatchError::Truncated`] if `batch` is shorter than a header.
pub fn verify_crc(batch: &[u8]) -> Result<(), BatchError> {
    let truncated = BatchError::Truncated { expected: HEADER_SIZE, found: batch.len() };
    let Some(head) = batch.first_chunk::<HEADER_SIZE>() else {
        return Err(truncated);
    };
    let Some(expected) = head[CRC..].first_chunk() else {
        return Err(truncated);
    };
    let expected = u32::from_be_bytes(*expected);
    let found = crc32c(&batch[ATTRIBUTES..]);
    if found != expected {
        return Err(BatchError::CrcMismatch { expected, found });
    }
    Ok(())
}

/// Checks that `batch` has exactly the size stated in its header, and a valid CRC.
pub(crate) fn check_intact(batch: &[u8], header: &BatchHeader) -> Result<(), BatchError> {
    let expected = header.total_size();
    let found = batch.len();
    if found < expected {
        return Err(BatchError::Truncated { expected, found });
    }
    if found > expected {
        return Err(BatchError::TrailingBytes { expected, found });
    }
    verify_crc(batch)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::{BatchBuilder, Compression, ProducerStamp, Record};

    const LIMITS: BatchLimits = BatchLimits { batch_bytes_max: 1000, record_count_max: 2 };

    fn batch(record_count: usize) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Compression::None);
        for _ in 0..record_count {
            builder.push(&Record::new("value", 7));
        }
        builder.build(ProducerStamp::NONE).unwrap().to_vec()
    }

    #[test]
    fn a_batch_must_have_exactly_its_size() {
        let mut batch = batch(1);
        let expected = batch.len();
        assert_eq!(validate(&batch, &LIMITS).unwrap().total_size(), expected);
        batch.push(0);
        assert_eq!(validate(&batch, &LIMITS), Err(BatchError::TrailingBytes { expected, found: expected + 1 }));
        batch.truncate(expected - 1);
        assert_eq!(validate(&batch, &LIMITS), Err(BatchError::Truncated { expected, found: expected - 1 }));
    }

    #[test]
    fn a_batch_at_the_limits_passes_and_one_above_does_not() {
        let size = batch(2).len();
        let at = BatchLimits { batch_bytes_max: size, record_count_max: 2 };
        assert!(validate(&batch(2), &at).is_ok());
        assert_eq!(
            validate(&batch(2), &BatchLimits { batch_bytes_max: size - 1, ..at }),
            Err(BatchError::TooLarge { size, size_max: size - 1 })
        );
        assert_eq!(
            validate(&batch(2), &BatchLimits { record_count_max: 1, ..at }),
            Err(BatchError::TooManyRecords { record_count: 2, record_count_max: 1 })
        );
    }

    #[test]
    fn a_flipped_bit_breaks_the_crc() {
        let mut batch = batch(1);
        *batch.last_mut().unwrap() ^= 1;
        assert!(matches!(verify_crc(&batch), Err(BatchError::CrcMismatch { .. })));
        assert_eq!(verify_crc(&batch[..60]), Err(BatchError::Truncated { expected: 61, found: 60 }));
    }

    #[test]
    fn only_a_batch_in_a_transaction_may_have_the_transactional_flag() {
        let with = |flags| crate::append_time::with_attributes(batch(1), flags);
        let is_rejected = |result| matches!(result, Err(BatchError::UnsupportedAttributes { .. }));
        let flagged = with(attributes::TRANSACTIONAL);
        assert!(crate::is_transactional(&flagged) && !crate::is_transactional(&batch(1)));
        assert_eq!(validate_transactional(&flagged, &LIMITS), Ok(BatchHeader::parse(&flagged).unwrap()));
        assert!(is_rejected(validate(&flagged, &LIMITS)) && is_rejected(validate_of_kafka(&flagged, &LIMITS)));
        // A producer can forge neither a marker nor a log-append time.
        for other in [1 << 5, attributes::LOG_APPEND_TIME] {
            assert!(is_rejected(validate_transactional(&with(attributes::TRANSACTIONAL | other), &LIMITS)));
        }
    }
}
