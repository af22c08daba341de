//! The position of the last N records of a topic by timestamp, across partitions.

use quorate::{Client, OffsetQuery, PartitionIndex, TopicInfo};
use quorate_views::{NewestError, newest_offsets};

use super::{
    cursor::Cursor,
    position::offsets,
    read::{damaged, records},
};
use crate::problem::Problem;

/// The maximum N if records of several partitions must be compared.
const COMPARED_MAX: u64 = 1_000;
/// The size of each read.
const READ_BYTES: usize = 256 << 10;

/// The position `count` records before the end. Of several partitions, it is before the newest records of all.
pub(super) async fn find(
    client: &Client,
    topic: &TopicInfo,
    partitions: &[PartitionIndex],
    count: u64,
) -> Result<Cursor, Problem> {
    let first = offsets(client, topic, partitions, OffsetQuery::First).await?;
    let last = offsets(client, topic, partitions, OffsetQuery::Last).await?;
    let offsets = |partition| first.get(partition).unwrap_or_default()..last.get(partition).unwrap_or_default();
    let retained = partitions.iter().map(|partition| (*partition, offsets(*partition))).collect();
    let read = |partition, tail| read_times(client, topic, partition, tail);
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
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    offsets: std::ops::Range<u64>,
) -> Result<Vec<i64>, Problem> {
    let (mut times, mut next) = (Vec::new(), offsets.start);
    while next < offsets.end {
        let read = client.read_raw(topic, partition, next, READ_BYTES).await?.raw;
        if read.next_offset == next {
            break;
        }
        for (offset, record) in (next..offsets.end).zip(records(read.batches, next)) {
            times.push(record.map_err(|error| damaged(partition, offset, &error))?.timestamp_ms);
        }
        next = read.next_offset;
    }
    Ok(times)
}
