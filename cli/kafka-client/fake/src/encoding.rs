//! Writes batches as Kafka's producers, coordinators and cleaner do, independently of Quorate's own encoder.

use std::io::Write;

use bytes::{BufMut, Bytes};
use lz4_flex::frame::{BlockSize, FrameEncoder, FrameInfo};
use quorate_record::{Codec, Record, crc32c};

const LOG_APPEND_TIME: i16 = 0x08;
const TRANSACTIONAL: i16 = 0x10;
const CONTROL: i16 = 0x20;
const DELETE_HORIZON: i16 = 0x40;
/// The magic number and the versions with which `snappy-java` begins.
const SNAPPY_HEADER: &[u8] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
const SNAPPY_BLOCK_SIZE: usize = 32 << 10;

/// The form of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    /// The compression codec.
    pub codec: Codec,
    /// The broker's time, which overrides the records' timestamps. `None` means CreateTime.
    pub log_append_time: Option<i64>,
    /// The id of an idempotent or transactional producer.
    pub producer_id: Option<i64>,
}

impl Default for Format {
    fn default() -> Self {
        Self { codec: Codec::None, log_append_time: None, producer_id: None }
    }
}

/// A batch of format 2.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contents {
    pub(crate) format: Format,
    pub(crate) base_sequence: i32,
    pub(crate) is_transactional: bool,
    pub(crate) is_control: bool,
    pub(crate) delete_horizon_ms: Option<i64>,
    /// The time that remains in the header when the batch has no records left.
    pub(crate) last_timestamp_ms: i64,
    pub(crate) records: Vec<(u64, Record)>,
}

impl Contents {
    pub(crate) fn encode(&self, base: u64, last: u64, epoch: i32) -> Bytes {
        let timestamps = || self.records.iter().map(|(_, record)| record.timestamp_ms);
        let horizon = self.delete_horizon_ms.filter(|_| !self.records.is_empty());
        let base_timestamp = horizon.or(timestamps().next()).unwrap_or(-1);
        let mut plain = Vec::new();
        for (offset, record) in &self.records {
            put_record(&mut plain, record, record.timestamp_ms.wrapping_sub(base_timestamp), offset - base);
        }
        let (codec, records) = compress(if plain.is_empty() { Codec::None } else { self.format.codec }, plain);
        let flags = [
            (self.format.log_append_time.is_some(), LOG_APPEND_TIME),
            (self.is_transactional, TRANSACTIONAL),
            (self.is_control, CONTROL),
            (horizon.is_some(), DELETE_HORIZON),
        ];
        let mut checked = Vec::new();
        checked.put_i16(flags.iter().filter(|(is_set, _)| *is_set).fold(codec, |all, (_, flag)| all | flag));
        checked.put_i32((last - base) as i32);
        checked.put_i64(base_timestamp);
        checked.put_i64(self.format.log_append_time.or(timestamps().max()).unwrap_or(self.last_timestamp_ms));
        checked.put_i64(self.format.producer_id.unwrap_or(-1));
        checked.put_i16(self.format.producer_id.map_or(-1, |_| 0));
        checked.put_i32(self.base_sequence);
        checked.put_i32(self.records.len() as i32);
        checked.extend(records);
        let mut batch = Vec::new();
        batch.put_u64(base);
        batch.put_i32(checked.len() as i32 + 9);
        batch.put_i32(epoch);
        batch.put_u8(2);
        batch.put_u32(crc32c(&checked));
        batch.extend(checked);
        batch.into()
    }
}

/// Returns the record of a transaction marker.
pub(crate) fn marker(is_commit: bool, timestamp_ms: i64) -> Record {
    Record::new(vec![0; 6], timestamp_ms).with_key(vec![0, 0, 0, u8::from(is_commit)])
}

/// Encodes a message of format 1 with offset 0.
pub(crate) fn legacy_message(record: &Record) -> Vec<u8> {
    let mut checked = vec![1, 0];
    checked.put_i64(record.timestamp_ms);
    for field in [&record.key, &record.value] {
        checked.put_i32(field.as_ref().map_or(-1, |bytes| bytes.len() as i32));
        checked.put_slice(field.as_deref().unwrap_or_default());
    }
    let mut crc = flate2::Crc::new();
    crc.update(&checked);
    [&[0; 8][..], &(checked.len() as i32 + 4).to_be_bytes(), &crc.sum().to_be_bytes(), &checked].concat()
}

fn put_record(to: &mut Vec<u8>, record: &Record, timestamp_delta: i64, offset_delta: u64) {
    let mut body = vec![0];
    put_varint(&mut body, timestamp_delta);
    put_varint(&mut body, offset_delta as i64);
    put_bytes(&mut body, record.key.as_deref());
    put_bytes(&mut body, record.value.as_deref());
    put_varint(&mut body, record.headers.len() as i64);
    for header in &record.headers {
        put_bytes(&mut body, Some(header.key.as_bytes()));
        put_bytes(&mut body, header.value.as_deref());
    }
    put_bytes(to, Some(&body));
}

fn put_bytes(to: &mut Vec<u8>, bytes: Option<&[u8]>) {
    put_varint(to, bytes.map_or(-1, |bytes| bytes.len() as i64));
    to.put_slice(bytes.unwrap_or_default());
}

fn put_varint(to: &mut Vec<u8>, value: i64) {
    let mut rest = ((value << 1) ^ (value >> 63)) as u64;
    while rest >= 0x80 {
        to.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    to.push(rest as u8);
}

/// Returns the codec's attribute bits, and the compressed records.
fn compress(codec: Codec, plain: Vec<u8>) -> (i16, Vec<u8>) {
    const IN_MEMORY: &str = "compression in memory does not fail";
    match codec {
        Codec::Gzip => {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            (1, encoder.write_all(&plain).and_then(|()| encoder.finish()).expect(IN_MEMORY))
        }
        Codec::Snappy => {
            let mut framed = SNAPPY_HEADER.to_vec();
            for block in plain.chunks(SNAPPY_BLOCK_SIZE) {
                let block = snap::raw::Encoder::new().compress_vec(block).expect(IN_MEMORY);
                framed.put_i32(block.len() as i32);
                framed.extend(block);
            }
            (2, framed)
        }
        Codec::Lz4 => {
            let info = FrameInfo::new().block_size(BlockSize::Max64KB);
            let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
            encoder.write_all(&plain).expect(IN_MEMORY);
            (3, encoder.finish().expect(IN_MEMORY))
        }
        Codec::Zstd => (4, zstd::encode_all(plain.as_slice(), 1).expect(IN_MEMORY)),
        _ => (0, plain),
    }
}
