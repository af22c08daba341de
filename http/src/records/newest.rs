//! The position of the last N records of a topic by timestamp, across partitions.

use quorate::{Client, OffsetQuery, PartitionIndex, Record, TopicInfo};
use quorate_views::{NewestError, newest_offsets};

use super::{
    cursor::Cursor,
    fetch::{Added, Fetch, FetchError, Memory, Sink},
    position::offsets,
};
use crate::{budget::ReadersBudget, problem::Problem};

/// The maximum N if records of several partitions must be compared.
const COMPARED_MAX: u64 = 1_000;
/// The size of each read.
const READ_BYTES: usize = 256 << 10;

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
    let retained = partitions.iter().map(|partition| (*partition, offsets(*partition))).collect();
    let read = |partition, tail| read_times(budget, client, topic, partition, tail);
    match newest_offsets(retained, count, COMPARED_MAX, read).await {
        Ok(starts) => Ok(starts.into_iter().collect()),
        Err(NewestError::Read(problem)) => Err(problem),
        Err(NewestError::TooMany) => Err(Problem::malformed(format!(
            "cannot select the last {count} records across several partitions: request at most {COMPARED_MAX}, or specify a partition"
        ))),
    }
}

/// The times of these records.
async fn read_times(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offsets: std::ops::Range<u64>,
) -> Result<Vec<i64>, Problem> {
    let mut times = Vec::new();
    while let from = offsets.start + times.len() as u64
        && from < offsets.end
    {
        let fetch = Fetch { budget, client, topic, partition, from, bytes: READ_BYTES, timeout: None };
        match fetch.run(Times { times: Vec::new(), end: offsets.end }, READ_BYTES).await {
            Ok(fetched) if fetched.decoded.count == 0 => break,
            Ok(fetched) => times.extend(fetched.decoded.sink.times),
            // They count as new, so that the read reports them.
            Err(FetchError::Unreadable(found)) => {
                times.extend((from..found.offsets.end.min(offsets.end)).map(|_| i64::MAX))
            }
            Err(FetchError::Client(error)) => return Err(error.into()),
            Err(FetchError::Problem(problem)) => return Err(problem),
        }
    }
    Ok(times)
}

/// A sink for the timestamps of the records before `end`.
struct Times {
    times: Vec<i64>,
    end: u64,
}

impl Sink for Times {
    fn add(&mut self, offset: u64, record: Record, _: &mut Memory) -> Added {
        self.times.push(record.timestamp_ms);
        if offset + 1 < self.end { Added::More } else { Added::Last }
    }
}
