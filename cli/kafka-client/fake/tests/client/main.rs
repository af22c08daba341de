//! Tests of the Kafka client against the in-memory Kafka, and of that Kafka's batches.
#![expect(clippy::unwrap_used, reason = "tests")]

mod batches;
mod groups;
mod requests;
mod subscriptions;

use std::time::Duration;

use bytes::Bytes;
use quorate_fake_kafka::FakeKafka;
use quorate_kafka_client::{Error, Fetched, KafkaClient, Subscription};
use quorate_record::Record;

/// Returns a cluster with the topic `t`, and a client.
fn cluster(broker_count: usize, partition_count: u32) -> (FakeKafka, KafkaClient) {
    let kafka = FakeKafka::new(broker_count);
    kafka.create_topic("t", partition_count);
    let client = kafka.client();
    (kafka, client)
}

/// Returns a record for each of these one-letter keys.
fn records(keys: &str) -> Vec<Record> {
    keys.bytes().map(|key| Record::new("value", 1_000 + i64::from(key)).with_key(vec![key])).collect()
}

async fn subscribe(client: &KafkaClient, partition: u32, offset: u64) -> Subscription {
    client.subscribe(&client.leader("t", partition).await.unwrap(), offset)
}

/// Fails instead of hanging.
async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(30), future).await.unwrap()
}

/// Returns the next result with batches, or the error.
async fn next_batches(subscription: &mut Subscription) -> Result<Fetched, Error> {
    soon(async {
        loop {
            let fetched = subscription.next().await?;
            if !fetched.batches.is_empty() {
                return Ok(fetched);
            }
        }
    })
    .await
}

/// Splits batches without validating them.
fn split(mut batches: Bytes) -> Vec<Bytes> {
    let size = |batches: &Bytes| 12 + number(batches, 8, 4) as usize;
    std::iter::from_fn(|| (!batches.is_empty()).then(|| batches.split_to(size(&batches)))).collect()
}

/// Reads a field of a batch header.
fn number(batch: &[u8], at: usize, size: usize) -> u64 {
    batch[at..at + size].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Returns the base offsets of the next `count` batches, and of any that arrive with them.
async fn bases(subscription: &mut Subscription, count: usize) -> Vec<u64> {
    let mut bases = Vec::new();
    while bases.len() < count {
        bases.extend(split(next_batches(subscription).await.unwrap().batches).iter().map(|batch| number(batch, 0, 8)));
    }
    bases
}
