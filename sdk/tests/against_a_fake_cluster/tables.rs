//! Tables: their entries, changes, limits and reloads.

use std::time::Duration;

use futures::{FutureExt, StreamExt};
use quorate::{Client, ConsumedRecord, ErrorCode, Record, Table, TableChanges, tombstone};
use tokio::time::{sleep, timeout};

use crate::{
    cluster::{FakeCluster, orders},
    consuming::SOON,
};

const MOMENT: Duration = Duration::from_millis(50);

async fn start(partitions: u32) -> (FakeCluster, Client) {
    let cluster = FakeCluster::start(1, partitions).await;
    let client = cluster.client().await;
    (cluster, client)
}

/// Appends one batch for each word, which is `KEY=VALUE`, or `KEY` for a tombstone.
async fn write_at(client: &Client, partition: u32, timestamp_ms: i64, words: &str) {
    for word in words.split(' ') {
        let record = match word.split_once('=') {
            Some((key, value)) => Record::new(value.to_owned(), timestamp_ms).with_key(key.to_owned()),
            None => tombstone(word.to_owned()),
        };
        client.append(&orders()).partition(partition).records([record]).await.unwrap();
    }
}

async fn write(client: &Client, words: &str) {
    write_at(client, 0, 0, words).await;
}

fn word(key: &[u8], entry: Option<&ConsumedRecord>) -> String {
    let value = entry.map(|entry| [b"=", entry.record.value.as_deref().unwrap()].concat());
    String::from_utf8([key, &value.unwrap_or_default()].concat()).unwrap()
}

fn words(table: &Table) -> String {
    table.iter().map(|entry| word(entry.record.key.as_ref().unwrap(), Some(&entry))).collect::<Vec<_>>().join(" ")
}

async fn synced(table: &Table) -> String {
    table.sync().await.unwrap();
    words(table)
}

/// Returns the changes that are queued.
fn queued(changes: &mut TableChanges) -> String {
    let changes = std::iter::from_fn(|| changes.next().now_or_never()?).map(Result::unwrap);
    changes.map(|change| word(&change.key, change.entry.as_ref())).collect::<Vec<_>>().join(" ")
}

async fn pause(table: &Table) {
    table.pause();
    sleep(MOMENT).await;
}

#[tokio::test]
async fn a_table_has_the_latest_value_of_each_key_and_reports_its_changes() {
    let (_cluster, client) = start(2).await;
    write(&client, "b=1 a=1 c=1 a=2 c").await;
    client.append(&orders()).records([Record::new("no key", 0)]).await.unwrap();
    let table = client.table(&orders()).await.unwrap();
    assert_eq!((words(&table).as_str(), table.len()), ("a=2 b=1", 2));
    assert_eq!((table.get("a").map(|entry| entry.offset), table.get("c")), (Some(3), None));
    let (snapshot, mut changes) = table.snapshot_and_changes();
    assert_eq!(snapshot, table.snapshot());
    write(&client, "unknown b d= a=3").await;
    assert_eq!(synced(&table).await, "a=3 d=");
    assert_eq!(queued(&mut changes), "b d= a=3");
    assert!(client.table(&orders()).partitions(vec![1]).await.unwrap().is_empty());
    drop(table);
    assert_eq!(timeout(SOON, changes.next()).await, Ok(None));
}

#[tokio::test]
async fn the_latest_timestamp_wins_among_partitions_including_new_ones() {
    let (cluster, client) = start(1).await;
    write_at(&client, 0, 20, "a=old b=new c=low").await;
    let table = client.table(&orders()).await.unwrap();
    let mut changes = table.changes();
    cluster.grow(3);
    for (timestamp_ms, words) in [(30, "a=new"), (10, "b=old"), (20, "c=high")] {
        write_at(&client, 1, timestamp_ms, words).await;
    }
    assert_eq!(synced(&table).await, "a=new b=new c=high");
    assert_eq!(words(&client.table(&orders()).await.unwrap()), "a=new b=new c=high");
    write_at(&client, 1, 0, "a b").await;
    assert_eq!(synced(&table).await, "a=old b=new c=high");
    assert_eq!(queued(&mut changes), "a=new c=high a=old");
}

#[tokio::test]
async fn a_table_that_missed_a_delete_replaces_the_partition_in_one_step() {
    for is_trimmed in [false, true] {
        let (cluster, client) = start(2).await;
        write(&client, "gone=1 changed=1").await;
        write_at(&client, 1, 0, "other=1").await;
        let table = client.table(&orders()).fetch_bytes(1).await.unwrap();
        let mut changes = table.changes();
        pause(&table).await;
        write(&client, "gone changed=2 new=1 brief=1 brief").await;
        match is_trimmed {
            true => cluster.state().partitions[0].trim(3),
            false => cluster.state().partitions[0].compact(&[0, 1, 2], 3),
        }
        table.resume();
        let first = timeout(SOON, changes.next()).await.unwrap().unwrap().unwrap();
        assert_eq!((&first.key[..], first.entry, first.previous.unwrap().offset), (&b"gone"[..], None, 0));
        assert_eq!((words(&table).as_str(), table.reloads()), ("changed=2 new=1 other=1", 1));
        assert_eq!(queued(&mut changes), "changed=2 new=1");
    }
}

