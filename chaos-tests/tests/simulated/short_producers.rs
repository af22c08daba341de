//! Applications that create a new producer for each record.

use futures::future::join_all;
use quorate::{Client, Record, TopicConfig, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind};

use crate::replica_log::read_replica;

const AT_ONCE: usize = 8;
/// Together more than the 256 producers that one entry expires.
const EACH: usize = 40;

async fn one_record_each(client: &Client, topic: &TopicName) {
    for _ in 0..EACH {
        let producer = client.producer(topic).build().await.unwrap();
        producer.send(Record::new("value", 0).into()).await.unwrap().await.unwrap();
        producer.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn producers_that_have_closed_are_soon_forgotten() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 1).await;
    let client = cluster.client().await;
    let topic: TopicName = "orders".parse().unwrap();
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    let replica = client.create_topic(&topic, config).await.unwrap().partitions[0].replicas[0].id;
    join_all((0..AT_ONCE).map(|_| one_record_each(&client, &topic))).await;
    let id = client.cluster_info().await.unwrap().cluster_id;
    cluster.nodes[0].stop().await;
    let entries = read_replica(&cluster.nodes[0], id, replica);
    let expiries = entries.iter().filter(|entry| entry.content.starts_with("ProducerExpiry")).count();
    assert_eq!(expiries, 1, "one entry for 256 of them");
}
