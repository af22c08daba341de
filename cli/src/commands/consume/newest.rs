//! The position `-N`: the offsets at which the last N records of a topic start.

use std::ops::Range;

use quorate::{Client, DecodeLimits, Isolation, ReadStep, RecordReader, TopicInfo};
use quorate_views::{NewestError, ResetOffsets, Stamps, newest_records};

use super::range::ranges;
use crate::error::Failure;

/// The maximum N if records of several partitions must be compared. It bounds the memory for their timestamps.
const COMPARED_MAX: u64 = 1_000_000;
/// The maximum number of records that are counted in all partitions together, if they have gaps.
const COUNTED_MAX: u64 = 4 * COMPARED_MAX;
/// The size of each read.
const READ_BYTES: usize = 1 << 20;

/// Returns the offsets at which the last `count` records of the partitions start.
pub(super) async fn find(
    client: &Client,
    topic: &TopicInfo,
    partitions: &[u32],
    count: u64,
    isolation: Isolation,
) -> Result<ResetOffsets, Failure> {
    let ranges = ranges(client, topic, partitions, isolation).await?;
    let retained = ranges.iter().map(|range| (range.partition, range.start..range.end)).collect();
    let read = |partition, offsets| read(client, topic, partition, offsets, count.min(COUNTED_MAX + 1), isolation);
    let found = newest_records(client, topic, retained, count, (COMPARED_MAX, COUNTED_MAX), read).await;
    found.map_err(|error| match error {
        NewestError::Read(failure) => failure,
        NewestError::TooMany => Failure::message(format!(
            "cannot select the last {count} records across several partitions, request at most {COMPARED_MAX} or \
             select one with --partition"
        )),
        NewestError::TooManyWithGaps => Failure::message(format!(
            "cannot count the last {count} records of a compacted or transactional topic, request fewer or use an \
             offset or a time"
        )),
    })
}

/// Reads the start of a range once. Returns the last `count` records that it has seen, and the offset after them.
async fn read(
    client: &Client,
    topic: &TopicInfo,
    partition: u32,
    Range { start, end }: Range<u64>,
    count: u64,
    isolation: Isolation,
) -> Result<(Stamps, u64), Failure> {
    let raw = client.read_raw_isolated(topic, partition, start, READ_BYTES, isolation).await?.raw;
    let mut reader = RecordReader::new(raw.batches, start, DecodeLimits::of_readers());
    let mut found = Stamps::new();
    let mut next = None;
    while next.is_none_or(|next| next < end) {
        let (offsets, time) = match reader.read(|_| true) {
            ReadStep::Record { offset, record, .. } => (offset..offset + 1, record.timestamp_ms),
            // They count as new, so that the read reports them.
            ReadStep::Undecodable(undecodable) => (undecodable.offsets, i64::MAX),
            ReadStep::Denied | ReadStep::End => break,
        };
        let inside = *next.insert(offsets.end.min(end));
        found.extend((offsets.start.max(inside.saturating_sub(count))..inside).map(|offset| (offset, time)));
        found.drain(..(found.len() as u64).saturating_sub(count) as usize);
    }
    Ok((found, next.unwrap_or(end)))
}
