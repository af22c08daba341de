//! The memory used by decoding and building, measured by an allocator that wraps the system allocator.
//!
//! Decoding may only allocate what the input's bytes justify: their own size, or the most that a codec can expand them
//! to, within the limit. A size that is only claimed allocates nothing.
//!
//! Not counted: the C library of Zstandard allocates its own context, and a window for frames that do not state their
//! size. A unit test of that codec checks the limit of the window.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::io::Write;

use allocation_counter::{AllocationInfo, measure};
use bytes::{BufMut, Bytes};
use flate2::write::GzEncoder;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{FileFailurePersistence, RngSeed};
use quorate_record::{
    BatchBuilder, BatchError, BatchHeader, Codec, Compression, DecodeLimits, HEADER_SIZE, Header, ProducerStamp,
    ReadStep, Record, RecordReader, RecordsIter, decode_batch, layout,
};

const CODECS: [Compression; 3] = [Compression::None, Compression::Lz4, Compression::Zstd];
/// A growing buffer may be twice as large as needed, and the old buffer still exists while it moves.
const GROWTH: usize = 3;
/// Room for error texts and for the counters of shared buffers.
const SMALL: usize = 2048;
/// The state of a gzip decoder: its window and its tables.
const GZIP_STATE: usize = 64 << 10;

fn measured<T>(run: impl FnOnce() -> T) -> (AllocationInfo, T) {
    let mut output = None;
    let info = measure(|| output = Some(run()));
    (info, output.unwrap())
}

fn build(mut builder: BatchBuilder, record: &Record, record_count: usize) -> Bytes {
    for _ in 0..record_count {
        builder.push(record);
    }
    builder.build(ProducerStamp::NONE).unwrap()
}

fn decode(batch: &Bytes, limits: &DecodeLimits) -> (AllocationInfo, Result<RecordsIter, BatchError>) {
    measured(|| decode_batch(batch.clone(), limits))
}

/// A batch of these records with a valid header and CRC.
fn batch_of(compression: Codec, record_count: i32, records: &[u8]) -> Bytes {
    let header = BatchHeader {
        base_offset: 0,
        batch_length: 0,
        leader_epoch: -1,
        crc: 0,
        compression,
        last_offset_delta: record_count - 1,
        base_timestamp: 0,
        max_timestamp: 0,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        record_count,
    };
    repaired([&header.encode()[..], records].concat())
}

