//! Decoding of fetched batches within a memory limit, with the offsets of records that cannot be decoded.

use std::fmt;
use std::mem::discriminant;
use std::ops::Range;

use bytes::Bytes;

use crate::cursor::Cursor;
use crate::record_decoding::Body;
use crate::{
    BatchError, BatchHeader, BatchReader, Batches, DecodeLimits, Record, RecordError, RecordHead, split_batches,
};

/// Consecutive records that cannot be decoded. It displays as the cause.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Undecodable {
    /// The offsets of the records. Reading can continue at the end of the range.
    pub offsets: Range<u64>,
    /// The error of the first record.
    pub cause: BatchError,
}

impl Undecodable {
    /// Returns true if the records exceed a limit, and false if they are malformed.
    pub fn exceeds_limit(&self) -> bool {
        use RecordError::{TooLargeToRead, TooManyHeaders};
        matches!(
            self.cause,
            BatchError::DecompressedTooLarge { .. }
                | BatchError::ForeignTooLarge { .. }
                | BatchError::MalformedRecord { source: TooManyHeaders { .. } | TooLargeToRead { .. }, .. }
        )
    }
}

impl fmt::Display for Undecodable {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cause {
            BatchError::MalformedRecord { source, .. } if self.exceeds_limit() => source.fmt(formatter),
            BatchError::MalformedRecord { source, .. } => write!(formatter, "the record is malformed ({source})"),
            cause => cause.fmt(formatter),
        }
    }
}

/// The result of [`RecordReader::read`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadStep {
    /// The next record.
    Record {
        /// Its offset in the partition.
        offset: u64,
        /// The record.
        record: Record,
        /// The most memory that it takes, in bytes.
        memory_size: usize,
    },
    /// The next records cannot be decoded. The reader has ended.
    Undecodable(Undecodable),
    /// Memory for the next record was denied. The reader has ended.
    Denied,
    /// No records are left.
    End,
}

/// A reader of the records in concatenated batches, as a fetch returns them. It decompresses incrementally, and asks
/// for memory before it allocates. Records before the first wanted offset are not decoded.
#[derive(Debug)]
pub struct RecordReader {
    batches: Batches,
    limits: DecodeLimits,
    record_size_max: usize,
    copied_size_min: usize,
    /// The current batch.
    batch: Option<BatchReader>,
    batch_offsets: Range<u64>,
    next_offset: u64,
}

/// The reason why a record is not returned.
enum Failure {
    Denied,
    /// This record cannot be decoded, but the start of the next one is known.
    Record(RecordError),
    /// The rest of the batch cannot be decoded.
    Batch(BatchError),
}

impl RecordReader {
    /// Creates a reader of the records from offset `from` on.
    pub fn new(batches: Bytes, from: u64, limits: DecodeLimits) -> Self {
        let batches = split_batches(batches);
        let record_size_max = usize::MAX;
        let copied_size_min = usize::MAX;
        Self { batches, limits, record_size_max, copied_size_min, batch: None, batch_offsets: 0..0, next_offset: from }
    }

    /// Treats a record as undecodable if its key, value and headers take more than `size` bytes as encoded.
    #[must_use]
    pub fn record_size_max(self, size: usize) -> Self {
        Self { record_size_max: size, ..self }
    }

    /// Gives each record of at least `size` bytes its own buffer. Other records may keep their neighbors in memory.
    #[must_use]
    pub fn copied_size_min(self, size: usize) -> Self {
        Self { copied_size_min: size, ..self }
    }

    /// Returns the next record. Before it allocates, it calls `reserve` with the total number of bytes that
    /// decompression and this record need, and stops if the result is false.
    pub fn read(&mut self, mut reserve: impl FnMut(usize) -> bool) -> ReadStep {
        let read = match self.next_head(&mut reserve) {
            Ok(Some(head)) => self.decode(head, &mut reserve),
            Ok(None) => return ReadStep::End,
            Err(failure) => Err(failure),
        };
        let from = self.next_offset;
        let step = match read {
            Ok((record, memory_size)) => {
                self.next_offset += 1;
                return ReadStep::Record { offset: from, record, memory_size };
            }
            Err(Failure::Denied) => ReadStep::Denied,
            Err(Failure::Batch(cause)) => {
                ReadStep::Undecodable(Undecodable { offsets: from..self.batch_offsets.end.max(from), cause })
            }
            Err(Failure::Record(source)) => {
                let end = self.end_of_run(&source, &mut reserve);
                let cause = BatchError::MalformedRecord { index: (from - self.batch_offsets.start) as i32, source };
                ReadStep::Undecodable(Undecodable { offsets: from..end, cause })
            }
        };
        self.batch = None;
        self.batches = split_batches(Bytes::new());
        step
    }

    /// Returns the head of the record at the next offset.
    fn next_head(&mut self, reserve: &mut impl FnMut(usize) -> bool) -> Result<Option<RecordHead>, Failure> {
        loop {
            while let Some(head) = self.batch.as_mut().and_then(Iterator::next) {
                let head = head.map_err(Failure::Batch)?;
                if let Some(offset) = u64::try_from(head.offset).ok().filter(|offset| *offset >= self.next_offset) {
                    self.next_offset = offset;
                    return Ok(Some(head));
                }
            }
            self.batch = None;
            let Some(batch) = self.batches.next().transpose().map_err(Failure::Batch)? else { return Ok(None) };
            let header = BatchHeader::parse(&batch).map_err(Failure::Batch)?;
            let [start, end] = [header.base_offset, header.next_offset()].map(|offset| offset.max(0).unsigned_abs());
            if end > self.next_offset {
                self.batch_offsets = start..end;
                self.next_offset = self.next_offset.max(start);
                let reader = BatchReader::new(&batch, &self.limits).map_err(Failure::Batch)?;
                self.batch = Some(reserve(reader.memory_size()).then_some(reader).ok_or(Failure::Denied)?);
            }
        }
    }

    /// Returns the current record and its memory size.
    fn decode(
        &mut self,
        head: RecordHead,
        reserve: &mut impl FnMut(usize) -> bool,
    ) -> Result<(Record, usize), Failure> {
        let RecordHead { timestamp_ms, size, .. } = head;
        if size > self.record_size_max {
            return Err(Failure::Record(RecordError::TooLargeToRead { size, size_max: self.record_size_max }));
        }
        let batch = self.batch.as_mut().filter(|batch| reserve(batch.memory_size() + size)).ok_or(Failure::Denied)?;
        let body = batch.body(size >= self.copied_size_min).map_err(Failure::Batch)?;
        let body = Body::parse(Cursor::new(body), self.limits.header_count_max).map_err(Failure::Record)?;
        let memory_size = size + body.headers_memory_size();
        if !reserve(batch.memory_size() + memory_size) {
            return Err(Failure::Denied);
        }
        Ok((body.into_record(timestamp_ms).map_err(Failure::Record)?, memory_size))
    }

    /// Returns the offset after the records that follow in this batch and fail in the same way. A faulty producer
    /// usually repeats its mistake in every record.
    fn end_of_run(&mut self, first: &RecordError, reserve: &mut impl FnMut(usize) -> bool) -> u64 {
        let mut end = self.next_offset + 1;
        while let Some(Ok(head)) = self.batch.as_mut().and_then(Iterator::next)
            && let Err(Failure::Record(error)) = self.decode(head, reserve)
            && discriminant(&error) == discriminant(first)
        {
            end = head.offset.cast_unsigned() + 1;
        }
        end
    }
}
