//! Decoding of the fields of one record, after its length.

use bytes::Bytes;

use crate::cursor::{Cursor, Input};
use crate::{BatchHeader, Header, Record, RecordError};

/// A header has a key length and a value length, one byte each.
const HEADER_SIZE_MIN: usize = 2;
/// The maximum number of headers for which memory is allocated before they are read: a record may state a wrong count.
const HEADERS_TRUSTED: usize = 16;

/// The position of a decoder among the records of a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deltas {
    /// The lowest and the highest offset delta that the next record may have. They are equal in a batch without gaps.
    lowest: i32,
    highest: i32,
    last: i32,
    /// True if the last record must have the last offset of the batch.
    ends_at_last: bool,
}

impl Deltas {
    pub(crate) fn new(header: &BatchHeader) -> Self {
        let last = header.last_offset_delta;
        Self { lowest: 0, highest: last - (header.record_count - 1), last, ends_at_last: true }
    }

    /// Accepts a batch that ends after its last record.
    pub(crate) fn allow_trailing_gap(&mut self) {
        self.ends_at_last = false;
    }

    /// Reads the fields before the key of the next record. Returns its timestamp delta and its offset delta.
    pub(crate) fn read(&mut self, record: &mut Cursor) -> Result<(i64, i32), RecordError> {
        // Record attributes: reserved by Kafka, without a meaning.
        record.byte("record attributes")?;
        let timestamp_delta = record.varlong("timestamp delta")?;
        let found = record.varint("offset delta")?;
        let expected = if self.ends_at_last && self.highest == self.last { self.last } else { self.lowest };
        if !(expected..=self.highest).contains(&found) {
            return Err(RecordError::InvalidOffsetDelta { expected, found });
        }
        self.lowest = found.saturating_add(1);
        self.highest = self.highest.saturating_add(1);
        Ok((timestamp_delta, found))
    }
}

/// The key and the value of a record, and its headers, which are not decoded yet.
pub(crate) struct Body<B> {
    key: Option<B>,
    value: Option<B>,
    header_count: usize,
    headers: Cursor<B>,
}

impl<B: Input> Body<B> {
    /// Parses the fields from the key on. Allocates nothing.
    pub(crate) fn parse(mut body: Cursor<B>, header_count_max: usize) -> Result<Self, RecordError> {
        let key = body.nullable_bytes("key length")?;
        let value = body.nullable_bytes("value length")?;
        let header_count = body.count("header count", HEADER_SIZE_MIN)?;
        if header_count > header_count_max {
            return Err(RecordError::TooManyHeaders { header_count_max, found: header_count });
        }
        Ok(Self { key, value, header_count, headers: body })
    }

    pub(crate) fn key(&self) -> Option<&[u8]> {
        self.key.as_ref().map(AsRef::as_ref)
    }

    pub(crate) fn has_value(&self) -> bool {
        self.value.is_some()
    }

    /// Returns the most memory that the decoded headers take, in bytes: their vector, and the copies of their keys.
    pub(crate) fn headers_memory_size(&self) -> usize {
        match self.header_count {
            0 => 0,
            count => count.next_power_of_two() * size_of::<Header>() + self.headers.remaining(),
        }
    }

    /// Checks that the headers can be decoded. Allocates nothing.
    pub(crate) fn check(&mut self) -> Result<(), RecordError> {
        self.read_headers(|_, _| {})
    }

    /// Passes the key and the value of each header to `sink`.
    fn read_headers(&mut self, mut sink: impl FnMut(&str, Option<B>)) -> Result<(), RecordError> {
        for _ in 0..self.header_count {
            let key = self.headers.bytes("header key length")?;
            let key = str::from_utf8(key.as_ref())
                .map_err(|error| RecordError::HeaderKeyNotUtf8 { valid_up_to: error.valid_up_to() })?;
            sink(key, self.headers.nullable_bytes("header value length")?);
        }
        match self.headers.remaining() {
            0 => Ok(()),
            count => Err(RecordError::TrailingBytes { count }),
        }
    }
}

impl Body<Bytes> {
    pub(crate) fn into_record(mut self, timestamp_ms: i64) -> Result<Record, RecordError> {
        let mut headers = Vec::with_capacity(self.header_count.min(HEADERS_TRUSTED));
        self.read_headers(|key, value| headers.push(Header { key: key.to_owned(), value }))?;
        Ok(Record { key: self.key, value: self.value, headers, timestamp_ms })
    }
}
