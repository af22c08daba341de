//! The start of the last N records of a topic, across partitions: `--from -N` in the CLI and `?from=-N` over HTTP.
//!
//! Without gaps, the last N records of a partition have its last N offsets. Otherwise they are searched for.

use std::{
    collections::{BTreeMap, VecDeque},
    future::ready,
    ops::Range,
};

use futures::{
    StreamExt,
    future::{join3, try_join_all},
    stream,
};
use quorate::{Client, PartitionId, PartitionIndex, TopicInfo, mirror::Mirrors};

use crate::transactions::may_have_transactions;

/// The factor by which the search widens its steps.
const GROWTH: u64 = 16;
/// The maximum number of concurrent requests for the state of compaction.
const PARTITIONS_ASKED_MAX: usize = 64;
/// The maximum number of partitions that are read at once.
const PARTITIONS_READ_MAX: usize = 16;

/// The offsets and timestamps of consecutive records.
pub type Stamps = VecDeque<(u64, i64)>;
/// The offsets that each partition holds.
type Retained = Vec<(PartitionIndex, Range<u64>)>;

/// An error from [`newest_records`].
#[derive(Debug, PartialEq, Eq)]
pub enum NewestError<E> {
    /// Reading the timestamps failed.
    Read(E),
    /// Records of several partitions must be compared, and more than `compared_max` were requested.
    TooMany,
    /// The partitions have gaps, and more than `counted_max` records would have to be counted.
    TooManyWithGaps,
}

/// Returns the offset in each partition at which the `count` newest records of all partitions start. Records of
/// different partitions are compared by timestamp. Within a partition, offset order applies regardless of timestamps.
///
/// `retained` has the offsets that each partition holds. `read` reads a partition as [`last_records`] describes. If the
/// last `counted_max` records have no gaps, earlier ones are assumed to have none from transactions or a mirror either.
///
/// # Errors
/// See [`NewestError`].
pub async fn newest_records<E, F: Future<Output = Result<(Stamps, u64), E>>>(
    client: &Client,
    topic: &TopicInfo,
    retained: Retained,
    count: u64,
    (compared_max, counted_max): (u64, u64),
    read: impl Fn(PartitionIndex, Range<u64>) -> F,
) -> Result<Vec<(PartitionIndex, u64)>, NewestError<E>> {
    let read = &read;
    let tail = |partition, offsets, count| last_records(offsets, count, move |part| read(partition, part));
    let times = |stamps: &Stamps| stamps.iter().map(|(_, time)| *time).collect::<Vec<_>>();
    let is_all = retained.iter().map(|(_, offsets)| offsets.end.saturating_sub(offsets.start)).sum::<u64>() <= count;
    let without_gaps = || {
        let read = move |partition, offsets| async move { Ok(times(&tail(partition, offsets, count).await?)) };
        newest_offsets(retained.clone(), count, compared_max, read)
    };
    if is_all {
        return without_gaps().await;
    }
    let (mut has_gaps, has_transactions, is_mirrored) = join3(
        may_be_compacted(client, topic, &retained, count),
        may_have_transactions(client),
        may_be_mirrored(client, topic, &retained, count),
    )
    .await;
    // Only a read shows the gaps that transactions have left, here or in the source of a mirror.
    if !(has_gaps || has_transactions || is_mirrored) {
        return without_gaps().await;
    }
    let mut tails = BTreeMap::new();
    let mut allowed = counted_max;
    // Together, concurrent reads stay within the limit.
    for some in retained.chunks(PARTITIONS_READ_MAX.min((counted_max / count.max(1)).max(1) as usize)) {
        let reads = some.iter().map(|(partition, offsets)| tail(*partition, offsets.clone(), count.min(allowed + 1)));
        let found = try_join_all(Vec::from_iter(reads)).await.map_err(NewestError::Read)?;
        for ((partition, offsets), stamps) in some.iter().zip(found) {
            has_gaps |= stamps.front().map_or(offsets.start, |stamp| stamp.0) + (stamps.len() as u64) < offsets.end;
            allowed = match allowed.checked_sub(stamps.len() as u64) {
                Some(allowed) => allowed,
                None if has_gaps => return Err(NewestError::TooManyWithGaps),
                // The limit must not apply to topics without transactions.
                None => return without_gaps().await,
            };
            tails.insert(*partition, (stamps, offsets.end));
        }
    }
    // The records are selected by their indexes, which have no gaps.
    let indexes = tails.iter().map(|(partition, (stamps, _))| (*partition, 0..stamps.len() as u64)).collect();
    let read = |partition, _| ready(Ok(times(&tails[&partition].0)));
    let starts = newest_offsets(indexes, count, compared_max, read).await?.into_iter().zip(tails.values());
    Ok(starts
        .map(|((partition, index), (stamps, end))| {
            (partition, stamps.get(index as usize).map_or(*end, |stamp| stamp.0))
        })
        .collect())
}

