//! `quorate consume --key`

use quorate::{Client, Isolation, KeyFollower, OffsetQuery, TimeKind, TopicInfo, partition_of_key};
use quorate_views::readable_offset;

use super::{From, RecordWriter};
use crate::context::Context;
use crate::error::{Failure, warn, warn_of_incomplete};

/// Tells the user that a read of one key reads its whole partition.
pub(crate) fn warn_of_scan(topic: &TopicInfo) {
    let name = &topic.name;
    let remedy = format!("`quorate topic alter {} --index-keys`", topic.name);
    match topic.config.partitions {
        1 => warn(&format!("topic {name} has no key index, so it is scanned; {remedy} makes this faster")),
        _ => warn_of_incomplete(&format!(
            "topic {name} has no key index, so only the key's partition under the default partitioner is scanned; \
             search all with `quorate table {name} KEY`, or run {remedy}"
        )),
    }
}

/// A reader of one key, with the records to print.
pub(super) struct KeyRead {
    records: KeyFollower,
    end: u64,
    timestamps: Option<std::ops::Range<i64>>,
}

/// The positions between which a key is read.
pub(super) struct Bounds {
    pub(super) from: From,
    pub(super) until: Option<From>,
    /// The kind of time that they refer to.
    pub(super) by: TimeKind,
}

/// Returns a reader of the key between two positions.
pub(super) async fn open(
    context: &Context,
    client: &Client,
    topic: &TopicInfo,
    key: Vec<u8>,
    bounds: Bounds,
) -> Result<KeyRead, Failure> {
    let Bounds { from, until, by } = bounds;
    let partition = partition_of_key(&key, topic.config.partitions);
    let look_up = |query| {
        context.within(
            "fetching the offsets",
            readable_offset(client, topic, partition, (query, by), Isolation::Committed),
        )
    };
    let resolve = async |flag, position| match position {
        From::First => Ok(0),
        From::Offset(offset) => Ok(offset),
        From::Last => look_up(OffsetQuery::Last).await,
        From::AtTime(ms) => look_up(OffsetQuery::AtTime { ms }).await,
        From::Newest(count) => Err(Failure::Usage(format!(
            "{flag} -{count} cannot be combined with --key, give an offset or a time, or print the last record with \
             `quorate get {} KEY`",
            topic.name
        ))),
    };
    let offset = resolve("--from", from).await?;
    let (end, timestamps) = match (until, by) {
        (Some(From::AtTime(until)), TimeKind::Timestamp) => {
            (u64::MAX, Some(if let From::AtTime(ms) = from { ms } else { i64::MIN }..until))
        }
        (Some(until), _) => (resolve("--until", until).await?, None),
        (None, _) => (u64::MAX, None),
    };
    if !context.within("fetching the topic", client.topic_options(topic)).await?.has_key_index() {
        warn_of_scan(topic);
    }
    Ok(KeyRead { records: client.key(&topic.name, key).follow(offset), end, timestamps })
}

/// Prints the records of the key, up to `--count`.
pub(super) async fn print(
    client: &Client,
    KeyRead { mut records, end, timestamps }: KeyRead,
    writer: &mut RecordWriter,
    follow: bool,
) -> Result<(), Failure> {
    // The records of one response are written together.
    let mut received = Vec::new();
    let ended = loop {
        let mut next =
            std::pin::pin!(async { if follow { records.next().await.map(Some) } else { records.try_next().await } });
        let next = match futures::poll!(&mut next) {
            std::task::Poll::Ready(next) => next,
            std::task::Poll::Pending => {
                writer.write_all(client, &std::mem::take(&mut received)).await?;
                writer.flush()?;
                if writer.is_full() {
                    return Ok(());
                }
                next.await
            }
        };
        match next {
            Ok(Some(record)) if record.offset < end => {
                if timestamps.as_ref().is_none_or(|range| range.contains(&record.record.timestamp_ms)) {
                    received.push(record);
                }
            }
            other => break other.map(drop),
        }
    };
    writer.write_all(client, &received).await?;
    Ok(ended?)
}
