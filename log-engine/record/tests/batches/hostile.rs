//! Batches with a valid CRC and malformed contents, which a producer could send to consumers.

use std::ops::RangeInclusive;

use bytes::{BufMut, Bytes};
use quorate_record::{
    BatchBuilder, BatchError, BatchHeader, BatchLimits, Compression, DecodeLimits, DecodedRecord, ProducerStamp,
    ReadStep, Record, RecordError, RecordReader, RecordsCheck, decode_batch, validate, validate_of_kafka,
};

const LIMITS: DecodeLimits = DecodeLimits { decompressed_bytes_max: 1 << 20, header_count_max: 3 };

/// Attributes of a gzip batch.
const GZIP: i16 = 1;
/// Attributes of a snappy batch.
const SNAPPY: i16 = 2;
/// Attributes of an lz4 batch.
const LZ4: i16 = 3;
/// Attributes of a zstd batch.
const ZSTD: i16 = 4;

/// A batch of these records with a valid header and CRC, at offset 0 and with timestamps from 0 on.
fn batch_of(attributes: i16, record_count: i32, records: &[u8]) -> Bytes {
    let mut protected = Vec::new();
    protected.put_i16(attributes);
    protected.put_i32(record_count - 1);
    protected.put_i64(0);
    protected.put_i64(0);
    protected.put_i64(-1);
    protected.put_i16(-1);
    protected.put_i32(-1);
    protected.put_i32(record_count);
    protected.put_slice(records);

    let mut batch = Vec::new();
    batch.put_i64(0);
    batch.put_i32(9 + protected.len() as i32);
    batch.put_i32(-1);
    batch.put_i8(2);
    batch.put_u32(crc32c::crc32c(&protected));
    batch.put_slice(&protected);
    Bytes::from(batch)
}

fn decode(batch: Bytes) -> Result<Vec<DecodedRecord>, BatchError> {
    let decoded: Result<Vec<_>, _> = decode_batch(batch.clone(), &LIMITS).and_then(Iterator::collect);
    let checked = check(&batch, usize::MAX);
    assert_eq!(checked.is_ok(), decoded.is_ok(), "a leader accepts exactly what readers decode: {checked:?}");
    decoded
}

fn check(batch: &Bytes, record_size_max: usize) -> Result<Option<RangeInclusive<i64>>, BatchError> {
    RecordsCheck::new(batch, BatchHeader::parse(batch)?, &LIMITS, record_size_max)?.run()
}

fn record_error(record_count: i32, records: &[u8]) -> (i32, RecordError) {
    match decode(batch_of(0, record_count, records)) {
        Err(BatchError::MalformedRecord { index, source }) => (index, source),
        other => panic!("expected a malformed record, got {other:?}"),
    }
}

/// A record with null key and value and no headers, at this offset delta.
fn record(offset_delta: u8) -> [u8; 7] {
    [12, 0, 0, offset_delta << 1, 1, 1, 0]
}

#[test]
fn decompression_bombs_are_refused_before_they_go_off() {
    let size_max = LIMITS.decompressed_bytes_max;
    let zeros = vec![0; 64 << 20];
    let bomb = batch_of(ZSTD, 1, &zstd::bulk::compress(&zeros, 3).unwrap());
    assert!(bomb.len() < 10_000);
    assert_eq!(decode(bomb), Err(BatchError::DecompressedTooLarge { codec: Compression::Zstd, size_max }));

    let streamed = batch_of(ZSTD, 1, &zstd::encode_all(&zeros[..], 3).unwrap());
    assert_eq!(decode(streamed), Err(BatchError::DecompressedTooLarge { codec: Compression::Zstd, size_max }));

    let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
    std::io::Write::write_all(&mut encoder, &zeros).unwrap();
    let bomb = batch_of(LZ4, 1, &encoder.finish().unwrap());
    assert!(bomb.len() < 300_000);
    assert_eq!(decode(bomb), Err(BatchError::DecompressedTooLarge { codec: Compression::Lz4, size_max }));

    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    std::io::Write::write_all(&mut encoder, &zeros).unwrap();
    let bomb = batch_of(GZIP, 1, &encoder.finish().unwrap());
    assert!(bomb.len() < 100_000);
    assert_eq!(decode(bomb), Err(BatchError::ForeignTooLarge { codec: "gzip", size_max }));

    let bomb = batch_of(SNAPPY, 1, &snap::raw::Encoder::new().compress_vec(&zeros).unwrap());
    assert_eq!(decode(bomb), Err(BatchError::ForeignTooLarge { codec: "snappy", size_max }));
}

