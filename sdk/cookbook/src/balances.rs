//! Testing under faults: a consumer that adds up payments, and a simulation that finds the bug in its naive version.
//!
//! A consumer group delivers each record at least once. When a member loses its session, it continues at the last
//! committed offset and sees some records again. On a healthy cluster that never happens, so ordinary tests pass.

use std::{collections::BTreeMap, time::Duration};

use quorate::{Client, ConsumedRecord, GroupConsumer, PartitionId, Record, TopicConfig, TopicName};
use quorate_testing::simulation::SimulatedCluster;

use crate::Error;

/// The number of payments of the test. Each is one cent.
const PAYMENTS: u64 = 40;
const PAYMENT_INTERVAL: Duration = Duration::from_millis(500);
const SESSION_TIMEOUT: Duration = Duration::from_secs(3);

/// The code under test: it processes payments and knows their sum.
pub trait Balance: Default {
    /// Processes a payment.
    fn apply(&mut self, record: &ConsumedRecord, cents: u64);
    /// Returns the sum so far.
    fn cents(&self) -> u64;
}

/// Assumes that each record is delivered once.
#[derive(Debug, Default)]
pub struct Naive(u64);

impl Balance for Naive {
    fn apply(&mut self, _: &ConsumedRecord, cents: u64) {
        self.0 += cents;
    }

    fn cents(&self) -> u64 {
        self.0
    }
}

/// Keeps the next offset of each partition with the sum, and skips the records before it.
#[derive(Debug, Default)]
pub struct Idempotent {
    cents: u64,
    next_offsets: BTreeMap<PartitionId, u64>,
}

impl Balance for Idempotent {
    fn apply(&mut self, record: &ConsumedRecord, cents: u64) {
        let next = self.next_offsets.entry(record.id()).or_default();
        if record.offset >= *next {
            *next = record.offset + 1;
            self.cents += cents;
        }
    }

    fn cents(&self) -> u64 {
        self.cents
    }
}

/// The test, for [`Simulation::run`](quorate_testing::simulation::Simulation::run): payments are produced and consumed
/// under faults, and their sum must be right.
///
/// # Errors
/// Fails if the sum is wrong.
pub async fn payments_add_up<B: Balance>(cluster: &mut SimulatedCluster) -> Result<(), Error> {
    let client = cluster.client().await?;
    let topic = TopicName::parse("payments")?;
    client.create_topic(&topic, TopicConfig::default()).await?;
    let group = client.group_consumer(&"billing".parse()?, [topic.clone()]);
    let consumer = group.session_timeout(SESSION_TIMEOUT).build().await?;
    let both = async { tokio::try_join!(pay(&client, &topic), add_up::<B>(consumer)) };
    match cluster.with_faults(both).await?? {
        ((), PAYMENTS) => Ok(()),
        ((), cents) => Err(format!("{PAYMENTS} cents were paid, but the balance is {cents}").into()),
    }
}

async fn pay(client: &Client, topic: &TopicName) -> Result<(), Error> {
    let producer = client.producer(topic).build().await?;
    for _ in 0..PAYMENTS {
        // `close` reports errors.
        drop(producer.send(Record::new("1", 0).into()).await?);
        tokio::time::sleep(PAYMENT_INTERVAL).await;
    }
    Ok(producer.close().await?)
}

/// Consumes up to the last payment, and returns the balance.
async fn add_up<B: Balance>(mut consumer: GroupConsumer) -> Result<u64, Error> {
    let mut balance = B::default();
    loop {
        let records = match consumer.poll(Duration::from_secs(1)).await {
            Ok(records) => records,
            Err(error) if error.is_retryable() => continue,
            Err(error) => return Err(error.into()),
        };
        for record in &records {
            let cents = str::from_utf8(record.record.value.as_deref().unwrap_or_default())?.parse()?;
            balance.apply(record, cents);
            if record.offset + 1 == PAYMENTS {
                return Ok(balance.cents());
            }
        }
    }
}
