//! The messages about records that a consumer group skips or cannot read.

use quorate::{Client, Error, GroupConsumer, Name, SkipCause, SkippedRecords, TopicInfo, TopicName};

use crate::commands::group::last_argument;
use crate::error::{Failure, warn_of_incomplete};

/// Fails if the group would skip future records of the topic, or if all its unread records of a partition were deleted.
/// Warns if it skips some that have arrived since its commit.
pub(crate) async fn check(client: &Client, group: &Name, topic: &TopicInfo) -> Result<(), Failure> {
    let name = &topic.name;
    for SkippedRecords { partition, offsets, cause, .. } in client.skipped_records(group, topic).await? {
        let first = offsets.start;
        let end = offsets.end;
        if cause == SkipCause::Deleted {
            let why = format!(
                "cannot read partition {partition} of topic {name} at offset {first}: the records before {end} were \
                 deleted"
            );
            return Err(Failure::message(with_remedy(&why, group, name, partition, end)));
        }
        let message = format!(
            "group {group} committed offset {end} when partition {partition} of topic {name} ended at {first}, so it \
             skips the records in between; to read them, run \
             `quorate group reset --topic {name} --partition {partition} --to {first} {group_argument}`",
            group_argument = last_argument(group)
        );
        if cause == SkipCause::CommitBeyondEnd {
            return Err(Failure::message(message));
        }
        warn_of_incomplete(&message);
    }
    Ok(())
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
