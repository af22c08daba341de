//! Invoicing: an exactly-once pipeline between topics, with a dead-letter topic for records that it cannot process.
//!
//! One transaction holds the invoices, the dead letters and the group's new offsets. Whenever a worker crashes, each
//! order ends up in exactly one of the two topics. Start more workers, with other names, to share the partitions.

use std::time::Duration;

use quorate::{
    Client, ConsumedRecord, GroupConsumer, Name, Record, TopicName, TransactionError, TransactionalProducer, Written,
};

use crate::Error;

/// The header that names the order of a result, as `TOPIC/PARTITION@OFFSET`.
pub const SOURCE: &str = "source";
/// The header that says why an order is a dead letter.
pub const REASON: &str = "reason";

/// The topics of the pipeline.
#[derive(Clone, Debug)]
pub struct Topics {
    /// The input. Each value is a net amount in cents.
    pub orders: TopicName,
    /// The output. Each value is the amount with tax.
    pub invoices: TopicName,
    /// The orders that have no valid amount.
    pub dead_letters: TopicName,
}

/// A worker that turns orders into invoices.
#[derive(Debug)]
pub struct Invoicing {
    producer: TransactionalProducer,
    member: GroupConsumer,
    topics: Topics,
}

impl Invoicing {
    /// Starts a worker. Keep its name across restarts, so that it aborts the transaction that a crash has left open.
    ///
    /// # Errors
    /// Fails if the cluster does not respond.
    pub async fn start(client: &Client, worker: &str, topics: Topics) -> Result<Self, Error> {
        let producer = client.transactional(&format!("invoicing-{worker}")).build().await?;
        let member = client.group_consumer(&Name::parse("invoicing")?, [topics.orders.clone()]);
        Ok(Self { member: member.transactional(&producer).build().await?, producer, topics })
    }

    /// Processes the next orders that arrive within `wait`, and returns the number of committed results. After a
    /// transient failure it returns 0, and the next step reads the same orders again.
    ///
    /// # Errors
    /// Fails if a retry cannot help, for example because another worker has taken this name.
    pub async fn step(&mut self, wait: Duration) -> Result<u64, Error> {
        let orders = match self.member.poll(wait).await {
            Err(error) if error.is_retryable() => return Ok(0),
            polled => polled?,
        };
        // Also without orders: the poll may have passed a gap, whose end is worth committing.
        let mut outcome = self.write(orders).await;
        loop {
            match outcome {
                Ok(written) => return Ok(written.iter().map(|partition| partition.record_count).sum()),
                Err(TransactionError::Unknown(commit)) => outcome = commit.retry().await,
                Err(error) if error.is_retryable() => return Ok(0),
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn write(&mut self, orders: Vec<ConsumedRecord>) -> Result<Vec<Written>, TransactionError> {
        let mut transaction = self.producer.begin();
        for order in orders {
            let source = format!("{}/{}@{}", order.topic, order.partition, order.offset);
            let (topic, result) = match invoice(&order.record) {
                Ok(invoice) => (&self.topics.invoices, invoice),
                Err(reason) => (&self.topics.dead_letters, order.record.with_header(REASON, reason.to_string())),
            };
            transaction.send(topic, result.with_header(SOURCE, source)).await?;
        }
        transaction.commit_positions(&mut self.member).await?;
        transaction.commit().await
    }
}

/// Fails only for reasons that lie in the order itself. A transient failure must not produce a dead letter.
fn invoice(order: &Record) -> Result<Record, Error> {
    let net: u32 = std::str::from_utf8(order.value.as_deref().unwrap_or_default())?.parse()?;
    let gross = u64::from(net) * 120 / 100;
    Ok(Record { key: order.key.clone(), ..Record::new(gross.to_string(), order.timestamp_ms) })
}