/// The batch with its length and CRC corrected, so that the damage reaches the later checks.
fn repaired(mut batch: Vec<u8>) -> Bytes {
    let batch_length = (batch.len() - layout::LENGTH_OVERHEAD) as i32;
    batch[layout::BATCH_LENGTH..layout::LEADER_EPOCH].copy_from_slice(&batch_length.to_be_bytes());
    let crc = crc32c::crc32c(&batch[layout::ATTRIBUTES..]);
    batch[layout::CRC..layout::ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
    Bytes::from(batch)
}

/// The maximum number of memory that decompression may hold at once.
fn decompression_bytes_max(batch: &[u8], limits: &DecodeLimits) -> usize {
    let (state, expansion_max) = match BatchHeader::parse(batch).map(|header| header.compression) {
        // 258 bytes take at least two bits.
        Ok(Codec::Gzip) => (GZIP_STATE, 258 * 4),
        Ok(Codec::Snappy) => (0, 22),
        Ok(Codec::Lz4) => (0, 255),
        // A block of 128 KiB takes at least four bytes.
        Ok(Codec::Zstd) => (0, (128 << 10) / 4),
        _ => (0, 0),
    };
    SMALL + state + GROWTH * limits.decompressed_bytes_max.min((batch.len() - HEADER_SIZE) * expansion_max)
}

/// The maximum number of memory that iteration may hold at once, beyond the `size` bytes of the records.
fn iteration_bytes_max(size: usize) -> usize {
    // Only headers are larger in memory than in the batch, where they can have two bytes; their keys are copied.
    SMALL + size * (GROWTH * size_of::<Header>() / 2 + 1)
}

#[track_caller]
fn check_bounds(batch: &Bytes, limits: &DecodeLimits) {
    let (info, decoded) = decode(batch, limits);
    assert!(info.bytes_max <= decompression_bytes_max(batch, limits) as u64, "{} bytes: {info:?}", batch.len());
    if let Ok(decoded) = decoded {
        // The only memory still allocated is the buffer of the decompressed records.
        let size = batch.len() + info.bytes_current as usize;
        let (info, _) = measured(|| decoded.count());
        assert!(info.bytes_max <= iteration_bytes_max(size) as u64, "{size} bytes: {info:?}");
    }
}

fn record() -> impl Strategy<Value = Record> {
    let bytes = || prop::option::of((any::<u8>(), 0..300usize).prop_map(|(byte, size)| Bytes::from(vec![byte; size])));
    let header = ("[a-z]{0,3}", bytes()).prop_map(|(key, value)| Header { key, value });
    (bytes(), bytes(), vec(header, 0..4)).prop_map(|(key, value, headers)| Record {
        key,
        value,
        headers,
        timestamp_ms: 7,
    })
}

/// The batch with its records compressed by a codec that our clients do not write.
fn recompressed(batch: &[u8], codec: Codec) -> Vec<u8> {
    let header = BatchHeader::parse(batch).unwrap();
    let records = &batch[HEADER_SIZE..];
    let records = match codec {
        Codec::Gzip => {
            let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(records).unwrap();
            encoder.finish().unwrap()
        }
        _ => snap::raw::Encoder::new().compress_vec(records).unwrap(),
    };
    [&BatchHeader { compression: codec, ..header }.encode()[..], &records].concat()
}

/// Bytes that turn the fields they replace into large numbers: varints up to 2^31 - 1, descriptors of large blocks and
/// windows, or random bytes.
fn damage() -> impl Strategy<Value = Vec<u8>> {
    let claims: [&[u8]; 6] =
        [&[0xfe, 0xff, 0xff, 0xff, 0x0f], &[0x80, 0x80, 0x80, 0x80, 0x08], &[0x80; 4], &[0xff, 0x7f], &[0x70], &[0xe0]];
    prop_oneof![prop::sample::select(claims.map(<[u8]>::to_vec).to_vec()), vec(any::<u8>(), 1..4)]
}

/// Changes the size that a zstd batch's frame states, and leaves its blocks unchanged.
fn restate_size(batch: &mut Vec<u8>, size: u32) {
    let descriptor = HEADER_SIZE + 4;
    let size_of_size = 1 << (batch[descriptor] >> 6);
    batch.splice(descriptor..=descriptor + size_of_size, [&[0xa0][..], &size.to_le_bytes()].concat());
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2000,
        rng_seed: RngSeed::Fixed(0x71_0c_a7_e5),
        ..ProptestConfig::with_failure_persistence(FileFailurePersistence::WithSource("regressions"))
    })]

    #[test]
    fn damaged_batches_take_no_more_than_their_bytes_can_prove(
        compression in prop::sample::select(&CODECS[..]), records in vec(record(), 1..6),
        stated_size in prop::option::of(0..=64u32 << 20), damages in vec((any::<Index>(), damage()), 0..4),
        is_near in any::<bool>(), foreign in prop::option::of(prop::sample::select(&[Codec::Gzip, Codec::Snappy][..])),
    ) {
        let mut builder = BatchBuilder::new(compression);
        for record in &records {
            builder.push(record);
        }
        let mut batch = builder.build(ProducerStamp::NONE).unwrap().to_vec();
        match (BatchHeader::parse(&batch).unwrap().compression, stated_size, foreign) {
            (Codec::Zstd, Some(size), _) => restate_size(&mut batch, size),
            (Codec::None, _, Some(codec)) => batch = recompressed(&batch, codec),
            _ => {}
        }
        for (at, damage) in damages {
            // Either in the codec's own header or anywhere.
            let reach = if is_near { 16.min(batch.len() - HEADER_SIZE) } else { batch.len() - HEADER_SIZE };
            let at = HEADER_SIZE + at.index(reach);
            for (byte, damage) in batch[at..].iter_mut().zip(damage) {
                *byte = damage;
            }
        }
        let batch = repaired(batch);
        check_bounds(&batch, &DecodeLimits::default());
        check_bounds(&batch, &DecodeLimits { decompressed_bytes_max: 4096, header_count_max: 3 });
    }
}

