//! Lookups by record timestamp, compared with a scan over all entries.

use std::{path::Path, time::Duration};

use bytes::Bytes;
use quorate_faulty_vfs::{Fault, Filter, OperationKind, SplitMix64};
use quorate_log_engine::{Frame, FrameKind, RecordTime, TimeLookupStep, TimedRecord};
use quorate_record::{
    BatchBuilder, BatchHeader, Compression, DecodeLimits, ProducerStamp, Record, decode_batch, layout,
};

use crate::support::{Fixture, batch, command, engine, kafka_batch};

const NOW: Duration = Duration::ZERO;

/// The times of the records that the clients' batches hold.
const OF_CLIENTS: i64 = 1_700_000_000_000;

/// A batch with these timestamps. The header states `max_timestamp`, if given.
fn dated(index: u64, offset: u64, times: &[i64], codec: Compression, max_timestamp: Option<i64>) -> Frame {
    let mut builder = BatchBuilder::new(codec);
    for time_ms in times {
        builder.push(&Record::new("the same value again and again and again", *time_ms));
    }
    let mut payload = builder.build(ProducerStamp::NONE).unwrap().to_vec();
    if let Some(max_timestamp) = max_timestamp {
        let header = BatchHeader { max_timestamp, ..BatchHeader::parse(&payload).unwrap() };
        payload[..layout::HEADER_SIZE].copy_from_slice(&header.encode());
        let crc = crc32c::crc32c(&payload[layout::ATTRIBUTES..]);
        payload[layout::CRC..layout::ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
    }
    let next_offset = offset + times.len() as u64;
    Frame { kind: FrameKind::KafkaBatch, payload: payload.into(), next_offset, ..batch(1, index, offset, 1, true) }
}

/// Offset, timestamp and term of all records from `first_offset` on.
fn scan(frames: &[Frame], first_offset: u64) -> Vec<TimedRecord> {
    let mut all = Vec::new();
    for frame in frames.iter().filter(|frame| frame.stamp.is_some()) {
        let decoded = decode_batch(frame.payload.clone(), &DecodeLimits::default()).unwrap();
        for (offset, record) in (frame.stamp.unwrap().base_offset..).zip(decoded) {
            let timestamp_ms = record.unwrap().record.timestamp_ms;
            all.push(TimedRecord { offset, timestamp_ms, term: frame.term });
        }
    }
    all.retain(|record| record.offset >= first_offset);
    all
}

fn expected(all: &[TimedRecord], wanted: RecordTime) -> Option<TimedRecord> {
    let time_ms = match wanted {
        RecordTime::From(time_ms) => time_ms,
        RecordTime::Greatest => all.iter().map(|record| record.timestamp_ms).max()?,
    };
    all.iter().find(|record| record.timestamp_ms >= time_ms.max(0)).copied()
}

fn find(fixture: &Fixture, wanted: RecordTime, first_offset: u64, end_index: u64) -> Option<TimedRecord> {
    loop {
        match fixture.log().plan_time_lookup(wanted, first_offset, end_index).run().unwrap() {
            TimeLookupStep::Done(found) => return found,
            TimeLookupStep::Unfinished => {}
        }
    }
}

/// An entry of any kind, with times of a small range, so that many are equal.
fn any_entry(random: &mut SplitMix64, index: u64, offset: u64) -> Frame {
    let times: Vec<i64> = (0..=random.below(4)).map(|_| random.below(60) as i64 - 5).collect();
    let codec = [Compression::None, Compression::Lz4, Compression::Zstd][random.below(3) as usize];
    match random.below(20) {
        0 => command(1, index, offset, "a command"),
        1 => Frame { stamp: None, next_offset: offset, ..dated(index, offset, &[1_000], codec, None) },
        2 => kafka_batch(1, index, offset),
        // Old releases of Sarama state no time.
        3..6 => dated(index, offset, &times, codec, Some(i64::MIN)),
        // Nobody should state too much, but anybody can.
        6 => dated(index, offset, &times, codec, Some(random.below(4_000) as i64)),
        _ => dated(index, offset, &times, codec, None),
    }
}

/// Returns true if the header states less than a record has, and more than the first. Such a record is not found.
fn is_understated(frame: &Frame) -> bool {
    let header = BatchHeader::parse(&frame.payload).ok().filter(|_| frame.stamp.is_some());
    header.is_some_and(|header| {
        let greatest = scan(std::slice::from_ref(frame), 0).iter().map(|record| record.timestamp_ms).max();
        header.max_timestamp >= header.base_timestamp && Some(header.max_timestamp) < greatest
    })
}

#[test]
fn lookups_find_what_a_scan_finds() {
    for seed in 0..60 {
        let mut random = SplitMix64::new(seed);
        let mut fixture = Fixture::closed([1_500, 6_000, 40_000][seed as usize % 3]);
        fixture.engine = engine([0, 2_000, 1 << 20][random.below(3) as usize]);
        fixture.open().unwrap();
        let mut frames: Vec<Frame> = Vec::new();
        let mut first_offset: u64 = 0;
        let mut end_index: u64 = 0;
        for _ in 0..12 {
            for _ in 0..random.below(25) {
                let offset = frames.last().map_or(0, |last| last.next_offset);
                let frame = any_entry(&mut random, frames.len() as u64, offset);
                if !is_understated(&frame) {
                    fixture.append(vec![frame.clone()]).unwrap();
                    frames.push(frame);
                }
            }
            let length = frames.len() as u64;
            // What is committed stays so. Only that can be deleted.
            end_index = end_index.max(length - random.below(length.min(5) + 1));
            let offset_before = |index: u64| index.checked_sub(1).map_or(0, |last| frames[last as usize].next_offset);
            match random.below(6) {
                0 => fixture.open().unwrap(),
                1 => {
                    let index = fixture.log().start().index.max(random.below(end_index + 1));
                    fixture.trim(index, offset_before(index)).unwrap();
                    first_offset = first_offset.max(offset_before(index));
                }
                // Records can be deleted long before their files are, and from the middle of a batch on.
                2 => first_offset += random.below(offset_before(end_index) - first_offset + 1),
                _ => {}
            }
            let all = scan(&frames[..end_index as usize], first_offset);
            let times = (0..6).map(|_| random.below(60) as i64).chain([0, 54, 55, OF_CLIENTS + 1, i64::MAX]);
            for wanted in times.map(RecordTime::From).chain([RecordTime::Greatest]) {
                let found = find(&fixture, wanted, first_offset, end_index);
                assert_eq!(found, expected(&all, wanted), "seed {seed}: {wanted:?} from {first_offset} to {end_index}");
            }
            // What is not committed may still be truncated, and be appended again.
            if end_index < length && end_index > fixture.log().start().index {
                fixture.truncate(end_index).unwrap();
                // A process that dies before that is written finds the entries again.
                fixture.barrier();
                frames.truncate(end_index as usize);
            }
        }
    }
}

#[test]
fn only_the_first_question_reads_everything() {
    let mut fixture = Fixture::closed(20_000);
    fixture.engine = engine(0);
    fixture.open().unwrap();
    let append = |index| fixture.append(vec![dated(index, index, &[index as i64], Compression::None, None)]).unwrap();
    (0..1_000).for_each(append);
    fixture.barrier();
    let reads_of = |time_ms| {
        let counted = fixture.disk.inject(Filter::on(OperationKind::Read), Fault::Slow { min: NOW, max: NOW });
        let found = find(&fixture, RecordTime::From(time_ms), 0, 2_000).map(|record| record.offset);
        let reads = fixture.disk.struck(counted);
        fixture.disk.heal(counted);
        (found, reads)
    };
    let (found, reads) = reads_of(i64::MAX);
    let segments = fixture.segments().len() as u64;
    assert!(found.is_none() && segments > 10 && reads >= segments, "{reads} reads of {segments} segments");
    for time_ms in [999, 500, 0] {
        let (found, reads) = reads_of(time_ms);
        assert_eq!(found, Some(time_ms as u64));
        assert!((1..=3).contains(&reads), "{reads} reads");
    }
    assert_eq!(reads_of(1_000), (None, 0));
    append(1_000);
    let (found, reads) = reads_of(1_000);
    assert!(found == Some(1_000) && reads <= 4, "{reads} reads");
}

#[test]
fn a_record_that_is_not_written_yet_is_found_in_memory() {
    let fixture = Fixture::new(20_000);
    fixture.append(vec![dated(0, 0, &[5, 9], Compression::None, None)]).unwrap();
    fixture.disk.close_writes();
    let done = fixture.append_later(vec![dated(1, 2, &[7, 20], Compression::Zstd, None)]);
    fixture.disk.wait_for_write();
    for (wanted, offset) in [(RecordTime::From(6), 1), (RecordTime::From(10), 3), (RecordTime::Greatest, 3)] {
        assert_eq!(find(&fixture, wanted, 0, 2).map(|record| record.offset), Some(offset), "{wanted:?}");
    }
    assert_eq!(find(&fixture, RecordTime::From(10), 0, 1), None, "not committed");
    fixture.disk.open_gates();
    done.recv().unwrap().unwrap();
}

#[test]
fn damage_is_an_error_and_noted() {
    let fixture = Fixture::new(2_000);
    for index in 0..40 {
        fixture.append(vec![dated(index, index, &[index as i64], Compression::None, None)]).unwrap();
    }
    fixture.barrier();
    let second: &Path = &fixture.segments()[1];
    fixture.disk.flip(second, 150, 1);
    let plan = |wanted| fixture.log().plan_time_lookup(wanted, 0, 40).run();
    assert!(matches!(plan(RecordTime::From(0)), Ok(TimeLookupStep::Done(Some(_)))), "it lies before the damage");
    plan(RecordTime::Greatest).unwrap_err();
    assert_eq!(fixture.log().holes().len(), 1);
}

#[test]
fn a_lookup_does_not_decode_headers() {
    let fixture = Fixture::new(20_000);
    let mut builder = BatchBuilder::new(Compression::None);
    builder.push(&Record::new("", 5).with_header("key", ""));
    builder.push(&Record::new("", 8));
    let mut payload = builder.build(ProducerStamp::NONE).unwrap().to_vec();
    let key = payload.windows(3).rposition(|bytes| bytes == b"key").unwrap();
    payload[key] = 0xff;
    let crc = crc32c::crc32c(&payload[layout::ATTRIBUTES..]);
    payload[layout::CRC..layout::ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
    fixture
        .append(vec![Frame { payload: Bytes::from(payload), ..dated(0, 0, &[5, 8], Compression::None, None) }])
        .unwrap();
    assert_eq!(find(&fixture, RecordTime::From(6), 0, 1), Some(TimedRecord { offset: 1, timestamp_ms: 8, term: 1 }));
}

#[test]
fn a_batch_that_cannot_be_decoded_counts_as_its_header_says() {
    let fixture = Fixture::new(20_000);
    let sound = dated(0, 0, &[5], Compression::None, None);
    let mut payload = dated(1, 1, &[8; 30], Compression::Lz4, None).payload.to_vec();
    payload[layout::RECORDS..].fill(0xff);
    let crc = crc32c::crc32c(&payload[layout::ATTRIBUTES..]);
    payload[layout::CRC..layout::ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
    let broken = Frame { payload: Bytes::from(payload), ..dated(1, 1, &[8; 30], Compression::Lz4, None) };
    fixture.append(vec![sound, broken]).unwrap();
    let found = Some(TimedRecord { offset: 1, timestamp_ms: 8, term: 1 });
    assert_eq!([RecordTime::From(6), RecordTime::Greatest].map(|wanted| find(&fixture, wanted, 0, 2)), [found; 2]);
}
