use std::iter::FusedIterator;

use bytes::Bytes;

use crate::cursor::Cursor;
use crate::layout::HEADER_SIZE;
use crate::record_decoding::{Body, Deltas};
use crate::validate::check_intact;
use crate::{BatchError, BatchHeader, KnownBatchHeader, Record, RecordError, compression};

/// The limits for decoding a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecodeLimits {
    /// Maximum size of a batch's records after decompression, in bytes. Uncompressed records are not limited, because
    /// they take no extra memory. Default: 64 MiB.
    pub decompressed_bytes_max: usize,
    /// Maximum number of headers in a record. A header can take two bytes in the batch, but about fifty in memory.
    /// Default: 65,536.
    pub header_count_max: usize,
}

impl DecodeLimits {
    /// The limits with which Quorate's own readers decode stored batches: 256 MiB, and the default number of headers.
    #[must_use]
    pub fn of_readers() -> Self {
        Self { decompressed_bytes_max: 256 << 20, ..Self::default() }
    }
}

impl Default for DecodeLimits {
    fn default() -> Self {
        Self { decompressed_bytes_max: 64 << 20, header_count_max: 1 << 16 }
    }
}

/// A record and its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodedRecord {
    /// Offset in the partition.
    pub offset: i64,
    /// The record.
    pub record: Record,
}

/// The records of one batch, in order. See [`decode_batch`].
///
/// The iteration ends after an error.
#[derive(Clone, Debug)]
pub struct RecordsIter {
    header: KnownBatchHeader,
    log_append_time: Option<i64>,
    header_count_max: usize,
    records: Cursor,
    deltas: Deltas,
    /// Position of the next record in the batch; equals the record count at the end.
    index: i32,
}

/// Checks a batch, decompresses it if necessary, and iterates over its records.
///
/// `batch` must be exactly one batch: see [`split_batches`](crate::split_batches). Keys, values and header values are
/// slices of the batch, or of the buffer it was decompressed into, and keep that memory alive. A
/// [`RecordReader`](crate::RecordReader) needs less memory, because it decompresses incrementally.
///
/// # Errors
///
/// If the header, the size, the CRC or the compression is wrong, or a limit is exceeded. A malformed record only yields
/// an error when the iteration reaches it. Batches that older builds have appended may contain one.
pub fn decode_batch(batch: Bytes, limits: &DecodeLimits) -> Result<RecordsIter, BatchError> {
    let header = BatchHeader::parse(&batch)?;
    check_intact(&batch, &header)?;
    let records =
        compression::decompress(header.compression, &batch.slice(HEADER_SIZE..), limits.decompressed_bytes_max)?;
    let header_count_max = limits.header_count_max;
    let log_append_time = crate::log_append_time(&batch);
    Ok(RecordsIter {
        header: header.into(),
        log_append_time,
        header_count_max,
        records: Cursor::new(records),
        deltas: Deltas::new(&header),
        index: 0,
    })
}

impl RecordsIter {
    /// The header of the batch.
    pub fn header(&self) -> &KnownBatchHeader {
        &self.header
    }

    fn decode_next(&mut self) -> Result<DecodedRecord, RecordError> {
        let mut body = Cursor::new(self.records.bytes("record length")?);
        let (delta, offset_delta) = self.deltas.read(&mut body)?;
        let timestamp_ms = self.log_append_time.unwrap_or(self.header.base_timestamp.wrapping_add(delta));
        let record = Body::parse(body, self.header_count_max)?.into_record(timestamp_ms)?;
        if offset_delta == self.header.last_offset_delta && self.records.remaining() > 0 {
            return Err(RecordError::TrailingBytes { count: self.records.remaining() });
        }
        Ok(DecodedRecord { offset: self.header.base_offset + i64::from(offset_delta), record })
    }
}

impl Iterator for RecordsIter {
    type Item = Result<DecodedRecord, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let index = self.index;
        if index == self.header.record_count {
            return None;
        }
        let decoded = self.decode_next().map_err(|source| BatchError::MalformedRecord { index, source });
        // After an error, the start of the next record is unknown.
        self.index = if decoded.is_ok() { index + 1 } else { self.header.record_count };
        Some(decoded)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let remaining = (self.header.record_count - self.index) as usize;
        (remaining.min(1), Some(remaining))
    }
}

impl FusedIterator for RecordsIter {}
