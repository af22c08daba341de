//! Tests of transactions on real nodes.

mod members;
mod reading;
mod writing;

use std::time::Duration;

use futures::TryStreamExt;
use quorate::{
    Client, ConsumedRecord, Isolation, Position, Record, TopicConfig, TopicName, Transaction, TransactionalProducer,
};
use quorate_testing::Cluster;
use tokio::time::{sleep, timeout};

use crate::{
    orders,
    wait::{WAIT_MAX, until},
};

const MOMENT: Duration = Duration::from_millis(100);
const NOTHING: [&str; 0] = [];

fn invoices() -> TopicName {
    TopicName::parse("invoices").unwrap()
}

/// Starts a cluster with `orders` and `invoices`, each with two partitions.
async fn start(nodes: u16) -> (Cluster, Client) {
    let cluster = Cluster::start(nodes).await.unwrap();
    let client = cluster.client().await.unwrap();
    for topic in [orders(), invoices()] {
        let config = TopicConfig { partitions: 2, replication_factor: nodes.min(3).into(), ..TopicConfig::default() };
        client.create_topic(&topic, config).await.unwrap();
    }
    (cluster, client)
}

async fn producer(client: &Client, id: &str) -> TransactionalProducer {
    client.transactional(id).timeout(10 * WAIT_MAX).build().await.unwrap()
}

fn record(value: &str) -> Record {
    Record::new(value.to_owned(), 0).with_key(value[..1].to_owned())
}

fn value(found: ConsumedRecord) -> String {
    String::from_utf8(found.record.value.unwrap().to_vec()).unwrap()
}

/// Sends a record to partition 0, and waits until it is in the log.
async fn put(client: &Client, transaction: &mut Transaction<'_>, topic: &TopicName, text: &str) {
    transaction.send_to(topic, 0, record(text)).await.unwrap();
    until("the record is in the log", async || {
        read(client, topic, Isolation::Uncommitted).await.iter().any(|found| found == text)
    })
    .await;
}

async fn append_plain(client: &Client, topic: &TopicName, text: &str) {
    client.append(topic).partition(0).records([record(text)]).await.unwrap();
}

/// Returns the values in all partitions, sorted.
async fn read(client: &Client, topic: &TopicName, isolation: Isolation) -> Vec<String> {
    let consumer = client.consumer(topic).isolation(isolation).until(Position::Last).build().await.unwrap();
    let mut values: Vec<_> = timeout(WAIT_MAX, consumer.map_ok(value).try_collect()).await.unwrap().unwrap();
    values.sort();
    values
}

async fn committed(client: &Client, topic: &TopicName) -> Vec<String> {
    read(client, topic, Isolation::Committed).await
}
