//! The state of a topic's key index, for `topic alter` and `topic describe`.

use std::time::Duration;

use bytesize::ByteSize;
use futures::{StreamExt, stream};
use quorate::{Client, KeyIndexInfo, TopicAlteration, TopicInfo, TopicOptionChanges, topic_options::INDEX_KEYS};
use serde::Serialize;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout_at};

use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, or_dash};
use crate::progress::{Display, Extent};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time to wait for the leaders of all partitions.
const STATES_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of concurrent requests.
const REQUESTS_MAX: usize = 64;

/// The key index of one partition on its leader.
#[derive(Serialize)]
pub(super) struct KeyIndexView {
    partition: u32,
    /// The first offset that is not indexed.
    indexed_to: u64,
    end_offset: u64,
    bytes: u64,
    /// The offset of a record whose key belongs to another partition.
    misplaced_offset: Option<u64>,
}

/// Returns the state of each partition whose leader responds.
async fn states(client: &Client, topic: &TopicInfo) -> Vec<(u32, KeyIndexInfo)> {
    let deadline = Instant::now() + STATES_TIMEOUT;
    let state = async |index| Some((index, timeout_at(deadline, client.key_index(topic, index)).await.ok()?.ok()?));
    let states: Vec<_> = stream::iter(0..topic.config.partitions).map(state).buffered(REQUESTS_MAX).collect().await;
    states.into_iter().flatten().collect()
}

pub(super) async fn views(client: &Client, topic: &TopicInfo) -> Vec<KeyIndexView> {
    let view = |(partition, KeyIndexInfo { indexed_to, end_offset, bytes, misplaced, .. })| KeyIndexView {
        partition,
        indexed_to,
        end_offset,
        bytes,
        misplaced_offset: misplaced.map(|(offset, _)| offset),
    };
    states(client, topic).await.into_iter().map(view).collect()
}

pub(super) fn table(views: &[KeyIndexView]) -> String {
    let headers = ["PARTITION", "KEYS INDEXED TO", "END", "INDEX SIZE", "MISPLACED KEY AT"];
    let mut columns = Columns::new(&headers).right(&[0, 1, 2, 3, 4]);
    for view in views {
        let [partition, indexed_to, end] =
            [view.partition.into(), view.indexed_to, view.end_offset].map(|of| of.to_string());
        columns.row([partition, indexed_to, end, ByteSize(view.bytes).to_string(), or_dash(view.misplaced_offset)]);
    }
    columns.text()
}

/// Shows the progress until the existing records are indexed. If a key is in the wrong partition, it removes the
/// index and fails.
pub(super) async fn wait(context: &Context, client: &Client, topic: &TopicInfo, wait: Duration) -> Result<(), Failure> {
    let name = &topic.name;
    let began = Instant::now();
    let mut display = Display::new(context.format);
    // The end of each partition when it first responded, and the number of offsets before it that are not indexed.
    let mut left: Vec<Option<(u64, u64)>> = vec![None; topic.config.partitions as usize];
    loop {
        for (partition, state) in states(client, topic).await {
            if let Some((offset, key)) = state.misplaced {
                let reset = TopicAlteration::default().options(&TopicOptionChanges::new().reset(INDEX_KEYS));
                context.renewed().within("removing the key index", client.alter_topic(name, &reset)).await?;
                return Err(Failure::message(format!(
                    "cannot index topic {name}, the key \"{}\" at offset {offset} of partition {partition} is not in \
                     the partition of the default partitioner; the index was removed and any other changes were kept, \
                     copy the records to a new topic with --index-keys in the order of their timestamps, with `quorate \
                     consume {name} --format json | sort -s -t: -k5,5n | quorate produce NEW --format json`",
                    String::from_utf8_lossy(&key)
                )));
            }
            let (end, unindexed) = left[partition as usize].get_or_insert((state.end_offset, 0));
            *unindexed = end.saturating_sub(state.indexed_to);
        }
        let total: u64 = left.iter().flatten().map(|(end, _)| end).sum();
        let unindexed: u64 = left.iter().flatten().map(|(_, unindexed)| unindexed).sum();
        if unindexed == 0 && !left.contains(&None) {
            return Ok(());
        }
        let state = format!("indexing keys, {unindexed} records left");
        if began.elapsed() >= wait {
            return Err(Failure::message(format!(
                "the key index of topic {name} is not complete after {}; it is built in the background, see `quorate \
                 topic describe {name}`",
                humantime::format_duration(wait)
            )));
        }
        let line = (state, json!({ "waiting": "indexing keys", "records_left": unindexed }));
        display.update("indexing keys", Extent { done: total - unindexed, total }, Some(line));
        sleep(POLL_INTERVAL).await;
    }
}
