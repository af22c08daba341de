//! Audit trail: a tamper-evident log, in which changed, removed or reordered entries are detected.
//!
//! Each entry carries the SHA-256 of the previous entry's hash, its own offset and its text. Save the last hash
//! elsewhere (print it, mail it, sign it), and you can later prove that everything up to it is unchanged ([`Known`]).
//! The log already makes acknowledged entries durable; the hash chain reveals tampering by anyone with access to the
//! disks.

use std::time::Duration;

use futures::StreamExt;
use quorate::{Client, ErrorCode, Header, OffsetQuery, Position, Record, TopicName};
use sha2::{Digest, Sha256};

use crate::{Error, unix_time_ms};

/// The header that holds the hash.
pub const CHAIN: &str = "chain-sha256";
/// The trail is one sequence: one partition.
const PARTITION: u32 = 0;
const TRIES_MAX: usize = 100;
const READ_WAIT: Duration = Duration::from_secs(10);

/// A SHA-256 hash.
pub type Hash = [u8; 32];

/// A hash that was saved outside the trail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Known {
    /// The entry's offset.
    pub offset: u64,
    /// Its hash.
    pub hash: Hash,
}

/// The result of a verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verified {
    /// The chain is intact.
    Intact {
        /// The number of entries.
        entries: u64,
        /// The hash of the last entry; zeros if there is none.
        last: Hash,
    },
    /// The chain is broken: an entry does not match the entries before it.
    Broken {
        /// The offset of the first such entry.
        offset: u64,
    },
    /// The chain is intact, but does not contain the known hash: the trail was truncated or rebuilt.
    Replaced,
}

/// Computes the hash of an entry that follows the entry with hash `before`.
#[must_use]
pub fn chain(before: &Hash, offset: u64, entry: &[u8]) -> Hash {
    Sha256::new().chain_update(before).chain_update(offset.to_be_bytes()).chain_update(entry).finalize().into()
}

/// Appends an entry; returns its offset and its hash.
///
/// # Errors
/// Fails if the trail cannot be read or written, or its last entry is invalid.
pub async fn append(client: &Client, topic: &TopicName, entry: &str) -> Result<(u64, Hash), Error> {
    let producer = client.producer(topic).build().await?;
    for _ in 0..TRIES_MAX {
        let end = client.offset(topic, PARTITION, OffsetQuery::Last).await?;
        let hash = chain(&last_hash(client, topic, end).await?, end, entry.as_bytes());
        let mut record = Record::new(entry.to_owned(), unix_time_ms());
        record.headers.push(Header { key: CHAIN.to_owned(), value: Some(hash.to_vec().into()) });
        match producer.send_batch_at(PARTITION, end, &[record]).await {
            Ok(at) => return Ok((at.offset, hash)),
            // Either another writer appended first, so the chain continues after its entry, or an earlier attempt of
            // ours succeeded and its response was lost.
            Err(error) if error.code() == Some(ErrorCode::EndOffsetMismatch) => {
                if !error.has_no_side_effects() && last_hash(client, topic, end + 1).await? == hash {
                    return Ok((end, hash));
                }
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(format!("gave up after {TRIES_MAX} attempts: each one conflicted with another writer").into())
}

async fn last_hash(client: &Client, topic: &TopicName, end: u64) -> Result<Hash, Error> {
    let Some(last) = end.checked_sub(1) else { return Ok([0; 32]) };
    let mut consumer = client.consumer(topic).partitions(vec![PARTITION]).from(Position::Offset(last)).build().await?;
    let polled = consumer.poll(READ_WAIT).await?;
    let record = polled.iter().find(|record| record.offset == last).ok_or("the last entry could not be read")?;
    hash_of(&record.record).ok_or_else(|| format!("the entry at offset {last} has no hash").into())
}

fn hash_of(record: &Record) -> Option<Hash> {
    let header = record.headers.iter().find(|header| header.key == CHAIN)?;
    header.value.as_deref()?.try_into().ok()
}

/// Reads the whole trail, follows the chain, and checks that it contains the known hash.
///
/// # Errors
/// Fails if the trail cannot be read.
pub async fn verify(client: &Client, topic: &TopicName, known: Option<Known>) -> Result<Verified, Error> {
    let consumer = client.consumer(topic).partitions(vec![PARTITION]).until(Position::Last);
    let mut entries = consumer.build().await?;
    let mut last = [0; 32];
    let mut count = 0;
    let mut holds = known.is_none();
    while let Some(entry) = entries.next().await {
        let entry = entry?;
        let hash = chain(&last, entry.offset, entry.record.value.as_deref().unwrap_or_default());
        if hash_of(&entry.record) != Some(hash) {
            return Ok(Verified::Broken { offset: entry.offset });
        }
        holds |= known == Some(Known { offset: entry.offset, hash });
        last = hash;
        count += 1;
    }
    if !holds {
        return Ok(Verified::Replaced);
    }
    Ok(Verified::Intact { entries: count, last })
}

/// Parses a hash in the format of [`hex`].
///
/// # Errors
/// Fails if the text is not a valid hash.
pub fn unhex(text: &str) -> Result<Hash, Error> {
    let digits = |at: usize| text.get(2 * at..2 * at + 2).and_then(|pair| u8::from_str_radix(pair, 16).ok());
    let bytes: Option<Vec<u8>> = (0..32).map(digits).collect();
    let hash = bytes.filter(|_| text.len() == 64).and_then(|bytes| bytes.try_into().ok());
    hash.ok_or_else(|| format!("{text} is not a valid hash: expected 64 hexadecimal digits").into())
}

/// Formats a hash as hexadecimal digits.
#[must_use]
pub fn hex(hash: &Hash) -> String {
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}
