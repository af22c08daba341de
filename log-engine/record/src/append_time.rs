//! Log-append timestamps: Kafka's timestamp type `LogAppendTime`.
//!
//! The leader sets an attribute and writes its time into the header's greatest timestamp. That time is then the
//! timestamp of every record. The records are not changed, so they still contain the producer's timestamps.

use bytes::Bytes;

use crate::attributes::{self, LOG_APPEND_TIME};
use crate::checksum::crc32c;
use crate::layout::{ATTRIBUTES, CRC, LAST_OFFSET_DELTA, MAX_TIMESTAMP, PRODUCER_ID};

/// Returns the timestamp of all records of a batch, if the leader has set one. Reads only the header.
pub fn log_append_time(batch: &[u8]) -> Option<i64> {
    let time_ms = batch.get(MAX_TIMESTAMP..)?.first_chunk()?;
    (attributes::of(batch) & LOG_APPEND_TIME != 0).then(|| i64::from_be_bytes(*time_ms))
}

/// Returns a copy of a batch in which all records have this timestamp.
///
/// # Panics
///
/// If `batch` is shorter than a header. Pass only batches that [`validate`](crate::validate) has accepted.
pub fn with_log_append_time(batch: &[u8], time_ms: i64) -> Bytes {
    let mut copy = batch.to_vec();
    copy[MAX_TIMESTAMP..PRODUCER_ID].copy_from_slice(&time_ms.to_be_bytes());
    with_attributes(copy, attributes::of(batch) | LOG_APPEND_TIME)
}

/// Returns a batch in which the records have their producer's timestamps, for readers that reject the attribute. Copies
/// the batch only if it has a log-append time. The batch must be intact, because its CRC is computed again.
pub fn without_log_append_time(batch: &Bytes) -> Bytes {
    match log_append_time(batch) {
        Some(_) => with_attributes(batch.to_vec(), attributes::of(batch) & !LOG_APPEND_TIME),
        None => batch.clone(),
    }
}

/// Sets the attributes of a batch, and computes its CRC.
pub(crate) fn with_attributes(mut batch: Vec<u8>, attributes: i16) -> Bytes {
    batch[ATTRIBUTES..LAST_OFFSET_DELTA].copy_from_slice(&attributes.to_be_bytes());
    let crc = crc32c(&batch[ATTRIBUTES..]);
    batch[CRC..ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
    batch.into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::{
        BatchBuilder, BatchError, BatchLimits, Compression, DecodeLimits, ProducerStamp, Record, decode_batch,
        validate, validate_of_kafka,
    };

    fn batch(compression: Compression) -> Bytes {
        let mut builder = BatchBuilder::new(compression);
        for timestamp_ms in [50, 9_000, -1] {
            builder.push(&Record::new("v".repeat(200), timestamp_ms));
        }
        builder.build(ProducerStamp::NONE).unwrap()
    }

    fn timestamps(batch: Bytes) -> Vec<i64> {
        let records = decode_batch(batch, &DecodeLimits::default()).unwrap();
        records.map(|decoded| decoded.unwrap().record.timestamp_ms).collect()
    }

    #[test]
    fn all_records_get_the_time_and_keep_their_own_for_older_readers() {
        for compression in [Compression::None, Compression::Lz4, Compression::Zstd] {
            let sent = batch(compression);
            let stored = with_log_append_time(&sent, 777);
            assert_eq!((log_append_time(&sent), log_append_time(&stored)), (None, Some(777)));
            assert_eq!(timestamps(stored.clone()), [777; 3]);
            assert_eq!(timestamps(without_log_append_time(&stored)), [50, 9_000, -1]);
            assert_eq!(without_log_append_time(&sent).as_ptr(), sent.as_ptr());
        }
    }

    #[test]
    fn a_producer_cannot_set_the_attribute() {
        let batch = with_log_append_time(&batch(Compression::None), 777);
        let limits = BatchLimits { batch_bytes_max: batch.len(), record_count_max: 3 };
        for result in [validate(&batch, &limits), validate_of_kafka(&batch, &limits)] {
            assert!(matches!(result, Err(BatchError::UnsupportedAttributes { .. })), "{result:?}");
        }
    }
}