#[tokio::test]
async fn a_reload_does_not_report_unchanged_keys() {
    let (cluster, client) = start(1).await;
    write(&client, "same=1 gone=1").await;
    let table = client.table(&orders()).await.unwrap();
    let mut changes = table.changes();
    pause(&table).await;
    write(&client, "gone").await;
    cluster.state().partitions[0].compact(&[1, 2], 3);
    table.resume();
    assert_eq!((synced(&table).await.as_str(), queued(&mut changes).as_str()), ("same=1", "gone"));
}

#[tokio::test]
async fn sync_waits_for_the_record_that_superseded_an_acknowledged_one() {
    let (cluster, client) = start(1).await;
    write(&client, "a=1").await;
    let table = client.table(&orders()).fetch_bytes(1).await.unwrap();
    pause(&table).await;
    write(&client, "a=2 b=1").await;
    let overtake = async {
        // By now the sync has its end offset.
        sleep(MOMENT).await;
        write(&client, "c=1 d=1 e=1 f=1 g=1 a=3").await;
        cluster.state().partitions[0].compact(&[0, 1], 0);
        table.resume();
    };
    let (seen, ()) = tokio::join!(synced(&table), overtake);
    assert!(seen.starts_with("a=3 "), "{seen}");
    assert_eq!(table.reloads(), 0);
}

#[tokio::test]
async fn a_load_that_compaction_always_overtakes_fails() {
    let (cluster, client) = start(1).await;
    write(&client, "a=1 b=1 c=1").await;
    cluster.state().partitions[0].compact(&[], 3);
    cluster.state().partitions[0].compacted.as_mut().unwrap().clean_to = 0;
    let error = client.table(&orders()).fetch_bytes(1).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::OffsetOutOfRange));
    assert!(error.to_string().contains("increase delete.retention.ms"), "{error}");
}

#[tokio::test]
async fn a_table_stops_at_its_memory_limit() {
    let (_cluster, client) = start(1).await;
    let value = "x".repeat(10_000);
    write(&client, &format!("a={value} a={value} a={value}")).await;
    let table = client.table(&orders()).bytes_max(15_000).await.unwrap();
    write(&client, &format!("b={value}")).await;
    let error = table.sync().await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::LimitReached));
    assert!(error.to_string().contains("more than the limit of 15000 bytes"), "{error}");
    assert_eq!(client.table(&orders()).bytes_max(15_000).await.unwrap_err(), error);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_fails_if_its_last_batch_exceeds_the_memory_limit() {
    let (_cluster, client) = start(1).await;
    write(&client, "a=1").await;
    // This thread races with the task of the table.
    for _ in 0..200 {
        let error = client.table(&orders()).bytes_max(1).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::LimitReached));
    }
}

#[tokio::test]
async fn a_slow_stream_of_changes_ends_with_an_error_and_others_continue() {
    let (_cluster, client) = start(1).await;
    let table = client.table(&orders()).changes_bytes_max(1).await.unwrap();
    let slow = table.changes();
    let mut fast = table.changes();
    for word in ["a=1", "b=1", "c=1"] {
        write(&client, word).await;
        table.sync().await.unwrap();
        assert_eq!(queued(&mut fast), word);
    }
    let codes = slow.map(|change| change.err().and_then(|error| error.code())).collect::<Vec<_>>();
    assert_eq!(timeout(SOON, codes).await, Ok(vec![None, Some(ErrorCode::Overloaded)]));
}

#[tokio::test]
async fn a_table_outlasts_an_outage_and_sync_says_why_it_waits() {
    let (cluster, _) = start(1).await;
    let client = cluster.client_of(&[1], Duration::from_secs(1)).await;
    let table = client.table(&orders()).await.unwrap();
    pause(&table).await;
    write(&client, "a=1").await;
    assert!(table.sync().await.unwrap_err().to_string().contains("the table is paused"));
    cluster.state().fetches_refused.push(quorate::NodeId(1));
    table.resume();
    for _ in 0..3 {
        assert!(table.sync().await.unwrap_err().is_retryable());
    }
    cluster.state().fetches_refused.clear();
    assert_eq!(timeout(SOON, table.changes().next()).await.unwrap().unwrap().unwrap().key, "a");
}

#[tokio::test]
async fn the_deletion_of_its_topic_stops_a_table() {
    let (_cluster, client) = start(1).await;
    write(&client, "a=1").await;
    let table = client.table(&orders()).await.unwrap();
    let changes = table.changes();
    client.delete_topic(&orders()).await.unwrap();
    for changes in [changes, table.changes()] {
        let codes = changes.map(|change| change.unwrap_err().code()).collect::<Vec<_>>();
        assert_eq!(timeout(SOON, codes).await, Ok(vec![Some(ErrorCode::TopicDeleted)]));
    }
    assert_eq!(table.sync().await.err(), table.error());
    assert_eq!(words(&table), "a=1");
}
