//! The position of the last N records of a topic by timestamp, across partitions.
//!
//! Without gaps, the last N records of a partition have its last N offsets. Otherwise they are searched for.

use std::{
    collections::{BTreeMap, VecDeque},
    future::ready,
    ops::Range,
};

use quorate::{Client, OffsetQuery, PartitionIndex, Record, TopicInfo};
use quorate_views::{NewestError, newest_offsets};
use tokio::time::timeout;

use super::{
    cursor::Cursor,
    fetch::{Added, Fetch, FetchError, Memory, Sink},
    outage::PARTITION_TIMEOUT,
    position::offsets,
};
use crate::{budget::ReadersBudget, problem::Problem};

/// The maximum N if records of several partitions must be compared.
const COMPARED_MAX: u64 = 1_000;
/// The maximum number of records that are counted in partitions with gaps.
const COUNTED_MAX: u64 = 100_000;
/// The size of each read.
const READ_BYTES: usize = 256 << 10;
/// The factor by which the search widens its steps.
const GROWTH: u64 = 16;

/// The offsets and timestamps of consecutive records.
type Stamps = VecDeque<(u64, i64)>;
/// The offsets that each partition holds.
type Retained = Vec<(PartitionIndex, Range<u64>)>;

/// The position `count` records before the end. Of several partitions, it is before the newest records of all.
pub(super) async fn find(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partitions: &[PartitionIndex],
    count: u64,
) -> Result<Cursor, Problem> {
    let first = offsets(client, topic, partitions, OffsetQuery::First).await?;
    let last = offsets(client, topic, partitions, OffsetQuery::Last).await?;
    let offsets = |partition| first.get(partition).unwrap_or_default()..last.get(partition).unwrap_or_default();
    let retained: Retained = partitions.iter().map(|partition| (*partition, offsets(*partition))).collect();
    let tail = |partition, offsets, count| {
        last_records(offsets, count, move |part| read(budget, client, topic, partition, part, count))
    };
    let times = |stamps: &Stamps| stamps.iter().map(|(_, time)| *time).collect::<Vec<_>>();
    let problem = |error| match error {
        NewestError::Read(problem) => problem,
        NewestError::TooMany => Problem::malformed(format!(
            "cannot select the last {count} records across several partitions: request at most {COMPARED_MAX}, or specify a partition"
        )),
    };
    if !may_have_gaps(client, topic, &retained, count).await {
        let read = |partition, offsets| async move { Ok(times(&tail(partition, offsets, count).await?)) };
        return Ok(newest_offsets(retained, count, COMPARED_MAX, read).await.map_err(problem)?.into_iter().collect());
    }
    let (mut tails, mut allowed) = (BTreeMap::new(), COUNTED_MAX);
    for (partition, offsets) in retained {
        let stamps = tail(partition, offsets, count.min(allowed + 1)).await?;
        allowed = allowed.checked_sub(stamps.len() as u64).ok_or_else(|| {
            Problem::malformed(format!(
                "cannot count the last {count} records of a compacted topic: request at most {COUNTED_MAX}, or use an offset or a time"
            ))
        })?;
        tails.insert(partition, stamps);
    }
    // The records are selected by their indexes, which have no gaps.
    let indexes = tails.iter().map(|(partition, stamps)| (*partition, 0..stamps.len() as u64)).collect();
    let read = |partition, _| ready(Ok(times(&tails[&partition])));
    let starts = newest_offsets(indexes, count, COMPARED_MAX, read).await.map_err(problem)?;
    let offset =
        |partition, index| tails[&partition].get(index as usize).map_or(offsets(partition).end, |stamp| stamp.0);
    Ok(starts.into_iter().map(|(partition, index)| (partition, offset(partition, index))).collect())
}

/// Returns false if compaction has not reached the last `count` offsets of any of these partitions. The topic's policy
/// does not tell, because gaps remain after it has changed.
async fn may_have_gaps(client: &Client, topic: &TopicInfo, retained: &Retained, count: u64) -> bool {
    let Ok(Ok(states)) = timeout(PARTITION_TIMEOUT, client.compaction(&topic.name)).await else { return true };
    retained.iter().any(|(partition, offsets)| match states.get(*partition as usize) {
        Some((_, Ok(info))) => {
            info.is_due || info.pass.is_some() || info.clean_to > offsets.end.saturating_sub(count).max(offsets.start)
        }
        // An older leader does not support compaction.
        Some((_, Err(error))) => error.is_retryable(),
        None => true,
    })
}

