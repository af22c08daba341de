use thiserror::Error;

/// An error decoding one record of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RecordError {
    /// The bytes end within a field.
    #[error("unexpected end of data in the {field}")]
    Truncated {
        /// The field that is truncated.
        field: &'static str,
    },
    /// A variable-length integer does not fit its type.
    #[error("the {field} does not fit in {bits} bits")]
    VarintTooLong {
        /// The field that holds it.
        field: &'static str,
        /// Bits of its type: 32 or 64.
        bits: u32,
    },
    /// A length or count is negative, or more than the bytes left can hold.
    #[error("the {field} is {found}, with {remaining} bytes left")]
    InvalidLength {
        /// The field.
        field: &'static str,
        /// Its value.
        found: i32,
        /// Bytes remaining after the field.
        remaining: usize,
    },
    /// The offset deltas of a batch must count from 0 without gaps, or ascend if the batch is compacted.
    #[error("the offset delta is {found}, expected {expected}")]
    InvalidOffsetDelta {
        /// The lowest valid delta.
        expected: i32,
        /// Delta in the record.
        found: i32,
    },
    /// The record has no key, and the topic is compacted.
    #[error("the record has no key")]
    NoKey,
    /// The record has more headers than the limit.
    #[error("the record has {found} headers, the limit is {header_count_max}")]
    TooManyHeaders {
        /// The limit.
        header_count_max: usize,
        /// Count in the record.
        found: usize,
    },
    /// The record is larger than the limit of a [`RecordReader`](crate::RecordReader).
    #[error("the record has {size} bytes, the limit of this reader is {size_max}")]
    TooLargeToRead {
        /// Size of the key, the value and the headers as encoded, in bytes.
        size: usize,
        /// The limit, in bytes.
        size_max: usize,
    },
    /// A header key is not valid UTF-8.
    #[error("a header key is not valid UTF-8 at byte {valid_up_to}")]
    HeaderKeyNotUtf8 {
        /// Bytes of the key that are valid.
        valid_up_to: usize,
    },
    /// Bytes are left after the record's last field, or after the batch's last record.
    #[error("{count} bytes follow the last field")]
    TrailingBytes {
        /// The number of extra bytes.
        count: usize,
    },
}
