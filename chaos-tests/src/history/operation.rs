//! One operation of one process.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

use super::{KeyedCall, LedgerCall, StreamCall, Value};

/// A partition of one of the run's topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "(u32, u32)", into = "(u32, u32)")]
pub struct PartitionKey {
    /// The topic's number, from 0.
    pub topic: u32,
    /// The partition's index.
    pub index: u32,
}

impl From<(u32, u32)> for PartitionKey {
    fn from((topic, index): (u32, u32)) -> Self {
        Self { topic, index }
    }
}

impl From<PartitionKey> for (u32, u32) {
    fn from(key: PartitionKey) -> Self {
        (key.topic, key.index)
    }
}

impl Display for PartitionKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "topic {} partition {}", self.topic, self.index)
    }
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome<T> {
    /// It succeeded, with this result.
    Ok(T),
    /// It certainly had no effect.
    Fail(String),
    /// Its effect is unknown.
    Info(String),
}

impl<T> Outcome<T> {
    /// The outcome of an operation that has begun and whose end has not been seen.
    #[must_use]
    pub fn unseen() -> Self {
        Self::Info("nobody saw its end".to_owned())
    }

    /// The result, if it succeeded.
    pub fn ok(&self) -> Option<&T> {
        match self {
            Self::Ok(result) => Some(result),
            Self::Fail(_) | Self::Info(_) => None,
        }
    }
}

/// A record as read: its offset and its value. `None` if no client can have written such bytes.
pub type Read = (u64, Option<Value>);

/// An operation with its times, in nanoseconds of a monotonic clock since the run began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The client process. Its operations do not overlap, except for the sends of a producer.
    pub process: u32,
    /// The partition concerned.
    pub partition: PartitionKey,
    /// The time before the operation began.
    pub invoked_ns: u64,
    /// The time after its end was known.
    pub completed_ns: u64,
    /// The kind of operation, with its result.
    #[serde(flatten)]
    pub call: Call,
}

/// The kind of an operation, with its arguments and result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "call", rename_all = "kebab-case")]
pub enum Call {
    /// A producer sent a record.
    Send {
        /// Its number among the process's records.
        number: u64,
        /// Its offset.
        outcome: Outcome<u64>,
    },
    /// A producer sent a record on the condition that it gets a certain offset.
    Append {
        /// Its number among the process's records.
        number: u64,
        /// The offset that was the condition.
        expected: u64,
        /// Its offset.
        outcome: Outcome<u64>,
    },
    /// A consumer polled.
    Poll {
        /// The records, in order.
        outcome: Outcome<Vec<Read>>,
    },
    /// A poll returned wrong offsets, and the client noticed.
    BrokenPoll {
        /// The offset that was expected.
        expected: u64,
        /// The offset that was returned.
        found: u64,
    },
    /// A consumer changed its position.
    Seek {
        /// The next offset it reads.
        offset: u64,
    },
    /// A member of a group was assigned the partition. It starts to read at the group's committed offset.
    Assigned {
        /// The group.
        group: u32,
    },
    /// A member of a group committed its position.
    Commit {
        /// The group.
        group: u32,
        /// The next offset that the group reads.
        offset: u64,
        /// The outcome of the commit.
        outcome: Outcome<()>,
    },
    /// A linearizable read of a group's committed offset.
    Committed {
        /// The group.
        group: u32,
        /// The next offset that the group reads, if it has committed one.
        outcome: Outcome<Option<u64>>,
    },
    /// A linearizable read of the end offset.
    EndOffset {
        /// The first offset not yet committed.
        outcome: Outcome<u64>,
    },
    /// A request to delete all records before an offset.
    Trim {
        /// The first offset to keep.
        before: u64,
        /// The first offset that is left.
        outcome: Outcome<u64>,
    },
    /// A consumer learned that its next record was deleted.
    Deleted {
        /// The offset of that record.
        offset: u64,
        /// The first offset that is left, according to the node.
        log_start: u64,
    },
    /// After all faults and sends, a new client read the partition from start to end.
    Drain {
        /// All of its records.
        outcome: Outcome<Vec<Read>>,
    },
    /// After that, the same was read from the replica on one node.
    DrainOfNode {
        /// The node.
        node: u64,
        /// A digest of its records.
        outcome: Outcome<Digest>,
    },
    /// After all nodes had stopped, a replica's log was read from its files.
    Replica {
        /// The node it is on.
        node: u64,
        /// Its entries. Unknown if its files were altered on purpose and cannot be read.
        outcome: Outcome<ReplicaLog>,
    },
    /// An operation that only the compacted topic has.
    Keyed(KeyedCall),
    /// An operation on the topic of transactions.
    Ledger(LedgerCall),
    /// An operation on the topic with a key index.
    Stream(StreamCall),
}

impl Call {
    /// The offset of a write that was acknowledged.
    #[must_use]
    pub fn acknowledged(&self) -> Option<u64> {
        match self {
            Self::Send { outcome, .. }
            | Self::Append { outcome, .. }
            | Self::Keyed(KeyedCall::Write { outcome, .. })
            | Self::Stream(StreamCall::Append { outcome, .. }) => outcome.ok().copied(),
            _ => None,
        }
    }
}

/// A digest of records: it is equal if records, offsets and order are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// The number of records.
    pub records: u64,
    /// A hash of their offsets and values.
    pub hash: u64,
}

impl Digest {
    /// The digest of no records.
    pub const EMPTY: Self = Self { records: 0, hash: FNV_OFFSET };

    /// The digest with one more record.
    #[must_use]
    pub fn with(self, (offset, value): &Read) -> Self {
        let (process, number) = value.map_or((u32::MAX, u64::MAX), Into::into);
        let parts = [&offset.to_le_bytes()[..], &process.to_le_bytes(), &number.to_le_bytes()];
        Self { records: self.records + 1, hash: parts.into_iter().fold(self.hash, fnv1a) }
    }

    /// The digest of these records.
    #[must_use]
    pub fn of(reads: &[Read]) -> Self {
        reads.iter().fold(Self::EMPTY, Self::with)
    }
}

/// The initial value of a hash.
pub(crate) const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;

/// Continues a 64-bit hash of Fowler, Noll and Vo. It is the same in every build, and need not resist attacks.
pub(crate) fn fnv1a(hash: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The entries of a replica's log, ordered by log index.
pub type ReplicaLog = Vec<LogEntry>;

/// An entry of a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(u64, u64, u64, u64)", into = "(u64, u64, u64, u64)")]
pub struct LogEntry {
    /// Its log index.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// The partition's end offset after it.
    pub end_offset: u64,
    /// A hash of the parts that are equal on all replicas.
    pub hash: u64,
}

impl From<(u64, u64, u64, u64)> for LogEntry {
    fn from((index, term, end_offset, hash): (u64, u64, u64, u64)) -> Self {
        Self { index, term, end_offset, hash }
    }
}

impl From<LogEntry> for (u64, u64, u64, u64) {
    fn from(entry: LogEntry) -> Self {
        (entry.index, entry.term, entry.end_offset, entry.hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_that_of_its_authors() {
        assert_eq!(fnv1a(FNV_OFFSET, b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(fnv1a(FNV_OFFSET, b"foobar"), 0x8594_4171_f739_67e8);
    }
}
