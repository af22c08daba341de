//! Incremental decompression of one batch, record by record.

use bytes::{Buf, Bytes};

use crate::compression::Decompressor;
use crate::cursor::Cursor;
use crate::layout::HEADER_SIZE;
use crate::record_decoding::{Body, Deltas};
use crate::validate::check_intact;
use crate::{BatchError, BatchHeader, DecodeLimits, RecordError};

/// The most bytes before the key of a record: length, attributes, timestamp delta and offset delta.
const HEAD_SIZE_MAX: usize = 5 + 1 + 10 + 5;

/// The fields of a record that are known before its key, value and headers are decompressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHead {
    /// Offset in the partition.
    pub offset: i64,
    /// Timestamp, milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// Size of the key, the value and the headers as encoded, in bytes.
    pub size: usize,
}

/// An iterator over the heads of the records in one batch. Its [memory](Self::memory_size) does not depend on the size
/// or the number of the records. To decode whole records, use a [`RecordReader`](crate::RecordReader).
///
/// The iteration ends after an error, because the start of the next record is unknown.
#[derive(Debug)]
pub struct BatchReader {
    header: BatchHeader,
    log_append_time: Option<i64>,
    /// `None` if no further piece follows.
    decompressor: Option<Decompressor>,
    /// The error that ended decompression. It is reported only once the bytes before it are used up.
    failure: Option<BatchError>,
    memory_size: usize,
    /// The decompressed bytes that are not read yet.
    pending: Cursor,
    /// The number of heads returned.
    count: i32,
    deltas: Deltas,
    /// The timestamp that the producer gave the current record.
    own_timestamp_ms: i64,
    /// The bytes of the current record that are not read yet.
    unread_size: usize,
}

impl BatchReader {
    /// Checks the header, the size and the CRC of `batch`, which must be exactly one batch. Decompresses nothing yet.
    ///
    /// # Errors
    ///
    /// If a check fails, or the beginning of the compressed records is malformed or states a size above the limit.
    pub fn new(batch: &Bytes, limits: &DecodeLimits) -> Result<Self, BatchError> {
        let header = BatchHeader::parse(batch)?;
        check_intact(batch, &header)?;
        Self::of_intact(batch, header, limits)
    }

    /// Like [`new`](Self::new), for a batch whose size and CRC are already checked.
    pub(crate) fn of_intact(batch: &Bytes, header: BatchHeader, limits: &DecodeLimits) -> Result<Self, BatchError> {
        let records = batch.slice(HEADER_SIZE..);
        let decompressor = Decompressor::new(header.compression, records.clone(), limits.decompressed_bytes_max)?;
        let memory_size = decompressor.as_ref().map_or(0, Decompressor::memory_size);
        let pending = Cursor::new(if decompressor.is_some() { Bytes::new() } else { records });
        let log_append_time = crate::log_append_time(batch);
        Ok(Self {
            header,
            log_append_time,
            decompressor,
            failure: None,
            memory_size,
            pending,
            count: 0,
            deltas: Deltas::new(&header),
            own_timestamp_ms: 0,
            unread_size: 0,
        })
    }

    /// Also verifies the checksums of the compression format.
    pub(crate) fn verifying_checksums(mut self) -> Self {
        self.decompressor.iter_mut().for_each(Decompressor::verify_checksums);
        self
    }

    /// Accepts a batch that ends after its last record, as Kafka's log cleaner writes them.
    pub(crate) fn allowing_trailing_gap(mut self) -> Self {
        self.deltas.allow_trailing_gap();
        self
    }

    /// Returns the most memory that decompression takes at once, in bytes. Little of it is allocated before the first
    /// record is read. It is a few MiB at most, unless the producer chose a large window or block size.
    pub fn memory_size(&self) -> usize {
        self.memory_size
    }

    /// Returns the key, the value and the headers of the current record, as encoded. Unless `is_copied`, they may share
    /// memory with other records.
    pub(crate) fn body(&mut self, is_copied: bool) -> Result<Bytes, BatchError> {
        let body = if !is_copied && self.unread_size <= self.pending.remaining() {
            self.pending.bytes_mut().split_to(std::mem::take(&mut self.unread_size))
        } else {
            let mut body = Vec::with_capacity(self.unread_size);
            self.consume(|part| body.extend_from_slice(part))?;
            body.into()
        };
        self.check_end().map(|()| body)
    }

