//! The position of the last N records of a topic by timestamp, across partitions.

use axum::http::StatusCode;
use quorate::{Client, OffsetQuery, PartitionIndex, TopicInfo};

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
    let end = |partition: PartitionIndex| last.get(partition).unwrap_or_default();
    let earliest = |partition| end(partition).saturating_sub(count).max(first.get(partition).unwrap_or_default());
    let all: u64 = partitions.iter().map(|partition| end(*partition) - earliest(*partition)).sum();
    if all <= count || partitions.len() == 1 {
        return Ok(partitions.iter().map(|partition| (*partition, earliest(*partition))).collect());
    }
    if count > COMPARED_MAX {
        let detail = format!(
            "cannot select the last {count} records across several partitions: request at most {COMPARED_MAX}, or specify a partition"
        );
        return Err(Problem::new(StatusCode::BAD_REQUEST, "invalid-request", detail));
    }
    let mut times = Vec::with_capacity(partitions.len());
    for &partition in partitions {
        times.push(read_times(client, topic, partition, earliest(partition)..end(partition)).await?);
    }
    let taken = newest(&times, count as usize);
    Ok(partitions.iter().zip(taken).map(|(partition, taken)| (*partition, end(*partition) - taken as u64)).collect())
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

/// Returns how many trailing records of each partition are among the `count` newest overall. Within a partition, offset
/// order applies regardless of producer timestamps.
fn newest(times: &[Vec<i64>], count: usize) -> Vec<usize> {
    let mut taken = vec![0; times.len()];
    for _ in 0..count {
        let next = |index: usize| times[index].len().checked_sub(taken[index] + 1).map(|at| (times[index][at], index));
        let Some((_, index)) = (0..times.len()).filter_map(next).max() else { break };
        taken[index] += 1;
    }
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_records_are_taken_from_the_ends() {
        let times = [vec![1, 2, 9], vec![], vec![3, 4, 5, 6]];
        assert_eq!(newest(&times, 3), [1, 0, 2]);
        assert_eq!(newest(&times, 100), [3, 0, 4]);
        assert_eq!(newest(&[vec![9, 1], vec![5, 5]], 2), [0, 2], "an old record keeps those before it back");
    }
}