/// Returns false if compaction has not reached the last `count` offsets of any of these partitions. The topic's policy
/// does not tell, because gaps remain after it has changed.
async fn may_be_compacted(client: &Client, topic: &TopicInfo, retained: &Retained, count: u64) -> bool {
    let each = stream::iter(retained.clone()).map(|(partition, offsets)| async move {
        let first = offsets.end.saturating_sub(count).max(offsets.start);
        match client.partition_compaction(topic, partition).await {
            Ok(info) => info.is_due || info.pass.is_some() || info.clean_to > first,
            // An older leader does not support compaction.
            Err(error) => error.is_retryable(),
        }
    });
    each.buffer_unordered(PARTITIONS_ASKED_MAX).any(ready).await
}

/// Returns false if a mirror has written none of the last `count` offsets of these partitions. The topic's options do
/// not tell, because gaps remain after the promotion.
async fn may_be_mirrored(client: &Client, topic: &TopicInfo, retained: &Retained, count: u64) -> bool {
    let each = stream::iter(retained.clone()).map(|(index, offsets)| async move {
        let first = offsets.end.saturating_sub(count).max(offsets.start);
        match Mirrors::of(client).position(PartitionId { topic: topic.id, index }).await {
            Ok(position) => position.mirrored_end_offset > first,
            // An older leader does not support mirrors.
            Err(error) => error.is_retryable() && error.code() != Some(quorate::ErrorCode::NotUpgraded),
        }
    });
    each.buffer_unordered(PARTITIONS_ASKED_MAX).any(ready).await
}

/// Returns the last `count` records of a range. `read` returns the first records of a range, or at least the last
/// `count` of those, and the offset after them.
///
/// Logs are read only forward. So the search steps back exponentially, and bisects once it has met enough records.
///
/// # Errors
/// The first error of `read`.
pub async fn last_records<E, F: Future<Output = Result<(Stamps, u64), E>>>(
    mut left: Range<u64>,
    count: u64,
    read: impl Fn(Range<u64>) -> F,
) -> Result<Stamps, E> {
    // The known records before and after `left`.
    let mut earlier = Stamps::new();
    let mut later = Stamps::new();
    let mut step = count;
    while (later.len() as u64) < count && !left.is_empty() {
        let width = left.end - left.start;
        let back = if earlier.is_empty() { step } else { count.max(width / 2) };
        let from = left.end - back.min(width);
        let mut found = Stamps::new();
        let mut next = from;
        while next < left.end && (found.len() as u64) < count {
            let (mut more, after) = read(next..left.end).await?;
            found.append(&mut more);
            next = after;
        }
        if next < left.end {
            earlier = found;
            left.start = next;
        } else {
            found.append(&mut later);
            later = found;
            left.end = from;
            step = step.saturating_mul(GROWTH);
        }
    }
    earlier.append(&mut later);
    Ok(earlier.split_off((earlier.len() as u64).saturating_sub(count) as usize))
}

