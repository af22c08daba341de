//! Tests of consumers that wait on many partitions of real nodes.

use std::{collections::BTreeSet, time::Duration};

use quorate::{Client, Consumer, ProducerRecord, Record, ServeFrom, TopicConfig, TopicName};
use quorate_testing::Cluster;

/// More than a consumer may fetch from concurrently.
const PARTITIONS: u32 = 150;

fn orders() -> TopicName {
    TopicName::parse("orders").unwrap()
}

/// Appends one record to each partition.
async fn write(client: &Client) {
    let producer = client.producer(&orders()).build().await.unwrap();
    let mut sent = Vec::new();
    for partition in 0..PARTITIONS {
        let record = ProducerRecord { partition: Some(partition), record: Record::new("x", 0) };
        sent.push(producer.send(record).await.unwrap());
    }
    for delivery in sent {
        delivery.await.unwrap();
    }
}

/// Reads the next record of each partition.
async fn read(consumer: &mut Consumer, offset: u64) {
    let mut read = BTreeSet::new();
    while read.len() < PARTITIONS as usize {
        let records = consumer.poll(Duration::from_secs(30)).await.unwrap();
        assert!(!records.is_empty(), "only {} of {PARTITIONS} records came", read.len());
        for record in records {
            assert_eq!(record.offset, offset);
            assert!(read.insert(record.partition));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_partitions_are_followed_through_a_failure_of_their_leaders() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let client = cluster.client().await.unwrap();
    let config = TopicConfig { partitions: PARTITIONS, ..TopicConfig::default() };
    client.create_topic(&orders(), config).await.unwrap();
    let mut leaders = client.consumer(&orders()).build().await.unwrap();
    let mut replicas = client.consumer(&orders()).serve_from(ServeFrom::AnyReplica).build().await.unwrap();
    for offset in 0..3 {
        write(&client).await;
        read(&mut leaders, offset).await;
        read(&mut replicas, offset).await;
    }
    cluster.kill(2).unwrap();
    for offset in 3..5 {
        write(&client).await;
        read(&mut leaders, offset).await;
        read(&mut replicas, offset).await;
    }
}
