use bytes::Bytes;
use quorate_record::{
    BatchBuilder, BatchHeader, Codec, Compression, DecodeLimits, DecodedRecord, HEADER_SIZE, Header, decode_batch,
    layout, split_batches,
};

use super::{Mode, Outcome, bounded};

/// Position and size of all header fields, and of the first bytes after the header, which belong to the codec or the
/// first record.
pub(crate) const FIELDS: [(usize, usize); 18] = [
    (1, 8),
    (9, 4),
    (13, 4),
    (17, 1),
    (22, 2),
    (24, 4),
    (28, 8),
    (36, 8),
    (44, 8),
    (52, 2),
    (54, 4),
    (58, 4),
    (62, 4),
    (66, 1),
    (67, 1),
    (68, 4),
    (72, 1),
    (73, 1),
];

/// Room for error texts and for the counters of shared buffers.
const SMALL: usize = 2048;
/// The state of a gzip decoder: its window and its tables.
const GZIP_STATE: usize = 64 << 10;
/// A growing buffer may be twice as large as needed, and the old buffer still exists while it moves.
const GROWTH: usize = 3;

/// Decoding a batch allocates no more than its bytes can justify: nothing for uncompressed records; otherwise the most
/// that the codec can make of them, within the limit. If the records decode, building a new batch from them gives the
/// same records.
///
/// In numbers: 2 KiB, plus three times the smaller of the limit and `22` (Snappy), `255` (LZ4), `1,032` (gzip) or
/// `32,768` (Zstandard) times the size, plus 64 KiB for gzip. Iterating over `n` bytes of records may allocate 2 KiB
/// and `n * (1 + 3 * size_of::<Header>() / 2)`.
pub fn batch(data: &[u8]) -> Outcome {
    let Some((mode, bytes)) = Mode::split(data) else { return Outcome::Refused };
    let mut bytes = bytes.to_vec();
    repair(&mut bytes, mode);
    let batch = Bytes::from(bytes);
    split(&batch);
    let small = mode.has(Mode::SMALL_LIMITS);
    let limits = DecodeLimits {
        decompressed_bytes_max: if small { 256 } else { 8 << 20 },
        header_count_max: if small { 1 } else { 1 << 16 },
    };
    let header = BatchHeader::parse(&batch);
    if let Ok(header) = &header
        && quorate_record::log_append_time(&batch).is_none()
        && !quorate_record::is_transactional(&batch)
    {
        assert_eq!(header.encode(), batch[..HEADER_SIZE]);
    }
    let (state, possible) = match header.map(|header| header.compression) {
        // 258 bytes take at least two bits.
        Ok(Codec::Gzip) => (GZIP_STATE, 258 * 4),
        Ok(Codec::Snappy) => (0, 22),
        Ok(Codec::Lz4) => (0, 255),
        // A block of 128 KiB takes at least four bytes.
        Ok(Codec::Zstd) => (0, (128 << 10) / 4),
        _ => (0, 0),
    };
    let possible = batch.len().saturating_sub(HEADER_SIZE) * possible;
    let bytes_max = SMALL + state + GROWTH * possible.min(limits.decompressed_bytes_max);
    let Ok(decoded) = bounded(bytes_max, || decode_batch(batch.clone(), &limits)) else { return Outcome::Refused };
    // Only headers are larger in memory than in the batch, where they can have two bytes; their keys are copied.
    let size = batch.len() + possible.min(limits.decompressed_bytes_max);
    bounded(SMALL + size * (GROWTH * size_of::<Header>() / 2 + 1), || decoded.clone().for_each(drop));
    let Ok(header) = BatchHeader::parse(&batch) else { panic!("a batch without a sound header was decoded") };
    assert_eq!(*decoded.header(), header.into());
    match decoded.collect::<Result<Vec<_>, _>>() {
        Ok(records) => rebuild(&batch, &header, &records),
        Err(_) => return Outcome::Refused,
    }
    Outcome::Decoded
}

/// The split batches follow each other without a gap. An incomplete last batch is an error.
fn split(bytes: &Bytes) {
    let mut at = 0;
    for batch in split_batches(bytes.clone()) {
        let Ok(batch) = batch else { return };
        assert_eq!(batch, bytes[at..at + batch.len()]);
        at += batch.len();
    }
    assert_eq!(at, bytes.len());
}

fn rebuild(batch: &Bytes, header: &BatchHeader, records: &[DecodedRecord]) {
    assert_eq!(records.len(), header.record_count as usize);
    assert!(
        records.is_sorted_by(|record, next| record.offset < next.offset) && records[0].offset >= header.base_offset
    );
    assert_eq!(records[records.len() - 1].offset, header.last_offset());
    let build = |records: &[DecodedRecord], compression| {
        let mut builder = BatchBuilder::new(compression);
        for decoded in records {
            builder.push(&decoded.record);
        }
        match builder.build(header.producer()) {
            Ok(batch) => batch,
            Err(error) => panic!("what was decoded cannot be built: {error}"),
        }
    };
    let plain = build(records, Compression::None);
    let ours = [Compression::None, Compression::Lz4, Compression::Zstd].into_iter();
    for compression in ours.filter(|ours| *ours == Compression::None || header.compression == Codec::from(*ours)) {
        let rebuilt = build(records, compression);
        let again = match decode_batch(rebuilt, &DecodeLimits::default()) {
            Ok(again) => again,
            Err(error) => panic!("what was built does not decode: {error}"),
        };
        assert_eq!((again.header().producer(), again.header().record_count), (header.producer(), header.record_count));
        let again: Vec<DecodedRecord> = match again.collect() {
            Ok(records) => records,
            Err(error) => panic!("what was built does not decode: {error}"),
        };
        assert!(again.iter().map(|again| &again.record).eq(records.iter().map(|decoded| &decoded.record)));
        assert_eq!(build(&again, Compression::None), plain);
    }
    // If timestamps are relative to the first record, our encoding is the shortest.
    let from_first = records.first().is_some_and(|first| first.record.timestamp_ms == header.base_timestamp);
    assert!(header.compression != Codec::None || !from_first || plain.len() <= batch.len());
}

/// Corrects the length and the CRC of a batch.
pub(crate) fn repair(batch: &mut [u8], mode: Mode) {
    if batch.len() < HEADER_SIZE {
        return;
    }
    if mode.has(Mode::SIZES) {
        let batch_length = (batch.len() - layout::LENGTH_OVERHEAD) as i32;
        batch[layout::BATCH_LENGTH..layout::LEADER_EPOCH].copy_from_slice(&batch_length.to_be_bytes());
    }
    if mode.has(Mode::CHECKSUMS) {
        let crc = crc32c::crc32c(&batch[layout::ATTRIBUTES..]);
        batch[layout::CRC..layout::ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
    }
}