#[test]
fn records_that_are_not_what_the_codec_says_are_refused() {
    for (attributes, codec) in [(GZIP, "gzip"), (SNAPPY, "snappy"), (LZ4, "lz4"), (ZSTD, "zstd")] {
        let error = decode(batch_of(attributes, 1, &record(0))).unwrap_err().to_string();
        assert!(error.starts_with(&format!("the records are not valid {codec}: ")), "{error}");
    }
}

#[test]
fn codecs_that_our_clients_do_not_write_are_named() {
    let limits = BatchLimits { batch_bytes_max: 1000, record_count_max: 1 };
    for (attributes, codec) in [(GZIP, "gzip"), (SNAPPY, "snappy")] {
        let batch = batch_of(attributes, 1, &record(0));
        let error = validate(&batch, &limits).unwrap_err();
        assert_eq!(error.to_string(), format!("compression {codec} is not supported: expected none, lz4 or zstd"));
        assert_eq!(validate_of_kafka(&batch, &limits).unwrap().compression.name(), codec);
    }
}

#[test]
fn fewer_and_more_records_than_the_header_says_are_refused() {
    let two = [record(0), record(1)].concat();
    assert_eq!(decode(batch_of(0, 2, &two)).unwrap().len(), 2);
    assert_eq!(record_error(3, &two), (2, RecordError::Truncated { field: "record length" }));
    assert_eq!(record_error(1, &two), (0, RecordError::TrailingBytes { count: 7 }));
    assert_eq!(record_error(i32::MAX, &two), (2, RecordError::Truncated { field: "record length" }));
    assert_eq!(record_error(1, &[]), (0, RecordError::Truncated { field: "record length" }));
}

#[test]
fn the_records_before_a_malformed_one_come_out_and_none_after_it() {
    let records = [record(0), record(5), record(2)].concat();
    let mut decoded = decode_batch(batch_of(0, 3, &records), &LIMITS).unwrap();
    assert_eq!(decoded.next().unwrap().unwrap().offset, 0);
    let source = RecordError::InvalidOffsetDelta { expected: 1, found: 5 };
    assert_eq!(decoded.next(), Some(Err(BatchError::MalformedRecord { index: 1, source })));
    assert_eq!(decoded.next(), None);
}

#[test]
fn lengths_beyond_their_record_are_refused() {
    // The key's length reaches into the next record.
    let records = [[12, 0, 0, 0, 10, 1, 0], record(1)].concat();
    let source = RecordError::InvalidLength { field: "key length", found: 5, remaining: 2 };
    assert_eq!(record_error(2, &records), (0, source));
    // The record ends before its fields do.
    assert_eq!(record_error(1, &[6, 0, 0, 0]), (0, RecordError::Truncated { field: "key length" }));
    // More bytes follow the record's last field.
    assert_eq!(record_error(1, &[14, 0, 0, 0, 1, 1, 0, 9]), (0, RecordError::TrailingBytes { count: 1 }));
    // A negative length other than null's.
    let source = RecordError::InvalidLength { field: "value length", found: -2, remaining: 1 };
    assert_eq!(record_error(1, &[12, 0, 0, 0, 1, 3, 0]), (0, source));
}

#[test]
fn header_counts_are_bounded_by_the_bytes_and_by_the_limit() {
    // A count of 2^30 in a record of a few bytes.
    let huge = [20, 0, 0, 0, 1, 1, 0x80, 0x80, 0x80, 0x80, 0x08];
    let source = RecordError::InvalidLength { field: "header count", found: 1 << 30, remaining: 0 };
    assert_eq!(record_error(1, &huge), (0, source));

    let three = [24, 0, 0, 0, 1, 1, 6, 0, 1, 0, 1, 0, 1];
    assert_eq!(decode(batch_of(0, 1, &three)).unwrap()[0].record.headers.len(), 3);
    let four = [28, 0, 0, 0, 1, 1, 8, 0, 1, 0, 1, 0, 1, 0, 1];
    assert_eq!(record_error(1, &four), (0, RecordError::TooManyHeaders { header_count_max: 3, found: 4 }));
}

