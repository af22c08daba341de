//! `quorate consume --key`

use quorate::{Client, Isolation, KeyFollower, OffsetQuery, TimeKind, TopicInfo, TopicName, partition_of_key};
use quorate_views::readable_offset;

use super::{From, RecordWriter};
use crate::context::Context;
use crate::error::{Failure, warn};

/// Tells the user that a read of one key reads its whole partition.
pub(crate) fn warn_of_scan(topic: &TopicName) {
    warn(&format!(
        "topic {topic} has no key index, so the key's partition under the default partitioner is scanned; `quorate topic alter {topic} --index-keys` \
         makes this faster"
    ));
}

/// Returns a reader of the key at a position.
pub(super) async fn open(
    context: &Context,
    client: &Client,
    topic: &TopicInfo,
    key: Vec<u8>,
    (from, by): (From, TimeKind),
) -> Result<KeyFollower, Failure> {
    let partition = partition_of_key(&key, topic.config.partitions);
    let look_up = |query| {
        context.within(
            "fetching the offsets",
            readable_offset(client, topic, partition, (query, by), Isolation::Committed),
        )
    };
    let offset = match from {
        From::First => 0,
        From::Offset(offset) => offset,
        From::Last => look_up(OffsetQuery::Last).await?,
        From::AtTime(ms) => look_up(OffsetQuery::AtTime { ms }).await?,
        From::Newest(count) => {
            return Err(Failure::Usage(format!(
                "--from -{count} cannot be combined with --key, give an offset or a time, or print the last record with \
                 `quorate get {} KEY`",
                topic.name
            )));
        }
    };
    if !context.within("fetching the topic", client.topic_options(topic)).await?.has_key_index() {
        warn_of_scan(&topic.name);
    }
    Ok(client.key(&topic.name, key).follow(offset))
}

/// Prints the records of the key, up to `--count`.
pub(super) async fn print(mut records: KeyFollower, writer: &mut RecordWriter, follow: bool) -> Result<(), Failure> {
    while !writer.is_full() {
        let record = match records.try_next().await? {
            Some(record) => record,
            None if follow => {
                writer.flush()?;
                records.next().await?
            }
            None => break,
        };
        writer.write(&record)?;
    }
    Ok(())
}