#[test]
fn claims_take_no_memory() {
    const HUGE: [u8; 5] = [0xfe, 0xff, 0xff, 0xff, 0x0f];
    let limits = DecodeLimits::default();
    // A record whose field after `before` claims a length of 2^31 - 1.
    let record = |before: &[u8]| [&[0x20][..], before, &HUGE, &[1; 16]].concat()[..17].to_vec();
    let zstd = |size: u64| {
        let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0xe0];
        frame.put_u64_le(size);
        frame.extend_from_slice(&[0x19, 0, 0, b'a', b'b', b'c']);
        frame
    };
    let lz4 = |block_header: u32| {
        // Version 1, independent blocks, size of 2^56 - 1; blocks of 4 MiB.
        let mut frame = vec![0x04, 0x22, 0x4d, 0x18, 0x68, 0x70];
        frame.put_u64_le(u64::MAX >> 8);
        frame.put_u8(0);
        frame.put_u32_le(block_header);
        frame.extend_from_slice(&[0x30, b'a', b'b', b'c', 0, 0, 0, 0]);
        frame
    };
    // No stated size, a window of 64 MiB, and a last block that repeats one byte three times.
    let window = [0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x80, 0x1b, 0, 0, b'a'];
    for (claim, batch) in [
        ("record count", batch_of(Codec::None, i32::MAX, &[12, 0, 0, 0, 1, 1, 0])),
        ("record length", batch_of(Codec::None, 1, &HUGE)),
        ("key length", batch_of(Codec::None, 1, &record(&[0, 0, 0]))),
        ("value length", batch_of(Codec::None, 1, &record(&[0, 0, 0, 1]))),
        ("header count", batch_of(Codec::None, 1, &record(&[0, 0, 0, 1, 1]))),
        ("header key length", batch_of(Codec::None, 1, &record(&[0, 0, 0, 1, 1, 2]))),
        ("header value length", batch_of(Codec::None, 1, &record(&[0, 0, 0, 1, 1, 2, 0]))),
        ("size within the limit", batch_of(Codec::Zstd, 1, &zstd(limits.decompressed_bytes_max as u64))),
        ("size beyond the limit", batch_of(Codec::Zstd, 1, &zstd(u64::MAX))),
        ("window", batch_of(Codec::Zstd, 1, &window)),
        ("block of 4 MiB", batch_of(Codec::Lz4, 1, &lz4(4 << 20))),
        ("a snappy block of 128 MiB", batch_of(Codec::Snappy, 1, &[0x80, 0x80, 0x80, 0x40, 0x00, b'a'])),
        ("small block of a large frame", batch_of(Codec::Lz4, 1, &lz4(4))),
    ] {
        // Collect into a vector, which allocates what the iterator's size hint promises.
        let (info, decoded) = measured(|| decode_batch(batch.clone(), &limits).map(Iterator::collect::<Vec<_>>));
        assert!(decoded.is_err() || decoded.is_ok_and(|records| records.last().unwrap().is_err()), "{claim}");
        assert!(info.bytes_max <= 8192, "{claim}, {} bytes: {info:?}", batch.len());
        check_bounds(&batch, &limits);
    }
}

