#![expect(clippy::unwrap_used, reason = "tests")]

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::attributes::{DELETE_HORIZON, LOG_APPEND_TIME, TRANSACTIONAL};
use crate::compaction::Rewrite;
use crate::{BatchError, BatchHeader, BatchLimits, Codec, DecodeLimits, decode_batch, filler, split_batches, varint};

const LIMITS: BatchLimits = BatchLimits { batch_bytes_max: 1 << 20, record_count_max: 1 << 20 };

/// A batch of a producer in leader epoch 7, as Kafka's cleaner may leave it. Each record has its offset as timestamp.
fn source(offsets: std::ops::Range<i64>, kept: &[i64], codec: Codec, flags: i16, value_size: usize) -> SourceBatch {
    let base_timestamp = if flags & DELETE_HORIZON != 0 { 1 << 50 } else { offsets.start };
    let mut batch = Rewrite::new(codec, 7, offsets.start, base_timestamp);
    for offset in kept {
        let mut body = vec![1];
        varint::put(&mut body, value_size as i64);
        body.extend(value(*offset, value_size));
        body.push(0);
        batch.push(*offset, *offset, &body);
    }
    let mut bytes = batch.encode(flags, |header| {
        header.last_offset_delta = (offsets.end - offsets.start - 1) as i32;
        header.max_timestamp = offsets.end - 1;
        header.producer_id = 42;
        header.producer_epoch = 3;
        header.base_sequence = 100;
    });
    SourceBatch::take(&mut bytes).unwrap()
}

/// Bytes that do not compress.
fn value(offset: i64, size: usize) -> Vec<u8> {
    (0..size).map(|at| crate::crc32c(&(offset << 32 | at as i64).to_be_bytes()) as u8).collect()
}

/// Copies all records from `from` on, and returns the batches.
fn copy(sources: &[SourceBatch], mut from: u64, bytes_max: usize) -> Vec<Bytes> {
    let mut batches = Vec::new();
    let mut rest = sources;
    while !rest.is_empty() {
        let mut dense = DenseBatches::new(bytes_max, LIMITS);
        while let Some((first, others)) = rest.split_first() {
            match dense.add(first, from).unwrap() {
                Added::All => rest = others,
                Added::Before(offset) => {
                    from = offset;
                    break;
                }
            }
        }
        let part: Vec<_> = split_batches(dense.finish().unwrap()).map(Result::unwrap).collect();
        assert!(part.len() == 1 || part.iter().map(Bytes::len).sum::<usize>() <= bytes_max);
        batches.extend(part);
    }
    batches
}

