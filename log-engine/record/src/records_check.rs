//! Validation of the records of a batch. It uses the readers' own parser, so readers can decode what it accepts.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::{BatchError, BatchHeader, BatchReader, DecodeLimits, RecordError};

/// The timestamp with which Kafka clients mark a record that has none.
const NO_TIMESTAMP: i64 = -1;

/// A pending check of all records of one batch. It decompresses incrementally and keeps no record.
#[derive(Debug)]
pub struct RecordsCheck {
    reader: BatchReader,
    header_count_max: usize,
    record_size_max: usize,
    requires_keys: bool,
}

impl RecordsCheck {
    /// Prepares the check of a batch for which [`validate`](crate::validate) has returned `header`. `record_size_max`
    /// limits the key, the value and the headers of one record, as encoded.
    ///
    /// # Errors
    ///
    /// If the beginning of the compressed records is malformed or states a size above the limit.
    pub fn new(
        batch: &Bytes,
        header: BatchHeader,
        limits: &DecodeLimits,
        record_size_max: usize,
    ) -> Result<Self, BatchError> {
        let reader = BatchReader::of_intact(batch, header, limits)?.verifying_checksums();
        Ok(Self { reader, header_count_max: limits.header_count_max, record_size_max, requires_keys: false })
    }

    /// Makes a record without a key an error: [`RecordError::NoKey`].
    #[must_use]
    pub fn requiring_keys(self, requires_keys: bool) -> Self {
        Self { requires_keys, ..self }
    }

    /// Returns the most memory that [`run`](Self::run) takes at once, in bytes.
    pub fn memory_size(&self) -> usize {
        self.reader.memory_size() + self.record_size_max
    }

    /// Returns the earliest and the latest timestamp of the records, or `None` if no record has one.
    ///
    /// # Errors
    ///
    /// The first error that a reader would get.
    pub fn run(mut self) -> Result<Option<RangeInclusive<i64>>, BatchError> {
        let mut earliest = i64::MAX;
        let mut latest = i64::MIN;
        for index in 0.. {
            let Some(head) = self.reader.next().transpose()? else { break };
            if head.size > self.record_size_max {
                let source = RecordError::TooLargeToRead { size: head.size, size_max: self.record_size_max };
                return Err(BatchError::MalformedRecord { index, source });
            }
            let has_key = self.reader.inspect_body(self.header_count_max, |_, body| body.key().is_some())?;
            if self.requires_keys && !has_key {
                return Err(BatchError::MalformedRecord { index, source: RecordError::NoKey });
            }
            if head.timestamp_ms != NO_TIMESTAMP {
                earliest = earliest.min(head.timestamp_ms);
                latest = latest.max(head.timestamp_ms);
            }
        }
        Ok((earliest <= latest).then_some(earliest..=latest))
    }
}
