//! A client that repeatedly creates a topic, writes to it, reads it back and deletes it, always with the same name.
//!
//! The history covers only permanent topics, so errors on these topics are reported as defects of the run.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use quorate::{Client, Error, ErrorCode, Position, Record, TopicConfig, TopicId, TopicName};
use quorate_faulty_vfs::SplitMix64;
use quorate_testing::simulation::is_simulated;
use tokio::{
    task::JoinHandle,
    time::{Instant, timeout_at},
};

use super::{Process, producers::TIMESTAMP_MS};
use crate::{chaos::cluster::connect, history::Value};

const NAME: &str = "shop/passing";
/// The maximum number of partitions of the topic.
pub(in crate::chaos) const CHURN_PARTITIONS_MAX: u32 = 3;
const RECORDS_MAX: u64 = 200;
/// The time limit of each step, with its retries.
const STEP_MAX: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);
const SIMULATED_PAUSE: Duration = Duration::from_secs(3);

/// An error that faults cannot explain.
struct Wrong(String);

/// The client that creates and deletes the topic.
struct Owner {
    process: Process,
    client: Client,
    name: TopicName,
    random: SplitMix64,
    /// The number of the last record that was sent.
    number: u64,
}

pub(super) async fn start(process: Process, deleted: Arc<AtomicU64>) -> Result<JoinHandle<()>, String> {
    let client = connect(&process.servers, STEP_MAX).await?;
    let name = TopicName::parse(NAME).map_err(|error| error.to_string())?;
    let random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    let mut owner = Owner { process, client, name, random, number: 0 };
    Ok(tokio::spawn(async move {
        while !*owner.process.stopped.borrow() {
            match owner.round().await {
                Ok(true) => _ = deleted.fetch_add(1, Ordering::Relaxed),
                Ok(false) => {}
                Err(Wrong(why)) => owner.process.defects.add(format!("topic {}: {why}", owner.name)),
            }
            tokio::time::sleep(if is_simulated() { SIMULATED_PAUSE } else { PAUSE }).await;
        }
    }))
}

/// Ignores errors that faults explain, and returns all others.
fn passing(what: &str, error: &Error) -> Result<(), Wrong> {
    match error.is_retryable() {
        true => Ok(()),
        false => Err(Wrong(format!("it could not be {what}: {error}"))),
    }
}

impl Owner {
    /// One round. Returns whether a topic was created, read back and deleted.
    async fn round(&mut self) -> Result<bool, Wrong> {
        let partitions = 1 + self.random.below(CHURN_PARTITIONS_MAX.into()) as u32;
        let config = TopicConfig { partitions, replication_factor: 3, ..TopicConfig::default() };
        let created = match self.client.create_topic(&self.name, config.clone()).await {
            Ok(topic) => topic.id,
            Err(error) if error.code() == Some(ErrorCode::TopicExists) => return self.delete().await.map(|_| false),
            Err(error) => return passing("created", &error).map(|()| false),
        };
        let before = self.number;
        let acknowledged = self.write().await.unwrap_or_else(|why| {
            tracing::debug!(why, "cannot write to the temporary topic");
            Vec::new()
        });
        let read = self.read_back().await?;
        let is_read = read.is_some() && !acknowledged.is_empty();
        if let Some(mut read) = read {
            let lost: Vec<&Value> = acknowledged.iter().filter(|value| !read.contains(value)).collect();
            if let Some(first) = lost.first() {
                return Err(Wrong(format!("{} acknowledged records are missing, for example {first}", lost.len())));
            }
            if let Some(old) = read.iter().find(|value| value.number <= before) {
                return Err(Wrong(format!("it contains {old} from an earlier topic with the same name")));
            }
            let count = read.len();
            read.sort_unstable();
            read.dedup();
            if read.len() != count {
                return Err(Wrong(format!("{} records were read twice", count - read.len())));
            }
        }
        self.look_for(created, config).await?;
        Ok(self.delete().await? && is_read)
    }

    /// Checks that the topic still exists. The metadata decide that: while it exists, no other topic can have its name.
    async fn look_for(&self, created: TopicId, config: TopicConfig) -> Result<(), Wrong> {
        match self.client.create_topic(&self.name, config).await {
            // The response was lost, and the client has found out that its topic was created.
            Ok(found) if found.id == created => Ok(()),
            Ok(_) => Err(Wrong("it could be created a second time: the first topic was lost".to_owned())),
            Err(error) if error.code() == Some(ErrorCode::TopicExists) => Ok(()),
            Err(error) => passing("looked up", &error),
        }
    }

    /// Writes records and returns the acknowledged values.
    async fn write(&mut self) -> Result<Vec<Value>, String> {
        let builder = self.client.producer(&self.name).delivery_timeout(STEP_MAX);
        let producer = builder.build().await.map_err(|error| error.to_string())?;
        let mut sent = Vec::new();
        for _ in 0..1 + self.random.below(RECORDS_MAX) {
            self.number += 1;
            let value = Value { process: self.process.number, number: self.number };
            let record = Record::new(value.encode(), TIMESTAMP_MS).with_key(self.number.to_string());
            sent.push((value, producer.send(record.into()).await.map_err(|error| error.to_string())?));
        }
        let mut acknowledged = Vec::new();
        for (value, delivery) in sent {
            if delivery.await.is_ok() {
                acknowledged.push(value);
            }
        }
        Ok(acknowledged)
    }

    /// All records up to the linearizable end, or `None` if that takes too long.
    async fn read_back(&self) -> Result<Option<Vec<Value>>, Wrong> {
        let deadline = Instant::now() + STEP_MAX;
        let reading = async {
            let Ok(mut consumer) = self.client.consumer(&self.name).until(Position::Last).build().await else {
                return Ok(None);
            };
            let mut read = Vec::new();
            while !consumer.is_done() {
                match consumer.poll(PAUSE).await {
                    Ok(polled) => {
                        for record in &polled {
                            let value = record.record.value.as_deref().and_then(Value::decode);
                            match value.filter(|value| value.process == self.process.number) {
                                Some(value) => read.push(value),
                                None => {
                                    return Err(Wrong(format!(
                                        "offset {} contains a record that was never sent",
                                        record.offset
                                    )));
                                }
                            }
                        }
                    }
                    Err(error @ (Error::Corrupt { .. } | Error::OffsetsNotDense { .. })) => {
                        return Err(Wrong(error.to_string()));
                    }
                    // The consumer continues at its position.
                    Err(error) => tracing::debug!(%error, "cannot read the temporary topic at the moment"),
                }
            }
            Ok(Some(read))
        };
        timeout_at(deadline, reading).await.unwrap_or(Ok(None))
    }

    /// Deletes the topic. Returns false if the run ended before that.
    async fn delete(&self) -> Result<bool, Wrong> {
        while !*self.process.stopped.borrow() {
            match self.client.delete_topic(&self.name).await {
                Ok(()) => return Ok(true),
                Err(error) if matches!(error.code(), Some(ErrorCode::UnknownTopic | ErrorCode::TopicDeleted)) => {
                    return Ok(true);
                }
                Err(error) => passing("deleted", &error)?,
            }
        }
        Ok(false)
    }
}
