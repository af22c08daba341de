//! Tests of the SDK with compacted topics on real nodes.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use quorate::{
    Client, CommitMode, Compression, Error, Name, NodeId, Position, Record, Table, TopicConfig, TopicName,
    TopicOptionChanges, tombstone, topic_options::DELETE_RETENTION_MS,
};
use quorate_testing::Cluster;
use tokio::time::{sleep, timeout};

const WAIT_MAX: Duration = Duration::from_secs(120);

fn prices() -> TopicName {
    TopicName::parse("prices").unwrap()
}

/// Starts a cluster with a compacted topic whose tombstones expire at once.
async fn start(partitions: u32) -> (Cluster, Client) {
    let cluster = Cluster::start(3).await.unwrap();
    let client = cluster.client().await.unwrap();
    let options = TopicOptionChanges::new().compacted().set(DELETE_RETENTION_MS, 0);
    let config = TopicConfig { partitions, ..TopicConfig::default() };
    client.create_topic_with_options(&prices(), config, options).await.unwrap();
    (cluster, client)
}

fn price(key: u32, value: u32) -> Record {
    Record::new(format!("{value:0100}"), 0).with_key(key.to_string())
}

async fn write(client: &Client, compression: Compression, records: impl IntoIterator<Item = Record>) {
    let producer = client.producer(&prices()).compression(compression).linger(WAIT_MAX / 100).build().await.unwrap();
    for record in records {
        drop(producer.send(record.into()).await.unwrap());
    }
    producer.close().await.unwrap();
}

/// Compacts until no tombstone is left, and returns the offsets and the records that remain.
async fn compact(client: &Client) -> Vec<(u64, Record)> {
    let passes = async {
        loop {
            client.compact(&prices()).await.unwrap().wait(WAIT_MAX).await.unwrap();
            let consumer = client.consumer(&prices()).until(Position::Last).build().await.unwrap();
            let left: Vec<_> = consumer.map_ok(|found| (found.offset, found.record)).try_collect().await.unwrap();
            if left.iter().all(|(_, record)| record.value.is_some()) {
                break left;
            }
        }
    };
    timeout(WAIT_MAX, passes).await.unwrap()
}

async fn assert_has(table: &Table, expected: impl Iterator<Item = Record>) {
    table.sync().await.unwrap();
    let mut expected: Vec<_> = expected.collect();
    expected.sort_by_key(|record| record.key.clone());
    assert_eq!(table.iter().map(|entry| entry.record).collect::<Vec<_>>(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_of_every_codec_are_read_with_gaps_at_the_start_inside_and_at_the_end() {
    let (_cluster, client) = start(1).await;
    let mut expected = Vec::new();
    for (index, compression) in (0..).zip([Compression::None, Compression::Lz4, Compression::Zstd]) {
        // The even records all have the key that is deleted last.
        let numbers = index * 20..(index + 1) * 20;
        let record = |number| price(if number % 2 == 0 { 0 } else { number }, number);
        write(&client, compression, numbers.clone().map(record)).await;
        expected.extend(numbers.filter(|number| number % 2 == 1).map(|number| (u64::from(number), record(number))));
    }
    write(&client, Compression::None, [tombstone("0")]).await;
    assert_eq!(compact(&client).await, expected);
    let last = client.read(&client.topic(&prices()).await.unwrap(), 0, 60, 1).await.unwrap();
    assert_eq!((last.records, last.next_offset, last.end_offset), (vec![], 61, 61));
    let states = client.compaction(&prices()).await.unwrap();
    assert!(matches!(&states[..], [(0, Ok(info))] if info.clean_to == 61 && info.dirty_bytes == 0), "{states:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_commits_the_end_offset_behind_a_final_gap() {
    let (_cluster, client) = start(1).await;
    write(&client, Compression::None, [price(1, 1), price(2, 1), tombstone("2")]).await;
    assert_eq!(compact(&client).await, [(0, price(1, 1))]);
    let group = Name::parse("billing").unwrap();
    let builder = client.group_consumer(&group, [prices()]).commit_mode(CommitMode::AfterProcessing);
    let mut member = builder.build().await.unwrap();
    let mut offsets = Vec::new();
    let consume = async {
        while !client.group(&group).await.unwrap().committed.iter().any(|(_, committed)| committed.offset == 3) {
            offsets.extend(member.poll(Duration::from_millis(100)).await.unwrap().iter().map(|record| record.offset));
        }
    };
    timeout(WAIT_MAX, consume).await.unwrap();
    assert_eq!(offsets, [0]);
    assert!(member.lag().await.unwrap().values().map(|lag| lag.records).eq([0]));
    for (offset, records) in [(0, 1), (1, 0)] {
        assert_eq!(client.lag(member.assignment()[0], offset).await.unwrap().records, records);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_keeps_up_never_reloads_and_a_slow_one_does() {
    let (mut cluster, client) = start(3).await;
    write(&client, Compression::Lz4, (0..60).map(|number| price(number % 30, number))).await;
    compact(&client).await;
    let fast = client.table(&prices()).await.unwrap();
    let slow = client.table(&prices()).await.unwrap();
    assert_has(&slow, (30..60).map(|number| price(number % 30, number))).await;
    let changes = slow.changes();
    slow.pause();
    // Lets the table cancel its fetches.
    sleep(Duration::from_secs(1)).await;

    write(&client, Compression::None, (0..20).map(|key: u32| tombstone(key.to_string()))).await;
    fast.sync().await.unwrap();
    assert_eq!(compact(&client).await.len(), 10);
    cluster.kill(1).unwrap();
    slow.resume();
    for table in [&fast, &slow, &client.table(&prices()).await.unwrap()] {
        assert_has(table, (50..60).map(|number| price(number % 30, number))).await;
    }
    assert_eq!((fast.reloads(), slow.reloads()), (0, 3));
    drop(slow);
    let changes: Vec<_> = timeout(WAIT_MAX, changes.map(Result::unwrap).collect()).await.unwrap();
    assert!(changes.len() == 20 && changes.iter().all(|change| change.entry.is_none()), "{changes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_names_a_node_that_is_down_and_finishes_when_it_is_back() {
    let (mut cluster, client) = start(1).await;
    write(&client, Compression::None, [price(1, 1), price(1, 2)]).await;
    let NodeId(leader) = client.topic(&prices()).await.unwrap().partitions[0].leader.unwrap();
    let follower = u16::try_from(leader % 3 + 1).unwrap();
    cluster.kill(follower).unwrap();
    let job = client.compact(&prices()).await.unwrap();
    assert!(matches!(job.tickets(), [(0, ticket)] if ticket.end_offset == 2));
    let error = job.wait(Duration::from_secs(30)).await.unwrap_err();
    assert!(matches!(error, Error::TimedOut { .. }), "{error}");
    assert!(error.to_string().contains(&format!("do not respond: node {follower}")), "{error}");
    cluster.restart(follower).await.unwrap();
    job.wait(WAIT_MAX).await.unwrap();
    // A finished job needs no request.
    client.delete_topic(&prices()).await.unwrap();
    assert!(job.status().await.unwrap()[0].1.is_compacted);
}
