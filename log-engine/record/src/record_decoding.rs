//! Decoding of the fields of one record, after its length.

use bytes::Bytes;

use crate::cursor::Cursor;
use crate::{Header, Record, RecordError};

/// A header has a key length and a value length, one byte each.
const HEADER_SIZE_MIN: usize = 2;
/// The maximum number of headers for which memory is allocated before they are read: a record may state a wrong count.
const HEADERS_TRUSTED: usize = 16;

/// Reads the fields before the key of the record with this position in its batch.
pub(crate) fn read_timestamp_delta(record: &mut Cursor, index: i32) -> Result<i64, RecordError> {
    // Record attributes: reserved by Kafka, without a meaning.
    record.byte("record attributes")?;
    let timestamp_delta = record.varlong("timestamp delta")?;
    match record.varint("offset delta")? {
        found if found == index => Ok(timestamp_delta),
        found => Err(RecordError::InvalidOffsetDelta { expected: index, found }),
    }
}

/// The key and the value of a record, and its headers, which are not decoded yet.
pub(crate) struct Body {
    key: Option<Bytes>,
    value: Option<Bytes>,
    header_count: usize,
    headers: Cursor,
}

impl Body {
    /// Parses the fields from the key on. Allocates nothing.
    pub(crate) fn parse(mut body: Cursor, header_count_max: usize) -> Result<Self, RecordError> {
        let (key, value) = (body.nullable_bytes("key length")?, body.nullable_bytes("value length")?);
        let header_count = body.count("header count", HEADER_SIZE_MIN)?;
        if header_count > header_count_max {
            return Err(RecordError::TooManyHeaders { header_count_max, found: header_count });
        }
        Ok(Self { key, value, header_count, headers: body })
    }

    /// Returns the most memory that the decoded headers take, in bytes: their vector, and the copies of their keys.
    pub(crate) fn headers_memory_size(&self) -> usize {
        match self.header_count {
            0 => 0,
            count => count.next_power_of_two() * size_of::<Header>() + self.headers.remaining(),
        }
    }

    pub(crate) fn into_record(self, timestamp_ms: i64) -> Result<Record, RecordError> {
        let Self { key, value, header_count, headers: mut remaining } = self;
        let mut headers = Vec::with_capacity(header_count.min(HEADERS_TRUSTED));
        for _ in 0..header_count {
            let key = remaining.bytes("header key length")?;
            let key = str::from_utf8(&key)
                .map_err(|error| RecordError::HeaderKeyNotUtf8 { valid_up_to: error.valid_up_to() })?
                .to_owned();
            headers.push(Header { key, value: remaining.nullable_bytes("header value length")? });
        }
        match remaining.remaining() {
            0 => Ok(Record { key, value, headers, timestamp_ms }),
            count => Err(RecordError::TrailingBytes { count }),
        }
    }
}
