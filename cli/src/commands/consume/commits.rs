//! Finds committed offsets that are or were outside their partition. Kafka clients can commit any offset.

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Client, CommittedOffset, Error, GroupConsumer, Isolation, Name, OffsetQuery, TopicInfo, TopicName};
use quorate_views::committed_offsets;

use super::range::PARTITIONS_ASKED_MAX;
use crate::commands::group::last_argument;
use crate::error::{Failure, warn_of_incomplete};

/// The margin between the clocks of a group's coordinator and a partition's leader.
const CLOCK_SKEW_MS: i64 = 500;

/// Fails if the group would skip future records of the topic, or if all its unread records of a partition were deleted. Warns if it
/// skips some that have arrived since its commit.
pub(crate) async fn check(client: &Client, group: &Name, topic: &TopicInfo) -> Result<(), Failure> {
    let name = &topic.name;
    let mut committed = committed_offsets(client, group).await?;
    committed.retain(|(id, _)| id.topic == topic.id);
    let checks = stream::iter(committed).map(|(id, CommittedOffset { offset, committed_at_ms })| async move {
        let partition = id.index;
        let end = client.end_offset(id, Isolation::Uncommitted).await?;
        // No member would read an empty partition, and notice it.
        if offset < end && client.offset(name, partition, OffsetQuery::First).await? >= end {
            let why = format!("cannot read partition {partition} of topic {name} at offset {offset}: the records before {end} were deleted");
            return Err(Failure::message(with_remedy(&why, group, name, partition, end)));
        }
        let first_after = |ms| client.offset(name, partition, OffsetQuery::AtTime { ms });
        if offset <= end && offset <= first_after(committed_at_ms.saturating_add(CLOCK_SKEW_MS)).await.unwrap_or(end) {
            return Ok(());
        }
        let first = first_after(committed_at_ms).await?;
        let message = format!(
            "group {group} committed offset {offset} when partition {partition} of topic {name} ended at {first}, so it skips the \
             records in between; to read them, run `quorate group reset --topic {name} --partition {partition} --to {first} {group_argument}`",
            group_argument = last_argument(group)
        );
        if offset > end {
            return Err(Failure::message(message));
        }
        warn_of_incomplete(&message);
        Ok(())
    });
    checks.buffered(PARTITIONS_ASKED_MAX).try_collect().await
}

/// Adds the remedy to the error of a member whose next record cannot be read.
pub(crate) fn explain(error: Error, member: &GroupConsumer, group: &Name, topic: &TopicName) -> Failure {
    let (partition, to, why) = match (&error, member.unreadable()) {
        (_, Some(found)) => (found.partition.index, found.offsets.end, format!("cannot read {found}")),
        (&Error::OffsetOutOfRange { ref place, offset, log_start_offset, .. }, _) if offset < log_start_offset => (
            place.partition.unwrap_or(0),
            log_start_offset,
            format!("cannot read {place} at offset {offset}: the records before {log_start_offset} were deleted"),
        ),
        _ => return error.into(),
    };
    Failure::Explained(Box::new(error), with_remedy(&why, group, topic, partition, to))
}

fn with_remedy(why: &str, group: &Name, topic: &TopicName, partition: u32, to: u64) -> String {
    let group = last_argument(group);
    format!("{why}; to skip them, run `quorate group reset --topic {topic} --partition {partition} --to {to} {group}`")
}
