//! The start of the last N records of a topic, across partitions: `--from -N` in the CLI and `?from=-N` over HTTP.

use std::ops::Range;

use quorate::PartitionIndex;

/// An error from [`newest_offsets`].
#[derive(Debug, PartialEq, Eq)]
pub enum NewestError<E> {
    /// Reading the timestamps failed.
    Read(E),
    /// Records of several partitions must be compared, and more than `compared_max` were requested.
    TooMany,
}

/// Returns the offset in each partition at which the `count` newest records of all partitions start. Records of
/// different partitions are compared by timestamp. Within a partition, offset order applies regardless of timestamps.
///
/// `retained` has the offsets that each partition holds, and `read_times` returns the timestamps of a range of them.
///
/// # Errors
/// See [`NewestError`].
pub async fn newest_offsets<E, F: Future<Output = Result<Vec<i64>, E>>>(
    retained: Vec<(PartitionIndex, Range<u64>)>,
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
    for (index, (partition, tail)) in tails.clone().into_iter().enumerate() {
        let times = read_times(partition, tail).await.map_err(NewestError::Read)?;
        // A record is selected only with all that follow it, so it ranks no higher than they do.
        let mut rank = i64::MAX;
        for time in times.into_iter().rev() {
            rank = rank.min(time);
            newest.push((rank, index));
        }
        newest.sort_by(|left, right| right.cmp(left));
        newest.truncate(count as usize);
    }
    let mut starts: Vec<_> = tails.into_iter().map(|(partition, tail)| (partition, tail.end)).collect();
    for (_, index) in newest {
        starts[index].1 -= 1;
    }
    Ok(starts)
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;

    /// Returns the start offsets in partitions that have records with these timestamps.
    fn starts(times: &[&[i64]], count: u64) -> Result<Vec<u64>, NewestError<()>> {
        let retained = (0..).zip(times).map(|(partition, times)| (partition, 0..times.len() as u64)).collect();
        let read = |partition: u32, tail: Range<u64>| {
            std::future::ready(Ok(times[partition as usize][tail.start as usize..].to_vec()))
        };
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
}