#[test]
fn the_check_reads_records_that_span_pieces_and_reports_their_timestamps() {
    for compression in [Compression::None, Compression::Lz4, Compression::Zstd] {
        let build = |timestamps: &[i64], header_count: usize| {
            let mut builder = BatchBuilder::new(compression);
            for timestamp_ms in timestamps {
                let record = Record::new(vec![7; 200_000], *timestamp_ms);
                builder.push(&(0..header_count).fold(record, |record, _| record.with_header("é", "v")));
            }
            builder.build(ProducerStamp::NONE).unwrap()
        };
        assert_eq!(check(&build(&[50, -1, 90, 20], 3), 201_000), Ok(Some(20..=90)));
        assert_eq!(check(&build(&[-1], 0), 201_000), Ok(None));
        let source = RecordError::TooManyHeaders { header_count_max: 3, found: 4 };
        assert_eq!(check(&build(&[1], 4), 201_000), Err(BatchError::MalformedRecord { index: 0, source }));
        let source = RecordError::TooLargeToRead { size: 200_005, size_max: 200_004 };
        assert_eq!(check(&build(&[1], 0), 200_004), Err(BatchError::MalformedRecord { index: 0, source }));
    }
}

#[test]
fn header_keys_must_be_text() {
    let records = [20, 0, 0, 0, 1, 1, 2, 4, b'a', 0xff, 1];
    assert_eq!(record_error(1, &records), (0, RecordError::HeaderKeyNotUtf8 { valid_up_to: 1 }));
    // A null key.
    let source = RecordError::InvalidLength { field: "header key length", found: -1, remaining: 1 };
    assert_eq!(record_error(1, &[16, 0, 0, 0, 1, 1, 2, 1, 1]), (0, source));
}

/// Reads a batch to its end, and continues after each undecodable range. Returns the readable offsets, and the ranges
/// as start, end and cause.
fn read_skipping(batch: &Bytes) -> (Vec<u64>, Vec<(u64, u64, String)>) {
    let mut reader = RecordReader::new(batch.clone(), 0, LIMITS);
    let mut read = Vec::new();
    let mut skipped = Vec::new();
    loop {
        match reader.read(|_| true) {
            ReadStep::Record { offset, .. } => read.push(offset),
            ReadStep::Undecodable(found) => {
                reader = RecordReader::new(batch.clone(), found.offsets.end, LIMITS);
                skipped.push((found.offsets.start, found.offsets.end, found.to_string()));
            }
            ReadStep::Denied | ReadStep::End => return (read, skipped),
        }
    }
}

#[test]
fn a_record_reader_skips_no_more_than_it_must() {
    let four_headers = |delta: u8| [28, 0, 0, delta << 1, 1, 1, 8, 0, 1, 0, 1, 0, 1, 0, 1];
    let records = [&record(0)[..], &four_headers(1), &four_headers(2), &record(3), &record(9), &record(5)].concat();
    for batch in [batch_of(0, 6, &records), batch_of(ZSTD, 6, &zstd::encode_all(&records[..], 3).unwrap())] {
        let skipped = [
            (1, 3, "the record has 4 headers, the limit is 3".to_owned()),
            (4, 6, "the record is malformed (the offset delta is 9, expected 4)".to_owned()),
        ];
        assert_eq!(read_skipping(&batch), (vec![0, 3], skipped.to_vec()));
    }
    for attributes in [GZIP, SNAPPY, LZ4, ZSTD] {
        let (read, skipped) = read_skipping(&batch_of(attributes, 6, &records));
        assert!(
            read.is_empty() && matches!(&skipped[..], [(0, 6, cause)] if cause.contains("not valid")),
            "{skipped:?}"
        );
    }
    // A record of 2 MiB follows the first one.
    let large = [&record(0)[..], &[0x80, 0x80, 0x80, 0x02, 0, 0, 2], &vec![0; 2 << 20]].concat();
    let (read, skipped) = read_skipping(&batch_of(ZSTD, 3, &zstd::encode_all(&large[..], 3).unwrap()));
    assert!(read == [0] && matches!(&skipped[..], [(1, 3, cause)] if cause.contains("the limit")), "{skipped:?}");
}
