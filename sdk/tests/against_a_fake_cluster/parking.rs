//! Consumers of many partitions wait with one request per node.

use std::{collections::BTreeSet, time::Duration};

use quorate::{Client, Consumer, ProducerRecord, Record};

use crate::{
    cluster::{FakeCluster, orders},
    consuming::SOON,
    timing::until,
};

/// More than a consumer may fetch from concurrently.
const MANY: u32 = 300;

/// Starts to read, and waits until all partitions are parked at a node.
async fn parked(cluster: &FakeCluster, consumer: &mut Consumer, node: u64, count: usize) {
    assert!(consumer.poll(Duration::from_millis(1)).await.unwrap().is_empty());
    until("all partitions are parked", || cluster.parked_at(node) == count).await;
}

async fn write(client: &Client, partitions: impl IntoIterator<Item = u32>) {
    let producer = client.producer(&orders()).build().await.unwrap();
    for partition in partitions {
        let record = ProducerRecord { partition: Some(partition), record: Record::new("x", 0) };
        producer.send(record).await.unwrap().await.unwrap();
    }
}

/// The partitions of the next records.
async fn read(consumer: &mut Consumer, count: usize) -> BTreeSet<u32> {
    let mut read = BTreeSet::new();
    while read.len() < count {
        let records = consumer.poll(SOON).await.unwrap();
        assert!(!records.is_empty(), "only {read:?} came");
        read.extend(records.iter().map(|record| record.partition));
    }
    read
}

#[tokio::test]
async fn a_consumer_that_is_up_to_date_makes_no_fetch_a_partition() {
    let cluster = FakeCluster::start(1, MANY).await;
    let client = cluster.client().await;
    let mut consumer = client.consumer(&orders()).build().await.unwrap();
    parked(&cluster, &mut consumer, 1, MANY as usize).await;
    write(&client, [7, 250]).await;
    assert_eq!(read(&mut consumer, 2).await, BTreeSet::from([7, 250]));
    write(&client, 0..MANY).await;
    assert_eq!(read(&mut consumer, MANY as usize).await.len(), MANY as usize);
    assert_eq!(cluster.state().lone_fetches, 0, "the records came with the answers to parked fetches");
}

#[tokio::test]
async fn consumers_of_one_client_wait_together_and_each_gets_all_records() {
    let cluster = FakeCluster::start(1, 10).await;
    let client = cluster.client().await;
    let mut first = client.consumer(&orders()).build().await.unwrap();
    let mut second = client.consumer(&orders()).build().await.unwrap();
    parked(&cluster, &mut first, 1, 10).await;
    parked(&cluster, &mut second, 1, 20).await;
    write(&client, 0..10).await;
    assert_eq!(read(&mut first, 10).await, read(&mut second, 10).await);
    drop(first);
    until("the fetches of the first consumer are forgotten", || cluster.parked_at(1) == 10).await;
}

#[tokio::test]
async fn parked_fetches_move_to_the_next_leader() {
    let cluster = FakeCluster::start(3, 10).await;
    let client = cluster.client().await;
    let mut consumer = client.consumer(&orders()).max_wait(Duration::from_millis(50)).build().await.unwrap();
    parked(&cluster, &mut consumer, 1, 10).await;
    cluster.lead(2, 2);
    until("the next leader has them all", || cluster.parked_at(2) == 10 && cluster.parked_at(1) == 0).await;
    // This leader does not say that it leads no more.
    cluster.take_down(2);
    cluster.lead(3, 3);
    write(&client, 0..10).await;
    assert_eq!(read(&mut consumer, 10).await.len(), 10);
    until("the last leader has them all", || cluster.parked_at(3) == 10).await;
}
