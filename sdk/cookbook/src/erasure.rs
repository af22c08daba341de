//! Erasing one person from an event store that must never change: their events are encrypted, and their key is
//! destroyed.
//!
//! The events stay in a protected topic, which may be tiered. The encryption keys are in a compacted topic, from which
//! a value can be deleted for good. A backup keeps a destroyed key until its points expire, so repeat the erasure after
//! a restore. Record keys and timestamps stay readable: identify a person by a random ID, not by a name. Projections
//! must delete their own copies.

use std::time::Duration;

use quorate::{Client, ErrorCode, Record, TopicConfig, TopicName, TopicOptionChanges};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use crate::{Error, unix_time_ms};

/// An event store with one encryption key per person.
#[derive(Debug)]
pub struct People {
    client: Client,
    events: TopicName,
    keys: TopicName,
}

impl People {
    /// Creates both topics if they do not exist. Allow only this service to read `keys`.
    ///
    /// # Errors
    /// Fails if the cluster does not respond.
    pub async fn open(client: &Client, events: TopicName, keys: TopicName) -> Result<Self, Error> {
        let indexed = || TopicOptionChanges::new().index_keys().protected();
        for (topic, options) in [(&events, indexed()), (&keys, indexed().compacted())] {
            match client.create_topic_with_options(topic, TopicConfig::default(), options).await {
                Err(error) if error.code() != Some(ErrorCode::TopicExists) => return Err(error.into()),
                _ => {}
            }
        }
        Ok(Self { client: client.clone(), events, keys })
    }

    /// Creates the encryption key of a new person.
    ///
    /// # Errors
    /// Fails if the ID was ever used, even by a person who is erased.
    pub async fn register(&self, person: &str) -> Result<(), Error> {
        let key = Record::new(rand::random::<[u8; 32]>().to_vec(), unix_time_ms());
        self.client.key(&self.keys, person.to_owned()).append([key]).if_new().await?;
        Ok(())
    }

    /// Appends an encrypted event.
    ///
    /// # Errors
    /// Fails if the person is unknown or erased.
    pub async fn append(&self, person: &str, event: &[u8]) -> Result<(), Error> {
        let key = self.key(person).await?.ok_or("the person is unknown or erased")?;
        let nonce = rand::random::<[u8; NONCE_LEN]>();
        let mut sealed = event.to_vec();
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(person), &mut sealed)
            .map_err(|_| "the event is too large")?;
        let record = Record::new([&nonce[..], &sealed].concat(), unix_time_ms());
        self.client.key(&self.events, person.to_owned()).append([record]).await?;
        Ok(())
    }

    /// Returns the events of a person, or `None` if they are unknown or erased.
    ///
    /// # Errors
    /// Fails if an event was not encrypted with their key.
    pub async fn history(&self, person: &str) -> Result<Option<Vec<Vec<u8>>>, Error> {
        let Some(key) = self.key(person).await? else { return Ok(None) };
        let decrypt = |record: &Record| {
            let (nonce, sealed) = record.value.as_deref()?.split_first_chunk()?;
            Some(
                key.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(person), &mut sealed.to_vec())
                    .ok()?
                    .to_vec(),
            )
        };
        let stored = self.client.key(&self.events, person.to_owned()).read().await?.records;
        Ok(Some(
            stored
                .iter()
                .map(|stored| decrypt(&stored.record))
                .collect::<Option<_>>()
                .ok_or("an event cannot be decrypted")?,
        ))
    }

    /// Destroys the key of a person, and waits until no node has it in any file. It can be repeated.
    ///
    /// # Errors
    /// Fails if a node is down for the whole `timeout`, because it may still have the key.
    pub async fn erase(&self, person: &str, timeout: Duration) -> Result<(), Error> {
        // An empty value, because a tombstone would expire and make the ID available again.
        self.client.key(&self.keys, person.to_owned()).append([Record::new("", unix_time_ms())]).await?;
        Ok(self.client.compact(&self.keys).await?.wait(timeout).await?)
    }

    async fn key(&self, person: &str) -> Result<Option<LessSafeKey>, Error> {
        let bytes = self.client.key(&self.keys, person.to_owned()).get().await?.filter(|bytes| !bytes.is_empty());
        let key = bytes.map(|bytes| UnboundKey::new(&AES_256_GCM, &bytes).map(LessSafeKey::new));
        Ok(key.transpose().map_err(|_| "the stored key is invalid")?)
    }
}
