//! The name of a chunk, which summarizes its contents.

use quorate_log_engine::Frame;
use quorate_record::BatchHeader;
use serde::{Deserialize, Serialize};

use crate::{Hash, name_of, numbers_of};

/// The greatest times in some entries, in milliseconds since 1970, or -1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times {
    /// The leader time.
    pub leader_ms: i64,
    /// The timestamp of a record.
    pub timestamp_ms: i64,
}

impl Times {
    /// Returns the greatest of each time.
    pub fn max(all: impl Iterator<Item = Self>) -> Self {
        all.fold(Self { leader_ms: -1, timestamp_ms: -1 }, |a, b| Self {
            leader_ms: a.leader_ms.max(b.leader_ms),
            timestamp_ms: a.timestamp_ms.max(b.timestamp_ms),
        })
    }

    /// The times of one entry.
    #[must_use]
    pub fn of(entry: &Frame) -> Self {
        let batch = entry.stamp.and_then(|_| BatchHeader::parse(&entry.payload).ok());
        let timestamp_ms = batch.map_or(-1, |batch| batch.max_timestamp.max(batch.base_timestamp));
        Self { leader_ms: entry.leader_time_ms, timestamp_ms }
    }
}

/// The name of a chunk. Names sort by offset and link the chain, so lookups and retention need only a listing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkName {
    /// The end offset before its first entry.
    pub offset: u64,
    /// The log index of that entry.
    pub index: u64,
    /// Its serial number in the chain.
    pub serial: u64,
    /// True if it has the state of the partition at its beginning.
    pub has_checkpoint: bool,
    /// The size of its sealed header.
    pub header_bytes: u64,
    /// The size of its entries.
    pub bytes: u64,
    /// Their times.
    pub times: Times,
    /// The first digits of its hash.
    pub id: u64,
    /// The `id` of the previous chunk, or 0.
    pub previous: u64,
}

/// A chunk, with the hash that vouches for it and for all earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkRef {
    /// Its name.
    pub name: ChunkName,
    /// The hash of its header.
    pub hash: Hash,
}

impl ChunkName {
    /// Parses the last segment of an object key.
    pub fn parse(name: &str) -> Option<Self> {
        let [offset, index, serial, has_checkpoint, header_bytes, bytes, leader, timestamp, id, previous] =
            numbers_of(name)?;
        let times = Times { leader_ms: leader.cast_signed(), timestamp_ms: timestamp.cast_signed() };
        Some(Self {
            offset,
            index,
            serial,
            has_checkpoint: has_checkpoint != 0,
            header_bytes,
            bytes,
            times,
            id,
            previous,
        })
    }

    /// Returns the last segment of its object key.
    pub fn text(self) -> String {
        let Self { offset, index, serial, has_checkpoint, header_bytes, bytes, times, id, previous } = self;
        let [leader, timestamp] = [times.leader_ms, times.timestamp_ms].map(i64::cast_unsigned);
        name_of(&[offset, index, serial, has_checkpoint.into(), header_bytes, bytes, leader, timestamp, id, previous])
    }
}
