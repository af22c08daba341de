//! Resets of a consumer group's offsets, shared by the CLI, the HTTP API and the console.
//!
//! [`plan_reset`] resolves positions to offsets and [`apply_reset`] commits them. The steps are separate so that the
//! caller can ask for confirmation in between.

use std::time::{SystemTime, UNIX_EPOCH};

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{
    Client, CommittedOffset, Error, ErrorCode, Name, OffsetQuery, PartitionId, PartitionIndex, Position, TopicInfo,
};

use crate::milliseconds;

/// The maximum number of partitions whose offsets are looked up concurrently.
const CONCURRENT_LOOKUPS: usize = 64;

/// The new offset of each partition in a reset.
pub type ResetOffsets = Vec<(PartitionIndex, u64)>;

/// An error from [`plan_reset`].
#[derive(Debug, PartialEq, Eq)]
pub enum ResetError<E> {
    /// An offset lookup failed.
    Lookup(E),
    /// An explicit offset is outside `first..=end`.
    OutOfRange {
        /// The partition.
        partition: PartitionIndex,
        /// The requested offset.
        offset: u64,
        /// The first retained offset of the partition.
        first: u64,
        /// The last stable offset of the partition.
        end: u64,
    },
}

/// Resolves a position in each partition to an offset, and returns the offsets in the order of `positions`.
///
/// `lookup` is [`readable_offset`](crate::readable_offset) for committed records, with the caller's timeout and error
/// type. So a reset to the end skips no record of an open transaction.
///
/// # Errors
/// Returns the error of the first partition whose lookup fails or whose explicit offset is out of range.
pub async fn plan_reset<E, F: Future<Output = Result<u64, E>>>(
    positions: Vec<(PartitionIndex, Position)>,
    lookup: impl Fn(PartitionIndex, OffsetQuery) -> F,
) -> Result<ResetOffsets, ResetError<E>> {
    let lookup = &lookup;
    let offsets = stream::iter(positions).map(|(partition, position)| async move {
        let find = |query| async move { lookup(partition, query).await.map_err(ResetError::Lookup) };
        let offset = match position {
            Position::First => find(OffsetQuery::First).await?,
            Position::Last => find(OffsetQuery::Last).await?,
            Position::AtTime { ms } => find(OffsetQuery::AtTime { ms }).await?,
            Position::Ago(ago) => {
                let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(ago);
                find(OffsetQuery::AtTime { ms: milliseconds(time).try_into().unwrap_or(i64::MAX) }).await?
            }
            Position::Offset(offset) => {
                let first = find(OffsetQuery::First).await?;
                let end = find(OffsetQuery::Last).await?;
                if !(first..=end).contains(&offset) {
                    return Err(ResetError::OutOfRange { partition, offset, first, end });
                }
                offset
            }
        };
        Ok((partition, offset))
    });
    offsets.buffered(CONCURRENT_LOOKUPS).try_collect().await
}

/// Returns the committed offsets of a group. A group that does not exist has none; a reset creates it.
///
/// # Errors
/// Returns the errors of [`Client::group`], except for an unknown group.
pub async fn committed_offsets(client: &Client, group: &Name) -> Result<Vec<(PartitionId, CommittedOffset)>, Error> {
    match client.group(group).await {
        Ok(info) => Ok(info.committed),
        Err(error) if error.code() == Some(ErrorCode::UnknownGroup) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Commits `offsets` for the group.
///
/// # Errors
/// Returns the errors of [`Client::reset_group`].
pub async fn apply_reset(
    client: &Client,
    group: &Name,
    topic: &TopicInfo,
    offsets: &[(PartitionIndex, u64)],
) -> Result<(), Error> {
    let id = |index| PartitionId { topic: topic.id, index };
    let offsets: Vec<_> = offsets.iter().map(|&(partition, offset)| (id(partition), Some(offset))).collect();
    client.reset_group(group, &offsets).await
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;

    /// Plans a reset in which partition `n` starts at offset `10 * n` and ends at 30, and partition 3 has no leader.
    fn plan(partitions: &[PartitionIndex], position: Position) -> Result<ResetOffsets, ResetError<&'static str>> {
        let positions = partitions.iter().map(|&partition| (partition, position)).collect();
        block_on(plan_reset(positions, |partition, query| async move {
            match query {
                _ if partition == 3 => Err("no leader"),
                OffsetQuery::First => Ok(10 * u64::from(partition)),
                OffsetQuery::Last => Ok(30),
                OffsetQuery::AtTime { ms } => Ok(ms.unsigned_abs()),
            }
        }))
    }

    #[test]
    fn positions_are_resolved_per_partition() {
        assert_eq!(plan(&[0, 2], Position::First), Ok(vec![(0, 0), (2, 20)]));
        assert_eq!(plan(&[0, 2], Position::Last), Ok(vec![(0, 30), (2, 30)]));
        assert_eq!(plan(&[1], Position::AtTime { ms: 25 }), Ok(vec![(1, 25)]));
    }

    #[test]
    fn an_explicit_offset_must_be_in_range_in_every_partition() {
        for offset in [10, 30] {
            assert_eq!(plan(&[0, 1], Position::Offset(offset)), Ok(vec![(0, offset), (1, offset)]));
        }
        let out_of_range = |partition, offset, first| Err(ResetError::OutOfRange { partition, offset, first, end: 30 });
        assert_eq!(plan(&[0, 1, 2], Position::Offset(9)), out_of_range(1, 9, 10));
        assert_eq!(plan(&[0, 1, 2], Position::Offset(31)), out_of_range(0, 31, 0));
    }

    #[test]
    fn one_failed_lookup_fails_the_plan() {
        assert_eq!(plan(&[0, 3], Position::First), Err(ResetError::Lookup("no leader")));
    }
}