    /// Checks that the key, the value and the headers of the current record can be decoded, and passes them to `look`.
    /// Copies them only if they span several pieces.
    pub(crate) fn inspect_body<T>(
        &mut self,
        header_count_max: usize,
        look: impl FnOnce(&[u8], &Body<&[u8]>) -> T,
    ) -> Result<T, BatchError> {
        let index = self.count - 1;
        let check = |encoded: &[u8]| {
            let checked = Body::parse(Cursor::new(encoded), header_count_max)
                .and_then(|mut body| body.check().map(|()| look(encoded, &body)));
            checked.map_err(|source| BatchError::MalformedRecord { index, source })
        };
        let pending = self.pending.bytes_mut();
        let Some(body) = pending.get(..self.unread_size) else { return check(&self.body(true)?) };
        let seen = check(body)?;
        pending.advance(std::mem::take(&mut self.unread_size));
        self.check_end().map(|()| seen)
    }

    /// The timestamp that the producer gave the current record, even if the batch has a log-append time.
    pub(crate) fn own_timestamp_ms(&self) -> i64 {
        self.own_timestamp_ms
    }

    /// Checks that nothing follows the current record, if it is the last one.
    fn check_end(&mut self) -> Result<(), BatchError> {
        if self.count == self.header.record_count {
            self.fill(1);
            match self.pending.remaining() {
                0 => self.failure.take().map_or(Ok(()), Err)?,
                count => return Err(self.malformed(RecordError::TrailingBytes { count })),
            }
        }
        Ok(())
    }

    /// Passes the rest of the current record to `sink`.
    fn consume(&mut self, mut sink: impl FnMut(&[u8])) -> Result<(), BatchError> {
        while self.unread_size > 0 {
            self.fill(1);
            let pending = self.pending.bytes_mut();
            let size = self.unread_size.min(pending.len());
            if size == 0 {
                return Err(self.malformed(RecordError::Truncated { field: "record" }));
            }
            sink(&pending[..size]);
            pending.advance(size);
            self.unread_size -= size;
        }
        Ok(())
    }

    /// Decompresses until `size` bytes are pending, or the records end.
    fn fill(&mut self, size: usize) {
        if self.pending.remaining() >= size || self.decompressor.is_none() {
            return;
        }
        let mut plain = std::mem::take(self.pending.bytes_mut()).as_ref().to_vec();
        while plain.len() < size
            && let Some(decompressor) = &mut self.decompressor
        {
            let appended = decompressor.append_to(&mut plain);
            if appended != Ok(true) {
                self.decompressor = None;
                self.failure = appended.err();
            }
        }
        self.pending = Cursor::new(plain.into());
    }

    fn next_head(&mut self) -> Result<RecordHead, BatchError> {
        self.consume(|_| {})?;
        self.fill(HEAD_SIZE_MAX);
        self.count += 1;
        let found = self.pending.varint("record length").map_err(|error| self.malformed(error))?;
        let remaining = self.pending.remaining();
        let invalid = RecordError::InvalidLength { field: "record length", found, remaining };
        let length = match (usize::try_from(found), &self.decompressor) {
            (Ok(length), _) if length <= remaining => length,
            (Ok(length), Some(decompressor)) => decompressor.allows(length - remaining).map(|()| length)?,
            _ => return Err(self.malformed(invalid)),
        };
        let (delta, offset_delta) = self.deltas.read(&mut self.pending).map_err(|error| self.malformed(error))?;
        let size = length.checked_sub(remaining - self.pending.remaining()).ok_or_else(|| self.malformed(invalid))?;
        self.unread_size = size;
        self.own_timestamp_ms = self.header.base_timestamp.wrapping_add(delta);
        let timestamp_ms = self.log_append_time.unwrap_or(self.own_timestamp_ms);
        Ok(RecordHead { offset: self.header.base_offset + i64::from(offset_delta), timestamp_ms, size })
    }

    /// Returns the error for the current record. If decompression has failed, that is the cause.
    fn malformed(&mut self, source: RecordError) -> BatchError {
        self.failure.take().unwrap_or(BatchError::MalformedRecord { index: self.count - 1, source })
    }
}

impl Iterator for BatchReader {
    type Item = Result<RecordHead, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.count == self.header.record_count {
            return None;
        }
        let head = self.next_head();
        if head.is_err() {
            self.count = self.header.record_count;
        }
        Some(head)
    }
}
