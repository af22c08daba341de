//! Event sourcing with one partition as the unit of consistency, so that a decision can depend on several accounts.
//!
//! A writer reads all events of the partition and decides. It appends the resulting event only if the partition's end
//! offset has not changed. Of two concurrent writers, one succeeds; the other reads the new event and decides again.
//! If accounts are independent, prefer [`event_sourcing`](crate::event_sourcing), which reads only one account's
//! events.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    time::Duration,
};

use quorate::{Client, Consumer, ErrorCode, PartitionIndex, Position, Producer, Record, TopicName};
use serde::{Deserialize, Serialize};

use crate::{Error, unix_time_ms};

/// The timeout of one poll.
const READ_WAIT: Duration = Duration::from_secs(10);
/// The maximum number of decisions for one command.
const TRIES_MAX: usize = 100;

/// A change to an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// A deposit.
    Deposited {
        /// The account.
        account: String,
        /// The amount.
        cents: u64,
    },
    /// A withdrawal.
    Withdrawn {
        /// The account.
        account: String,
        /// The amount.
        cents: u64,
    },
}

/// An event as it is stored. If the response to an append was lost, the id shows whether the event is in the log.
#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    id: String,
    #[serde(flatten)]
    event: Event,
}

/// The reason why a deposit or a withdrawal failed.
#[derive(Debug, thiserror::Error)]
pub enum Refused {
    /// The balance is too low.
    #[error("account {account} has {cents} cents only")]
    Overdrawn {
        /// The account.
        account: String,
        /// Its balance.
        cents: u64,
    },
    /// Every attempt conflicted with another writer.
    #[error("gave up after {TRIES_MAX} tries: others were always quicker")]
    Busy,
    /// The log could not be read or written.
    #[error(transparent)]
    Log(#[from] Error),
}

/// The accounts of one partition, as of the last event read.
#[derive(Debug)]
pub struct Accounts {
    consumer: Consumer,
    producer: Producer,
    partition: PartitionIndex,
    balances: BTreeMap<String, u64>,
    /// The id of the event that is being appended, until the event is read back.
    awaited: Option<String>,
}

impl Accounts {
    /// Rebuilds the accounts from their events.
    ///
    /// # Errors
    /// Fails if the events cannot be read.
    pub async fn open(client: &Client, topic: &TopicName, partition: PartitionIndex) -> Result<Self, Error> {
        let consumer = client.consumer(topic).partitions(vec![partition]).from(Position::First).build().await?;
        let producer = client.producer(topic).build().await?;
        let mut accounts = Self { consumer, producer, partition, balances: BTreeMap::new(), awaited: None };
        accounts.catch_up().await?;
        Ok(accounts)
    }

    /// Returns the balance of an account, in cents.
    #[must_use]
    pub fn balance(&self, account: &str) -> u64 {
        self.balances.get(account).copied().unwrap_or(0)
    }

    /// Withdraws an amount if the balance covers it.
    ///
    /// # Errors
    /// See [`Refused`].
    pub async fn withdraw(&mut self, account: &str, cents: u64) -> Result<(), Refused> {
        self.decide(|accounts| match accounts.balance(account) {
            has if has < cents => Err(Refused::Overdrawn { account: account.to_owned(), cents: has }),
            _ => Ok(Event::Withdrawn { account: account.to_owned(), cents }),
        })
        .await
    }

    /// Deposits an amount.
    ///
    /// # Errors
    /// See [`Refused`].
    pub async fn deposit(&mut self, account: &str, cents: u64) -> Result<(), Refused> {
        self.decide(|_| Ok(Event::Deposited { account: account.to_owned(), cents })).await
    }

    /// Reads all events, decides, and appends the new event if no other event came in between.
    async fn decide(&mut self, decide: impl Fn(&Self) -> Result<Event, Refused>) -> Result<(), Refused> {
        let id = format!("{}-{:016x}", unix_time_ms(), RandomState::new().hash_one(self.partition));
        self.awaited = Some(id.clone());
        for _ in 0..TRIES_MAX {
            let end = self.catch_up().await?;
            // An earlier attempt, whose response was lost, has appended the event.
            if self.awaited.is_none() {
                return Ok(());
            }
            let event = decide(self)?;
            let value = serde_json::to_vec(&Entry { id: id.clone(), event }).map_err(Error::from)?;
            let record = Record::new(value, unix_time_ms());
            match self.producer.send_batch_at(self.partition, end, &[record]).await {
                // Reads the event back. If that fails, the next decision reads it.
                Ok(_) => {
                    drop(self.catch_up().await);
                    return Ok(());
                }
                Err(error) if error.code() == Some(ErrorCode::EndOffsetMismatch) => {}
                Err(error) => return Err(Refused::Log(error.into())),
            }
        }
        Err(Refused::Busy)
    }

    /// Reads events up to the end, which it returns.
    async fn catch_up(&mut self) -> Result<u64, Error> {
        let ends = self.consumer.end_offsets().await?;
        let end = ends.get(&self.partition).copied().unwrap_or(0);
        while self.consumer.position(self.partition).is_some_and(|position| position < end) {
            for record in self.consumer.poll(READ_WAIT).await? {
                match serde_json::from_slice(&record.record.value.unwrap_or_default()) {
                    Ok(entry) => self.apply(entry),
                    Err(error) => {
                        // Go back, so that no record is skipped.
                        self.consumer.seek(self.partition, Position::Offset(record.offset)).await?;
                        return Err(format!("the record at offset {} is no event: {error}", record.offset).into());
                    }
                }
            }
        }
        Ok(self.consumer.position(self.partition).unwrap_or(end))
    }

    fn apply(&mut self, entry: Entry) {
        self.awaited.take_if(|awaited| *awaited == entry.id);
        match entry.event {
            Event::Deposited { account, cents } => *self.balances.entry(account).or_default() += cents,
            Event::Withdrawn { account, cents } => {
                let balance = self.balances.entry(account).or_default();
                *balance = balance.saturating_sub(cents);
            }
        }
    }
}