#[test]
fn a_record_reader_takes_no_more_than_it_has_reserved_whatever_the_size_of_the_batch() {
    let many_headers =
        Record { headers: vec![Header { key: String::new(), value: None }; 20_000], ..Record::default() };
    for (record, record_count) in
        [(Record::new(vec![1; 900_000], 7), 20), (Record::default(), 500_000), (many_headers, 50)]
    {
        let ours = |compression| build(BatchBuilder::new(compression), &record, record_count);
        let foreign = |codec| repaired(recompressed(&ours(Compression::None), codec));
        for batch in [ours(Compression::Lz4), ours(Compression::Zstd), foreign(Codec::Gzip), foreign(Codec::Snappy)] {
            let mut reserved = 0;
            let mut count = 0;
            let (info, end) = measured(|| {
                let mut reader = RecordReader::new(batch.clone(), 0, DecodeLimits::default());
                loop {
                    match reader.read(|bytes| {
                        reserved = bytes.max(reserved);
                        true
                    }) {
                        ReadStep::Record { record: read, .. } => count += usize::from(read == record),
                        end => break end,
                    }
                }
            });
            let codec = BatchHeader::parse(&batch).unwrap().compression;
            assert_eq!((end, count), (ReadStep::End, record_count), "{codec}");
            // A buffer that grows exists twice for a moment.
            assert!(reserved < 5 << 20 && info.bytes_max <= 2 * reserved as u64, "{codec}: {reserved}, {info:?}");
        }
    }
}

#[test]
fn iteration_takes_nothing_for_a_record() {
    let record = Record::new("all work and no play", 7).with_key("key");
    for compression in CODECS {
        for record_count in [10, 1000, 20_000] {
            let batch = build(BatchBuilder::new(compression), &record, record_count);
            let mut decoded = decode(&batch, &DecodeLimits::default()).1.unwrap();
            assert_eq!(decoded.header().compression, compression);
            let (info, count) = measured(|| decoded.by_ref().map(Result::unwrap).count());
            assert_eq!(count, record_count);
            // One allocation, if the buffer becomes a shared one now.
            assert!(info.count_total <= 1, "{record_count} records, {compression}: {info:?}");
        }
    }
}

#[test]
fn decoding_a_batch_that_is_not_compressed_takes_nothing_for_its_size() {
    for record_count in [1, 20_000] {
        let batch = build(BatchBuilder::new(Compression::None), &Record::new("value", 7), record_count);
        let (info, decoded) = measured(|| decode_batch(batch.clone(), &DecodeLimits::default()).map(Iterator::count));
        assert_eq!(decoded, Ok(record_count));
        assert!(info.count_total <= 1 && info.bytes_total <= 64, "{record_count} records: {info:?}");
    }
}

#[test]
fn headers_take_one_vector_and_their_keys() {
    let record = Record::new("value", 7).with_header("a", "1").with_header("b", "2").with_header("c", "3");
    let batch = build(BatchBuilder::new(Compression::None), &record, 100);
    let (_, decoded) = decode(&batch, &DecodeLimits::default());
    let (info, count) = measured(|| decoded.unwrap().map(Result::unwrap).count());
    assert_eq!(count, 100);
    assert!((400..=401).contains(&info.count_total), "{info:?}");
}

#[test]
fn building_takes_nothing_for_a_record_but_the_growth_of_the_buffer() {
    let record = Record::new("all work and no play", 7).with_key("key").with_header("a header", "its value");
    for compression in CODECS {
        let counts = |record_count: usize| {
            let roomy = || build(BatchBuilder::with_capacity(compression, 4 << 20), &record, record_count);
            let growing = || build(BatchBuilder::new(compression), &record, record_count);
            let (roomy, batch) = measured(roomy);
            let (growing, _) = measured(growing);
            assert_eq!(BatchHeader::parse(&batch).unwrap().compression, compression.into());
            (roomy.count_total, growing.count_total)
        };
        let small = counts(100);
        let large = counts(20_000);
        assert_eq!(small.0, large.0, "{compression}: with room from the start");
        // The buffer doubles each time, so 200 times the size takes eight more allocations.
        assert!(large.1 <= small.1 + 8, "{compression}: {} after {}", large.1, small.1);
        assert!(large.1 <= large.0 + 16, "{compression}: {} and {} with room", large.1, large.0);
    }
}
