//! Finds committed offsets that are or were outside their partition. Kafka clients can commit any offset.

use std::ops::Range;

use futures::{StreamExt, TryStreamExt, stream};
use quorate_cluster_config::{Name, PartitionId, PartitionIndex, TopicName};
use quorate_protocol::{CommittedOffset, ErrorCode, Isolation, OffsetQuery, TopicInfo};

use crate::{client::Client, error::Error};

/// The margin between the clocks of a group's coordinator and a partition's leader.
const CLOCK_SKEW_MS: i64 = 500;
/// The number of partitions that are checked concurrently.
const CHECKS_MAX: usize = 64;

/// Records of a partition that a consumer group does not get, although it has not read them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SkippedRecords {
    /// The partition.
    pub partition: PartitionIndex,
    /// The offsets of the records.
    pub offsets: Range<u64>,
    /// The reason.
    pub cause: SkipCause,
}

/// The reason why a consumer group skips records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SkipCause {
    /// All records from the committed offset on were deleted.
    Deleted,
    /// The committed offset is beyond the end of the partition, so the group would also skip future records.
    CommitBeyondEnd,
    /// The committed offset was beyond the end at the time of the commit, and the partition has reached it since.
    CommitWasBeyondEnd,
}

impl Client {
    /// Finds the partitions of a topic in which a consumer group skips records without an error from its members: those
    /// with a commit beyond the end, and those that have become empty. Call this before joining the group. An unknown
    /// group skips nothing.
    ///
    /// # Errors
    /// As [`Client::group`] and [`Client::offset`].
    pub async fn skipped_records(&self, group: &Name, topic: &TopicInfo) -> Result<Vec<SkippedRecords>, Error> {
        let mut committed = match self.group(group).await {
            Ok(info) => info.committed,
            Err(error) if error.code() == Some(ErrorCode::UnknownGroup) => Vec::new(),
            Err(error) => return Err(error),
        };
        committed.retain(|(id, _)| id.topic == topic.id);
        let checks = stream::iter(committed).map(|(id, commit)| self.skipped_in(&topic.name, id, commit));
        let found: Vec<Option<SkippedRecords>> = checks.buffered(CHECKS_MAX).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    async fn skipped_in(
        &self,
        topic: &TopicName,
        id: PartitionId,
        CommittedOffset { offset, committed_at_ms }: CommittedOffset,
    ) -> Result<Option<SkippedRecords>, Error> {
        let partition = id.index;
        let end = self.end_offset(id, Isolation::Uncommitted).await?;
        // No member would read an empty partition, and notice it.
        if offset < end && self.offset(topic, partition, OffsetQuery::First).await? >= end {
            return Ok(Some(SkippedRecords { partition, offsets: offset..end, cause: SkipCause::Deleted }));
        }
        let first_after = |ms| self.offset(topic, partition, OffsetQuery::AtTime { ms });
        if offset <= end && offset <= first_after(committed_at_ms.saturating_add(CLOCK_SKEW_MS)).await.unwrap_or(end) {
            return Ok(None);
        }
        let end_at_commit = first_after(committed_at_ms).await?;
        let cause = if offset > end { SkipCause::CommitBeyondEnd } else { SkipCause::CommitWasBeyondEnd };
        Ok(Some(SkippedRecords { partition, offsets: end_at_commit..offset, cause }))
    }
}
