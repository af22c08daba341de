//! Feature flags: settings that every instance of a service reads from memory.
//!
//! The flags are the keys of a compacted topic, so its size depends on the number of flags and not on their history.
//! Each instance keeps a table of the topic. Reads need no request, and continue to work while the cluster is down.

use quorate::{Client, Error, ErrorCode, Record, Table, TopicConfig, TopicName, TopicOptionChanges, tombstone};

use crate::unix_time_ms;

/// The flags of one topic. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Flags {
    client: Client,
    topic: TopicName,
    table: Table,
}

impl Flags {
    /// Loads the flags, and creates their topic if it does not exist.
    ///
    /// # Errors
    /// Fails if the topic cannot be created or read.
    pub async fn open(client: &Client, topic: &TopicName) -> Result<Self, Error> {
        let config = TopicConfig { partitions: 1, ..TopicConfig::default() };
        match client.create_topic_with_options(topic, config, TopicOptionChanges::new().compacted()).await {
            Err(error) if error.code() != Some(ErrorCode::TopicExists) => return Err(error),
            _ => {}
        }
        let table = client.table(topic).bytes_max(16 << 20).await?;
        Ok(Self { client: client.clone(), topic: topic.clone(), table })
    }

    /// Returns true if the flag exists and is on. A change by another instance may take a moment to appear.
    #[must_use]
    pub fn is_on(&self, flag: &str) -> bool {
        self.table.get(flag).and_then(|entry| entry.record.value).is_some_and(|value| value == "on")
    }

    /// Waits until this instance has all changes that any instance has completed.
    ///
    /// # Errors
    /// Fails if the cluster does not respond, or if the table has stopped, for example because the topic was deleted.
    pub async fn sync(&self) -> Result<(), Error> {
        self.table.sync().await
    }

    /// Turns a flag on or off.
    ///
    /// # Errors
    /// Fails if the cluster does not respond. It is safe to retry.
    pub async fn set(&self, flag: &str, is_on: bool) -> Result<(), Error> {
        self.write(Record::new(if is_on { "on" } else { "off" }, unix_time_ms()).with_key(flag.to_owned())).await
    }

    /// Removes a flag.
    ///
    /// # Errors
    /// Same as [`set`](Self::set).
    pub async fn remove(&self, flag: &str) -> Result<(), Error> {
        self.write(tombstone(flag.to_owned())).await
    }

    /// Appends a record, and syncs so that this instance reads its own write.
    async fn write(&self, record: Record) -> Result<(), Error> {
        self.client.append(&self.topic).records([record]).await?;
        self.sync().await
    }
}
