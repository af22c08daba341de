//! The position `-N`: the offsets at which the last N records of a topic start.

use std::collections::{BTreeMap, VecDeque};
use std::future::ready;
use std::time::Duration;

use quorate::{Client, DecodeLimits, ReadStep, RecordReader, TopicInfo};
use quorate_views::{NewestError, ResetOffsets, newest_offsets};
use tokio::time::timeout;

use super::range::{Range, ranges};
use crate::error::Failure;

/// The maximum N if records of several partitions must be compared. It bounds the memory for their timestamps.
const COMPARED_MAX: u64 = 1_000_000;
/// The maximum number of records that are counted in all partitions together, if they have gaps.
const COUNTED_MAX: u64 = 4 * COMPARED_MAX;
/// The size of each read.
const READ_BYTES: usize = 1 << 20;
/// The time to wait for the state of compaction. Partitions that are not selected may have no leader.
const STATE_TIMEOUT: Duration = Duration::from_secs(1);

/// The offsets and timestamps of records, in order.
type Stamps = VecDeque<(u64, i64)>;

/// Returns the offsets at which the last `count` records of the partitions start.
pub(super) async fn find(
    client: &Client,
    topic: &TopicInfo,
    partitions: &[u32],
    count: u64,
) -> Result<ResetOffsets, Failure> {
    let ranges = ranges(client, &topic.name, partitions).await?;
    let times = |stamps: &Stamps| stamps.iter().map(|(_, time)| *time).collect::<Vec<_>>();
    let failure = |error| match error {
        NewestError::Read(failure) => failure,
        NewestError::TooMany => Failure::message(format!(
            "cannot select the last {count} records across several partitions, request at most {COMPARED_MAX} or \
             select one with --partition"
        )),
    };
    let is_all = ranges.iter().map(|range| range.end.saturating_sub(range.start)).sum::<u64>() <= count;
    if is_all || !may_have_gaps(client, topic, &ranges).await {
        let retained = ranges.iter().map(|range| (range.partition, range.start..range.end)).collect();
        let read = async |partition, std::ops::Range { start, end }| {
            Ok(times(&last_records(client, topic, Range { partition, start, end }, count).await?))
        };
        return newest_offsets(retained, count, COMPARED_MAX, read).await.map_err(failure);
    }
    let (mut tails, mut allowed) = (BTreeMap::new(), COUNTED_MAX);
    for range in &ranges {
        let tail = last_records(client, topic, *range, count.min(allowed + 1)).await?;
        allowed = allowed.checked_sub(tail.len() as u64).ok_or_else(|| {
            Failure::message(format!(
                "cannot count the last {count} records of a compacted topic, request fewer or use an offset or a time"
            ))
        })?;
        tails.insert(range.partition, tail);
    }
    // The records are selected by their indexes, which have no gaps.
    let indexes = ranges.iter().map(|range| (range.partition, 0..tails[&range.partition].len() as u64)).collect();
    let read = |partition, _| ready(Ok(times(&tails[&partition])));
    let starts = newest_offsets(indexes, count, COMPARED_MAX, read).await.map_err(failure)?;
    let offsets = starts.into_iter().zip(ranges).map(|((partition, index), range)| {
        (partition, tails[&partition].get(index as usize).map_or(range.end, |(offset, _)| *offset))
    });
    Ok(offsets.collect())
}

/// Returns false if compaction has not touched these ranges. The policy does not tell: gaps remain after it has changed.
async fn may_have_gaps(client: &Client, topic: &TopicInfo, ranges: &[Range]) -> bool {
    let Ok(Ok(states)) = timeout(STATE_TIMEOUT, client.compaction(&topic.name)).await else { return true };
    ranges.iter().any(|range| match states.get(range.partition as usize) {
        Some((_, Ok(info))) => info.is_due || info.clean_to > range.start,
        // An older leader does not support compaction.
        Some((_, Err(error))) => error.is_retryable(),
        None => true,
    })
}

/// Returns the last `count` records of a range. It steps back twice as far each time that it has found too few.
async fn last_records(client: &Client, topic: &TopicInfo, mut left: Range, count: u64) -> Result<Stamps, Failure> {
    let (mut found, mut step) = (Stamps::new(), count);
    while (found.len() as u64) < count && left.start < left.end {
        let start = left.end.saturating_sub(step).max(left.start);
        let mut earlier = scan(client, topic, Range { start, ..left }, count - found.len() as u64).await?;
        earlier.append(&mut found);
        (found, left.end, step) = (earlier, start, step.saturating_mul(2));
    }
    Ok(found)
}

/// Reads a whole range, and returns its last `count` records.
async fn scan(client: &Client, topic: &TopicInfo, range: Range, count: u64) -> Result<Stamps, Failure> {
    let (Range { partition, mut start, end }, mut found) = (range, Stamps::new());
    while start < end {
        let raw = client.read_raw(topic, partition, start, READ_BYTES).await?.raw;
        if raw.batches.is_empty() {
            break;
        }
        let mut reader = RecordReader::new(raw.batches, start, DecodeLimits::of_readers());
        while start < end {
            let (offsets, time) = match reader.read(|_| true) {
                ReadStep::Record { offset, record, .. } => (offset..offset + 1, record.timestamp_ms),
                // They count as new, so that the read reports them.
                ReadStep::Undecodable(undecodable) => (undecodable.offsets, i64::MAX),
                ReadStep::Denied | ReadStep::End => break,
            };
            start = offsets.end;
            let inside = offsets.end.min(end);
            found.extend((offsets.start.max(inside.saturating_sub(count))..inside).map(|offset| (offset, time)));
            found.drain(..(found.len() as u64).saturating_sub(count) as usize);
        }
    }
    Ok(found)
}