/// Same as [`newest_records`] for partitions without gaps. `read_times` returns the timestamps of a range.
async fn newest_offsets<E, F: Future<Output = Result<Vec<i64>, E>>>(
    retained: Retained,
    count: u64,
    compared_max: u64,
    read_times: impl Fn(PartitionIndex, Range<u64>) -> F,
) -> Result<Vec<(PartitionIndex, u64)>, NewestError<E>> {
    let mut tails = retained;
    for (_, tail) in &mut tails {
        tail.start = tail.end.saturating_sub(count).max(tail.start).min(tail.end);
    }
    if tails.iter().map(|(_, tail)| tail.end - tail.start).sum::<u64>() <= count {
        return Ok(tails.into_iter().map(|(partition, tail)| (partition, tail.start)).collect());
    }
    if count > compared_max {
        return Err(NewestError::TooMany);
    }
    let mut newest: Vec<(i64, usize)> = Vec::new();
    for (first, some) in (0..).step_by(PARTITIONS_READ_MAX).zip(tails.chunks(PARTITIONS_READ_MAX)) {
        let reads = Vec::from_iter(some.iter().map(|(partition, tail)| read_times(*partition, tail.clone())));
        for (index, times) in (first..).zip(try_join_all(reads).await.map_err(NewestError::Read)?) {
            // A record is selected only with all that follow it, so it ranks no higher than they do.
            let mut rank = i64::MAX;
            for time in times.into_iter().rev() {
                rank = rank.min(time);
                newest.push((rank, index));
            }
        }
        newest.sort_by(|left, right| right.cmp(left));
        newest.truncate(count as usize);
    }
    let mut starts: Vec<_> = tails.into_iter().map(|(partition, tail)| (partition, tail.end)).collect();
    for (_, index) in newest {
        let (_, start) = &mut starts[index];
        *start -= 1;
    }
    Ok(starts)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::executor::block_on;

    use super::*;

    /// Returns the start offsets in partitions that have records with these timestamps.
    fn starts(times: &[&[i64]], count: u64) -> Result<Vec<u64>, NewestError<()>> {
        let retained = (0..).zip(times).map(|(partition, times)| (partition, 0..times.len() as u64)).collect();
        let read =
            |partition: u32, tail: Range<u64>| ready(Ok(times[partition as usize][tail.start as usize..].to_vec()));
        let starts = block_on(newest_offsets(retained, count, 3, read))?;
        Ok(starts.into_iter().map(|(_, start)| start).collect())
    }

    #[test]
    fn the_newest_records_are_taken_from_the_ends() {
        let times: [&[i64]; 3] = [&[1, 2, 9], &[], &[3, 4, 5, 6]];
        assert_eq!(starts(&times, 3), Ok(vec![2, 0, 2]));
        assert_eq!(starts(&times, 0), Ok(vec![3, 0, 4]));
        assert_eq!(starts(&times, 100), Ok(vec![0, 0, 0]));
        assert_eq!(starts(&times, 4), Err(NewestError::TooMany));
        assert_eq!(starts(&[&[9, 1], &[5, 5]], 2), Ok(vec![2, 0]), "an old record keeps those before it back");
    }

    #[test]
    fn the_last_records_among_a_billion_offsets_take_few_reads() {
        let spread = |count: u64, distance: u64| (0..count).map(|index| 7 + index * distance).collect::<Vec<_>>();
        for records in [spread(0, 1), spread(10, 99_999_999), spread(10_000, 1), spread(10_000, 50_000)] {
            for count in [0, 1, 3, 20] {
                let read_count = Cell::new(0);
                let read = |part: Range<u64>| {
                    read_count.set(read_count.get() + 1);
                    let inside = records.iter().filter(|offset| part.contains(offset));
                    let stamps: Stamps = inside.take(16).map(|offset| (*offset, 0)).collect();
                    let next = stamps.back().map_or(part.end, |(offset, _)| offset + 1);
                    ready(Ok::<_, ()>((stamps, next)))
                };
                let found = block_on(last_records(0..1_000_000_000, count as u64, read)).unwrap_or_default();
                let expected = &records[records.len().saturating_sub(count)..];
                assert!(found.iter().map(|(offset, _)| offset).eq(expected), "{found:?}");
                assert!(read_count.get() < 70, "{} reads", read_count.get());
            }
        }
    }
}