/// Returns the offset of the last record in a range, if it has one.
pub(crate) async fn last_before(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offsets: Range<u64>,
) -> Result<Option<u64>, Problem> {
    let last = last_records(offsets, 1, |part| read(budget, client, topic, partition, part, 1)).await?;
    Ok(last.back().map(|(offset, _)| *offset))
}

/// Returns the last `count` records of a range. `read` returns the first records of a range, or at least the last `count`
/// of those, and the offset after them.
///
/// Logs are read only forward. So the search steps back exponentially, and bisects once it has met enough records.
async fn last_records<F: Future<Output = Result<(Stamps, u64), Problem>>>(
    mut left: Range<u64>,
    count: u64,
    read: impl Fn(Range<u64>) -> F,
) -> Result<Stamps, Problem> {
    // The known records before and after `left`.
    let (mut earlier, mut later, mut step) = (Stamps::new(), Stamps::new(), count);
    while (later.len() as u64) < count && !left.is_empty() {
        let width = left.end - left.start;
        let back = if earlier.is_empty() { step } else { count.max(width / 2) };
        let from = left.end - back.min(width);
        let (mut found, mut next) = (Stamps::new(), from);
        while next < left.end && (found.len() as u64) < count {
            let (mut more, after) = read(next..left.end).await?;
            found.append(&mut more);
            next = after;
        }
        if next < left.end {
            (earlier, left.start) = (found, next);
        } else {
            found.append(&mut later);
            (later, left.end, step) = (found, from, step.saturating_mul(GROWTH));
        }
    }
    earlier.append(&mut later);
    Ok(earlier.split_off((earlier.len() as u64).saturating_sub(count) as usize))
}

/// Reads the start of a range once. Returns the last `count` records that it has seen, and the offset after them.
async fn read(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offsets: Range<u64>,
    count: u64,
) -> Result<(Stamps, u64), Problem> {
    let fetch = Fetch { budget, client, topic, partition, from: offsets.start, bytes: READ_BYTES, timeout: None };
    let sink = Times { stamps: Stamps::new(), count, next_offset: offsets.end, end: offsets.end };
    match fetch.run(sink, READ_BYTES).await {
        Ok(fetched) => Ok((fetched.decoded.sink.stamps, fetched.decoded.sink.next_offset)),
        // They count as new, so that the read reports them.
        Err(FetchError::Unreadable(found)) => {
            let end = found.offsets.end.min(offsets.end);
            let last = found.offsets.start.max(end.saturating_sub(count))..end;
            Ok((last.map(|offset| (offset, i64::MAX)).collect(), end))
        }
        Err(FetchError::Client(error)) => Err(error.into()),
        Err(FetchError::Problem(problem)) => Err(problem),
    }
}

/// A sink for the last `count` records before `end`.
struct Times {
    stamps: Stamps,
    count: u64,
    /// The offset at which reading continues: `end` if no record before it is left.
    next_offset: u64,
    end: u64,
}

impl Sink for Times {
    fn add(&mut self, offset: u64, record: Record, _: &mut Memory) -> Added {
        self.next_offset = self.end.min(offset + 1);
        if offset < self.end {
            self.stamps.push_back((offset, record.timestamp_ms));
        }
        if self.stamps.len() as u64 > self.count {
            self.stamps.pop_front();
        }
        if self.next_offset < self.end { Added::More } else { Added::Last }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn the_last_records_among_a_billion_offsets_take_few_reads() {
        let spread = |count: u64, distance: u64| (0..count).map(|index| 7 + index * distance).collect::<Vec<_>>();
        for records in [spread(0, 1), spread(10, 99_999_999), spread(10_000, 1), spread(10_000, 50_000)] {
            for count in [0, 1, 3, 20] {
                let read_count = Cell::new(0);
                let read = |part: Range<u64>| {
                    read_count.set(read_count.get() + 1);
                    let inside = records.iter().filter(|offset| part.contains(offset));
                    let stamps: Stamps = inside.take(16).map(|offset| (*offset, 0)).collect();
                    let next = stamps.back().map_or(part.end, |(offset, _)| offset + 1);
                    ready(Ok((stamps, next)))
                };
                let found = last_records(0..1_000_000_000, count as u64, read).await.unwrap_or_default();
                let expected = &records[records.len().saturating_sub(count)..];
                assert!(found.iter().map(|(offset, _)| offset).eq(expected), "{found:?}");
                assert!(read_count.get() < 70, "{} reads", read_count.get());
            }
        }
    }
}
