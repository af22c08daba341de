//! The position of the last N records of a topic by timestamp, across partitions.

use std::ops::Range;

use quorate::{Client, Isolation, OffsetQuery, PartitionIndex, Record, TopicInfo};
use quorate_views::{NewestError, Stamps, last_records, newest_records};

use super::{
    cursor::Cursor,
    fetch::{Added, Fetch, FetchError, Memory, Sink},
    position::{ends, offsets},
};
use crate::{budget::ReadersBudget, problem::Problem};

/// The maximum N if records of several partitions must be compared.
const COMPARED_MAX: u64 = 1_000;
/// The maximum number of records that are counted in partitions with gaps.
const COUNTED_MAX: u64 = 100_000;
/// The size of each read.
const READ_BYTES: usize = 256 << 10;

/// The position `count` records before the end. Of several partitions, it is before the newest records of all.
pub(super) async fn find(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partitions: &[PartitionIndex],
    count: u64,
    isolation: Isolation,
) -> Result<Cursor, Problem> {
    let first = offsets(client, topic, partitions, OffsetQuery::First).await?;
    let last = ends(client, topic, partitions, isolation).await?;
    let offsets = |partition| first.get(partition).unwrap_or_default()..last.get(partition).unwrap_or_default();
    let retained = partitions.iter().map(|partition| (*partition, offsets(*partition))).collect();
    let read = |partition, part| read(budget, client, topic, partition, part, count.min(COUNTED_MAX + 1), isolation);
    match newest_records(client, topic, retained, count, (COMPARED_MAX, COUNTED_MAX), read).await {
        Ok(starts) => Ok(starts.into_iter().collect()),
        Err(NewestError::Read(problem)) => Err(problem),
        Err(NewestError::TooMany) => Err(Problem::malformed(format!(
            "cannot select the last {count} records across several partitions: request at most {COMPARED_MAX}, or \
             specify a partition"
        ))),
        Err(NewestError::TooManyWithGaps) => Err(Problem::malformed(format!(
            "cannot count the last {count} records of a compacted or transactional topic: request at most \
             {COUNTED_MAX}, or use an offset or a time"
        ))),
    }
}

/// Returns the offset of the last committed record in a range, if it has one.
pub(crate) async fn last_before(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offsets: Range<u64>,
) -> Result<Option<u64>, Problem> {
    let last =
        last_records(offsets, 1, |part| read(budget, client, topic, partition, part, 1, Isolation::Committed)).await?;
    Ok(last.back().map(|(offset, _)| *offset))
}

/// Reads the start of a range once. Returns the last `count` records that it has seen, and the offset after them.
async fn read(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offsets: Range<u64>,
    count: u64,
    isolation: Isolation,
) -> Result<(Stamps, u64), Problem> {
    let fetch = Fetch {
        budget,
        client,
        topic,
        partition,
        from: offsets.start,
        isolation,
        key: None,
        bytes: READ_BYTES,
        timeout: None,
    };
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
