//! `quorate consume --key`

use quorate::{Client, Isolation, KeyFollower, OffsetQuery, TimeKind, TopicInfo, partition_of_key};
use quorate_views::readable_offset;

use super::{From, RecordWriter};
use crate::context::Context;
use crate::error::{Failure, warn, warn_of_incomplete};

/// Tells the user that a read of one key reads its whole partition.
pub(crate) fn warn_of_scan(topic: &TopicInfo) {
    let (name, remedy) = (&topic.name, format!("`quorate topic alter {} --index-keys`", topic.name));
    match topic.config.partitions {
        1 => warn(&format!("topic {name} has no key index, so it is scanned; {remedy} makes this faster")),
        _ => warn_of_incomplete(&format!(
            "topic {name} has no key index, so only the key's partition under the default partitioner is scanned; search all with \
             `quorate table {name} KEY`, or run {remedy}"
        )),
    }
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
        warn_of_scan(topic);
    }
    Ok(client.key(&topic.name, key).follow(offset))
}

/// Prints the records of the key, up to `--count`.
pub(super) async fn print(mut records: KeyFollower, writer: &mut RecordWriter, follow: bool) -> Result<(), Failure> {
    while !writer.is_full() {
        let mut next =
            std::pin::pin!(async { if follow { records.next().await.map(Some) } else { records.try_next().await } });
        let next = match futures::poll!(&mut next) {
            std::task::Poll::Ready(next) => next,
            std::task::Poll::Pending => {
                writer.flush()?;
                next.await
            }
        };
        let Some(record) = next? else { break };
        writer.write(&record)?;
    }
    Ok(())
}
