//! The two things that compaction does with a batch: it reads the keys, and it removes records.

use bytes::{BufMut, Bytes};

use crate::append_time::with_attributes;
use crate::attributes::{self, LOG_APPEND_TIME};
use crate::layout::{HEADER_SIZE, LENGTH_OVERHEAD};
use crate::{BatchError, BatchHeader, BatchReader, Codec, DecodeLimits, compression, log_append_time, varint};

/// The size of the uncompressed records at which a new batch begins. A producer may have compressed them better than
/// [`retain_records`] does, and no batch may outgrow the limit of its readers.
const PLAIN_BYTES_MAX: usize = 4 << 20;

/// Calls `visit` with the offset and the key of each record, and with true for a tombstone: a record without a value.
///
/// # Errors
///
/// The first error that a reader would get. The record that causes it may have been visited.
pub fn for_each_key(batch: &Bytes, mut visit: impl FnMut(i64, Option<&[u8]>, bool)) -> Result<(), BatchError> {
    let limits = DecodeLimits::of_readers();
    let mut reader = BatchReader::new(batch, &limits)?;
    while let Some(head) = reader.next().transpose()? {
        reader.inspect_body(limits.header_count_max, |_, body| visit(head.offset, body.key(), !body.has_value()))?;
    }
    Ok(())
}

/// Returns the records for which `keep` returns true, given their position in the batch and their offset. Usually the
/// result is one batch; it is empty if no record is kept.
///
/// The records keep their offsets, timestamps, keys, values and headers. The batches keep the leader epoch and the
/// timestamp type, and the codec unless it saves no space. Each begins and ends with a record, and names no producer.
///
/// # Errors
///
/// The first error that a reader would get.
pub fn retain_records(batch: &Bytes, mut keep: impl FnMut(u32, i64) -> bool) -> Result<Vec<Bytes>, BatchError> {
    let limits = DecodeLimits::of_readers();
    let original = BatchHeader::parse(batch)?;
    let append_time = log_append_time(batch);
    let mut reader = BatchReader::new(batch, &limits)?;
    let mut batches = Vec::new();
    let mut open = None::<Rewrite>;
    for position in 0.. {
        let Some(head) = reader.next().transpose()? else { break };
        if !keep(position, head.offset) {
            continue;
        }
        let full = open.take_if(|open| open.plain.len() + head.size > PLAIN_BYTES_MAX);
        batches.extend(full.map(|full| full.finish(append_time)));
        let timestamp_ms = reader.own_timestamp_ms();
        let rewrite = open.get_or_insert_with(|| {
            Rewrite::new(original.compression, original.leader_epoch, head.offset, timestamp_ms)
        });
        reader.inspect_body(limits.header_count_max, |body, _| rewrite.push(head.offset, timestamp_ms, body))?;
    }
    batches.extend(open.map(|open| open.finish(append_time)));
    Ok(batches)
}

/// A batch that is being assembled from encoded records.
pub(crate) struct Rewrite {
    header: BatchHeader,
    /// Space for the header, followed by the uncompressed records.
    plain: Vec<u8>,
}

impl Rewrite {
    /// Begins a batch, given the offset and the timestamp of its first record.
    pub(crate) fn new(compression: Codec, leader_epoch: i32, base_offset: i64, timestamp_ms: i64) -> Self {
        let header = BatchHeader {
            base_offset,
            batch_length: 0,
            leader_epoch,
            crc: 0,
            compression,
            last_offset_delta: 0,
            base_timestamp: timestamp_ms,
            max_timestamp: timestamp_ms,
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: -1,
            record_count: 0,
        };
        Self { header, plain: vec![0; HEADER_SIZE] }
    }

    /// Adds a record. `body` is its key, value and headers as encoded.
    pub(crate) fn push(&mut self, offset: i64, timestamp_ms: i64, body: &[u8]) {
        let header = &mut self.header;
        let timestamp_delta = timestamp_ms.wrapping_sub(header.base_timestamp);
        let offset_delta = offset - header.base_offset;
        let size = size_of::<i8>() + varint::size(timestamp_delta) + varint::size(offset_delta) + body.len();
        varint::put(&mut self.plain, size as i64);
        self.plain.put_i8(0);
        varint::put(&mut self.plain, timestamp_delta);
        varint::put(&mut self.plain, offset_delta);
        self.plain.put_slice(body);
        header.last_offset_delta = offset_delta as i32;
        header.record_count += 1;
        header.max_timestamp = header.max_timestamp.max(timestamp_ms);
    }

    /// Returns the header so far.
    pub(crate) fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the size of the batch before compression.
    pub(crate) fn plain_size(&self) -> usize {
        self.plain.len()
    }

    /// Sets the field that a batch without a producer does not use.
    pub(crate) fn with_base_sequence(mut self, base_sequence: i32) -> Self {
        self.header.base_sequence = base_sequence;
        self
    }

    /// Returns the batch, with this log-append time if one is given.
    pub(crate) fn finish(self, append_time: Option<i64>) -> Bytes {
        let flags = append_time.map_or(0, |_| LOG_APPEND_TIME);
        self.encode(flags, |header| header.max_timestamp = append_time.unwrap_or(header.max_timestamp))
    }

    /// Returns the batch, with these attributes in addition to its codec, after `adjust` has changed its header.
    pub(crate) fn encode(self, flags: i16, adjust: impl FnOnce(&mut BatchHeader)) -> Bytes {
        let Self { mut header, plain } = self;
        let mut batch = match compression::recompress(header.compression, &plain[HEADER_SIZE..], HEADER_SIZE) {
            Some(compressed) if compressed.len() < plain.len() => compressed,
            _ => {
                header.compression = Codec::None;
                plain
            }
        };
        header.batch_length = (batch.len() - LENGTH_OVERHEAD) as i32;
        adjust(&mut header);
        batch[..HEADER_SIZE].copy_from_slice(&header.encode());
        with_attributes(batch, attributes::encode(header.compression) | flags)
    }
}
