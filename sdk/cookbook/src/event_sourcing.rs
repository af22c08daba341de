//! Event sourcing: each account is the stream of one key.
//!
//! A command loads the account, decides, and appends its events only if the account has not changed since. If two
//! commands race, one succeeds, and the other decides again. Commands for other accounts never conflict. Snapshots in a
//! compacted topic keep loads short, and a [`Projection`] answers questions about all accounts.

mod account;
mod projection;

use quorate::{Client, ErrorCode, Record, TopicConfig, TopicName, TopicOptionChanges};
use serde::{Deserialize, Serialize};

// Programs written for 0085273 import it from here.
pub use crate::partition_event_sourcing::Refused;
use crate::{Error, unix_time_ms};
pub use account::{Account, Command, Event, Rejected};
pub use projection::Projection;

/// The number of events after which a new snapshot is written.
pub const SNAPSHOT_INTERVAL: usize = 20;
/// The maximum number of decisions for one command, and of attempts to append one decision.
const ATTEMPTS_MAX: usize = 100;

/// The reason why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Failed {
    /// The account does not allow the command.
    #[error(transparent)]
    Rejected(#[from] Rejected),
    /// Every attempt conflicted with another writer.
    #[error("gave up after {ATTEMPTS_MAX} attempts: each one conflicted with another writer")]
    Busy,
    /// The log could not be read or written. The command may have taken effect.
    #[error(transparent)]
    Log(#[from] Error),
}

/// An account at a version. This is also the value of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versioned {
    /// The state.
    pub account: Account,
    /// The offset of the last event in the state, if there is one.
    pub version: Option<u64>,
}

/// The store of all accounts. It has no state of its own, so any number of processes can use it.
#[derive(Clone, Debug)]
pub struct Accounts {
    client: Client,
    events: TopicName,
    snapshots: TopicName,
}

impl Accounts {
    /// Opens the store, and creates the topics `NAME-events` and `NAME-snapshots` if they do not exist.
    ///
    /// # Errors
    /// Fails if a topic cannot be created.
    pub async fn open(client: &Client, name: &str) -> Result<Self, Error> {
        let create = async |suffix: &str, options: TopicOptionChanges| {
            let topic = TopicName::parse(&format!("{name}-{suffix}"))?;
            let config = TopicConfig { partitions: 4, ..TopicConfig::default() };
            match client.create_topic_with_options(&topic, config, options.index_keys()).await {
                Err(error) if error.code() != Some(ErrorCode::TopicExists) => Err(Error::from(error)),
                _ => Ok(topic),
            }
        };
        let events = create("events", TopicOptionChanges::new().protected()).await?;
        let snapshots = create("snapshots", TopicOptionChanges::new().compacted()).await?;
        Ok(Self { client: client.clone(), events, snapshots })
    }

    /// Returns the current state of an account, and the number of events that were read after its snapshot.
    ///
    /// # Errors
    /// Fails if the events cannot be read, or one of them is invalid.
    pub async fn load(&self, id: &str) -> Result<(Versioned, usize), Error> {
        let snapshot = self.client.key(&self.snapshots, id.to_owned()).get().await?;
        // A snapshot is only a cache. One in an older format is ignored.
        let mut state: Versioned = snapshot.and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default();
        let from = state.version.map_or(0, |version| version + 1);
        let history = self.client.key(&self.events, id.to_owned()).read_from(from).await?;
        for consumed in &history.records {
            state.account.apply(&Event::of(consumed)?);
            state.version = Some(consumed.offset);
        }
        Ok((state, history.records.len()))
    }

    /// Executes a command, and returns the new state of the account.
    ///
    /// # Errors
    /// See [`Failed`].
    pub async fn execute(&self, id: &str, command: Command) -> Result<Account, Failed> {
        for _ in 0..ATTEMPTS_MAX {
            let (mut state, replayed) = self.load(id).await?;
            let events = state.account.decide(command)?;
            let Some(version) = self.append(id, state.version, &events).await? else { continue };
            events.iter().for_each(|event| state.account.apply(event));
            state.version = Some(version);
            if replayed + events.len() >= SNAPSHOT_INTERVAL {
                // The command has succeeded. A later one writes the snapshot if this fails.
                drop(self.write_snapshot(id, &state).await);
            }
            return Ok(state.account);
        }
        Err(Failed::Busy)
    }

    /// Appends events if the account is still at `version`. Returns its new version, or `None` after a conflict.
    async fn append(&self, id: &str, version: Option<u64>, events: &[Event]) -> Result<Option<u64>, Error> {
        let record = |event| Ok(Record::new(serde_json::to_vec(event)?, unix_time_ms()));
        let records = events.iter().map(record).collect::<Result<Vec<_>, Error>>()?;
        // The SDK retries until its timeout. With this key, so can we: an attempt that has succeeded is no conflict.
        let idempotency_key: [u8; 16] = rand::random();
        let mut attempts = 0;
        loop {
            let append = self.client.key(&self.events, id.to_owned()).append(records.clone());
            match append.if_last(version).idempotency_key(idempotency_key).await {
                Ok(appended) => return Ok(Some(appended.first_offset + appended.count - 1)),
                Err(error) if error.code() == Some(ErrorCode::EndOffsetMismatch) => return Ok(None),
                Err(error) if error.is_retryable() && attempts < ATTEMPTS_MAX => attempts += 1,
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// An older snapshot may overwrite a newer one. That only makes the next load longer.
    async fn write_snapshot(&self, id: &str, state: &Versioned) -> Result<(), Error> {
        let record = Record::new(serde_json::to_vec(state)?, unix_time_ms());
        self.client.key(&self.snapshots, id.to_owned()).append([record]).await?;
        Ok(())
    }
}