proptest! {
    #[test]
    fn the_records_of_any_batches_keep_their_offsets_in_valid_batches(
        shapes in prop::collection::vec(
            (
                0..3_i64,
                prop::collection::vec(prop::bool::weighted(0.8), 1..8),
                prop::sample::select(vec![Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd]),
                prop::sample::select(vec![0, 0, TRANSACTIONAL, DELETE_HORIZON, LOG_APPEND_TIME]),
                prop::sample::select(vec![0, 20, 6_000]),
            ),
            1..10,
        ),
        from in 0..6_u64,
        bytes_max in prop::sample::select(vec![1, 500, 20_000, 1 << 20]),
    ) {
        let mut sources = Vec::new();
        let mut expected = Vec::new();
        let mut end = 0;
        for (gap, is_kept, codec, flags, size) in shapes {
            let start = end + gap;
            end = start + is_kept.len() as i64;
            let kept: Vec<i64> = (start..).zip(is_kept).filter(|(_, kept)| *kept).map(|(offset, _)| offset).collect();
            sources.push(source(start..end, &kept, codec, flags, size));
            let is_append_time = flags == LOG_APPEND_TIME;
            let copied = kept.into_iter().filter(|offset| *offset >= from as i64);
            expected.extend(copied.map(|at| (at, if is_append_time { end - 1 } else { at }, is_append_time, value(at, size))));
        }
        let mut found = Vec::new();
        for batch in copy(&sources, from, bytes_max) {
            prop_assert_eq!(source_epoch(&validate_mirrored(&batch, &LIMITS).unwrap()), 7);
            let is_append_time = crate::log_append_time(&batch).is_some();
            for decoded in decode_batch(batch.clone(), &DecodeLimits::default()).unwrap().map(Result::unwrap) {
                let offset = decoded.offset as u64;
                let original = sources.iter().find(|source| source.offsets().contains(&offset)).unwrap();
                let digest = record_digest(&SourceBatch::take(&mut batch.clone()).unwrap(), offset).unwrap();
                prop_assert!(digest.is_some() && digest == record_digest(original, offset).unwrap());
                let record = decoded.record;
                found.push((decoded.offset, record.timestamp_ms, is_append_time, record.value.unwrap().to_vec()));
            }
        }
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn small_batches_are_merged_and_large_ones_keep_their_bytes() {
    let small = [0, 1, 2].map(|offset| source(offset..offset + 1, &[offset], Codec::None, 0, 10));
    let large = source(3..5, &[3, 4], Codec::None, TRANSACTIONAL, 10_000);
    let batches = copy(&[&small[..], std::slice::from_ref(&large)].concat(), 0, 1 << 20);
    let counts: Vec<_> = batches.iter().map(|batch| BatchHeader::parse(batch).unwrap().record_count).collect();
    assert_eq!(counts, [3, 2]);
    assert_eq!(batches[1][crate::HEADER_SIZE..], large.bytes[crate::HEADER_SIZE..]);
}

#[test]
fn an_oversized_batch_is_split_and_an_oversized_record_is_an_error() {
    assert_eq!(copy(&[source(0..3, &[0, 1, 2], Codec::None, 0, 500_000)], 0, 1 << 20).len(), 3);
    let mut dense = DenseBatches::new(1 << 20, LIMITS);
    assert_eq!(dense.add(&source(0..1, &[0], Codec::None, 0, 1 << 20), 0), Ok(Added::All));
    assert!(matches!(dense.finish(), Err(BatchError::TooLarge { .. })));
}

#[test]
fn damage_and_older_formats_are_errors() {
    let intact = source(0..1, &[0], Codec::None, 0, 10).bytes;
    let take = |change: fn(&mut Vec<u8>)| {
        let mut bytes = intact.to_vec();
        change(&mut bytes);
        SourceBatch::take(&mut bytes.into()).unwrap_err()
    };
    assert!(matches!(take(|bytes| bytes[70] ^= 1), BatchError::CrcMismatch { .. }));
    assert!(matches!(take(|bytes| bytes[16] = 1), BatchError::UnsupportedMagic { found: 1, .. }));
    assert!(matches!(take(|bytes| bytes.truncate(65)), BatchError::Truncated { .. }));
    assert!(matches!(take(|bytes| bytes[0] = 0xff), BatchError::OffsetOverflow { .. }));
    assert!(matches!(validate_mirrored(&intact, &LIMITS), Err(BatchError::InvalidProducer { .. })));
}

#[test]
fn removed_records_and_fillers_may_hide_tombstones() {
    let lacks = |kept: &[i64]| source(0..2, kept, Codec::None, 0, 1).may_lack_records();
    assert_eq!([lacks(&[0, 1]), lacks(&[0]), lacks(&[1]), lacks(&[])], [false, true, true, true]);
    assert!(SourceBatch::take(&mut filler(5, 5, 1)).unwrap().may_lack_records());
}

#[test]
fn a_skip_has_its_length_its_epoch_and_its_flag() {
    for moves in [false, true] {
        let bytes = skip(SKIPPED_OFFSETS_MAX, 9, moves);
        let header = BatchHeader::parse(&bytes).unwrap();
        assert_eq!((header.record_count, source_epoch(&header), moves_log_start(&header)), (i32::MAX, 9, moves));
        assert_eq!((header.total_size(), crate::verify_crc(&bytes)), (bytes.len(), Ok(())));
    }
}
