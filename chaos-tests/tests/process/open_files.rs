//! A node runs out of file descriptors, and recovers when some become available.

use std::time::Duration;

use quorate::{Condition, NodeId, Position, Producer, ProducerRecord, Record, TopicConfig};
use quorate_chaos_tests::harness::{Cluster, NodeKind, alone, until};

const WITHIN: Duration = Duration::from_secs(60);
const PARTITIONS: u32 = 4;
/// The size of a record. With `RECORDS` of them a partition begins several segments.
const BYTES: usize = 100 << 10;
const RECORDS: u32 = 30;

async fn send(producer: &Producer, first: u32) -> Vec<quorate::Delivery> {
    let mut deliveries = Vec::new();
    for number in first..first + RECORDS * PARTITIONS {
        let mut value = number.to_be_bytes().to_vec();
        value.resize(BYTES, 7);
        let record = ProducerRecord { partition: Some(number % PARTITIONS), record: Record::new(value, 7) };
        deliveries.push(producer.send(record).await.unwrap());
    }
    deliveries
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_that_takes_all_files_harms_no_other_and_all_heals_when_there_are_some() {
    let _alone = alone().await;
    let cluster = Cluster::start(NodeKind::Shipped, 1).await;
    let client = cluster.client().await;
    let orders = "orders".parse().unwrap();
    let many = "many".parse().unwrap();
    let config = |partitions| TopicConfig {
        partitions,
        segment_bytes: 1 << 20,
        replication_factor: 1,
        ..TopicConfig::default()
    };
    client.create_topic(&orders, config(PARTITIONS)).await.unwrap();
    let producer = client.producer(&orders).build().await.unwrap();
    for delivery in send(&producer, 0).await {
        delivery.await.unwrap();
    }
    let node = &cluster.nodes[0];
    node.limit_files(Some(12));
    // Most of its partitions cannot open a file, so they have no leader yet.
    let created = client.create_topic(&many, config(60)).await;
    let told = async || {
        let conditions = client.conditions().await.map_err(|error| error.to_string())?;
        let is_it = |told: &&Condition| told.kind == "open_files" && told.unhealthy && told.node == NodeId(1);
        conditions.iter().find(is_it).cloned().ok_or(format!("{created:?}, {conditions:?}"))
    };
    let told = until("the node says what it lacks", WITHIN, told).await;
    assert!(told.message.contains("raise the hard limit"), "{told:?}");
    // The partitions need files for their next segments.
    let deliveries = tokio::time::timeout(WITHIN, send(&producer, RECORDS * PARTITIONS)).await.unwrap();
    node.limit_files(None);
    for delivery in deliveries {
        delivery.await.unwrap();
    }
    let whole = async || {
        let info = client.topic(&many).await.map_err(|error| error.to_string())?;
        let led = info.partitions.iter().filter(|partition| partition.leader.is_some()).count();
        let conditions = client.conditions().await.map_err(|error| error.to_string())?;
        if led == 60 && conditions.is_empty() { Ok(()) } else { Err(format!("{led} have leaders, {conditions:?}")) }
    };
    until("the other topic is whole", WITHIN, whole).await;
    let mut consumer = client.consumer(&orders).from(Position::First).build().await.unwrap();
    let mut read = 0;
    while read < 2 * RECORDS * PARTITIONS {
        let records = consumer.poll(Duration::from_secs(10)).await.unwrap();
        assert!(!records.is_empty(), "only {read} records are there");
        read += records.len() as u32;
    }
    assert!(!node.log().contains("accepts no further writes"), "{}", node.log_tail());
}
