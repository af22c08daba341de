use thiserror::Error;

use crate::{Compression, RecordError};

/// The reason Quorate rejects a batch.
///
/// Each error depends only on the bytes: every node rejects the same bytes every time, so retrying does not help.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BatchError {
    /// The bytes end before the header or the batch does.
    #[error("the batch is truncated: expected {expected} bytes, found {found}")]
    Truncated {
        /// Size of the header, or of the batch by its length field.
        expected: usize,
        /// Bytes found.
        found: usize,
    },
    /// More bytes follow the end of the batch.
    #[error("trailing bytes after the batch: expected {expected} bytes, found {found}")]
    TrailingBytes {
        /// Size of the batch by its length field.
        expected: usize,
        /// Bytes found.
        found: usize,
    },
    /// The batch has a different format version.
    #[error("unsupported batch version (magic): expected {expected}, found {found}")]
    UnsupportedMagic {
        /// [`layout::MAGIC_V2`](crate::layout::MAGIC_V2).
        expected: i8,
        /// Version in the header.
        found: i8,
    },
    /// The length field is smaller than a header.
    #[error("invalid batch length: expected at least {expected_min}, found {found}")]
    InvalidBatchLength {
        /// [`layout::BATCH_LENGTH_MIN`](crate::layout::BATCH_LENGTH_MIN).
        expected_min: i32,
        /// Length in the header.
        found: i32,
    },
    /// The batch fails its checksum: it was corrupted in transit.
    #[error("the batch is damaged: expected CRC-32C {expected:#010x}, found {found:#010x}")]
    CrcMismatch {
        /// Checksum in the header.
        expected: u32,
        /// Checksum of the bytes.
        found: u32,
    },
    /// The codec is allowed only in batches from Kafka clients: see [`validate`](crate::validate).
    #[error("compression {codec} is not supported: expected none, lz4 or zstd")]
    UnsupportedCompression {
        /// Name of the codec.
        codec: &'static str,
    },
    /// The codec is not one that Kafka defines.
    #[error("unknown compression code {code}: expected none (0), gzip (1), snappy (2), lz4 (3) or zstd (4)")]
    UnknownCompression {
        /// Code in the attributes.
        code: i16,
    },
    /// The attributes request a feature that Quorate does not support.
    #[error("{feature} are not supported (attributes {attributes:#06x})")]
    UnsupportedAttributes {
        /// Name of the feature.
        feature: &'static str,
        /// Attributes in the header.
        attributes: i16,
    },
    /// The record count is 0 or negative.
    #[error("invalid record count: expected at least 1, found {found}")]
    InvalidRecordCount {
        /// Count in the header.
        found: i32,
    },
    /// The last offset delta does not match the record count.
    #[error("invalid last offset delta: expected {expected}, found {found}")]
    InvalidLastOffsetDelta {
        /// Record count minus 1.
        expected: i32,
        /// Delta in the header.
        found: i32,
    },
    /// The offset after the batch would exceed `i64::MAX`.
    #[error("the offsets overflow: base offset {base_offset}, {record_count} records")]
    OffsetOverflow {
        /// Base offset in the header.
        base_offset: i64,
        /// Count in the header.
        record_count: i32,
    },
    /// Producer id, epoch and base sequence must all be -1, or none negative. In batches of Kafka clients, epoch and
    /// base sequence may be anything if the id is -1.
    #[error(
        "invalid producer fields: id {producer_id}, epoch {producer_epoch}, base sequence {base_sequence}; \
         expected all -1 or none negative"
    )]
    InvalidProducer {
        /// Producer id in the header.
        producer_id: i64,
        /// Producer epoch in the header.
        producer_epoch: i16,
        /// Base sequence in the header.
        base_sequence: i32,
    },
    /// The batch is larger than the limit.
    #[error("the batch is too large: {size} bytes, the limit is {size_max}")]
    TooLarge {
        /// Size of the batch, in bytes.
        size: usize,
        /// The limit, in bytes.
        size_max: usize,
    },
    /// The batch has more records than the limit.
    #[error("the batch has too many records: {record_count}, the limit is {record_count_max}")]
    TooManyRecords {
        /// Count in the header.
        record_count: i32,
        /// The limit.
        record_count_max: i32,
    },
    /// The records are larger than the limit once decompressed.
    #[error("the {codec} records decompress to more than the limit of {size_max} bytes")]
    DecompressedTooLarge {
        /// Codec of the batch.
        codec: Compression,
        /// The limit, in bytes.
        size_max: usize,
    },
    /// The compressed records are not in the format of their codec.
    #[error("the records are not valid {codec}: {reason}")]
    MalformedCompression {
        /// Codec of the batch.
        codec: Compression,
        /// The codec's error.
        reason: String,
    },
    /// Like [`DecompressedTooLarge`](Self::DecompressedTooLarge), for a codec that only Kafka clients write.
    #[error("the {codec} records decompress to more than the limit of {size_max} bytes")]
    ForeignTooLarge {
        /// Name of the codec.
        codec: &'static str,
        /// The limit, in bytes.
        size_max: usize,
    },
    /// Like [`MalformedCompression`](Self::MalformedCompression), for a codec that only Kafka clients write.
    #[error("the records are not valid {codec}: {reason}")]
    MalformedForeign {
        /// Name of the codec.
        codec: &'static str,
        /// The codec's error.
        reason: String,
    },
    /// A record is malformed.
    #[error("record {index} of the batch is malformed")]
    MalformedRecord {
        /// Position of the record in the batch, from 0.
        index: i32,
        /// The error in the record.
        source: RecordError,
    },
}
