//! The records and operations of the compacted topic.

use std::{
    fmt::{self, Display},
    io::BufRead,
    time::Duration,
};

use quorate::{Header, Record};
use serde::{Deserialize, Serialize};

use super::Outcome;

/// The first byte of every value. It occurs in no text, so files can be searched quickly.
const MARKER: u8 = 0xf5;
/// The size of the marker, a record's number and the checksum of that number.
const TOKEN_BYTES: usize = 13;
/// The timestamp of record 0.
const FIRST_TIMESTAMP_MS: i64 = 1_700_000_000_000;
/// One in this many records has a header.
const HEADER_ONCE_IN: u64 = 3;

/// A record of the compacted topic. These fields determine all of its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keyed {
    /// The number of its key.
    pub key: u64,
    /// Its number, which no other record has.
    pub number: u64,
    /// The number of bytes that follow the token in its value, or `None` for a tombstone.
    pub padding: Option<usize>,
}

/// A record as read, with its offset. `None` if no client can have written it.
pub type KeyedRead = (u64, Option<Keyed>);

/// Returns the bytes that begin the value of the record with this number.
fn token(number: u64) -> Vec<u8> {
    let number = number.to_le_bytes();
    [&[MARKER][..], &number, &crc32c::crc32c(&number).to_le_bytes()].concat()
}

impl Keyed {
    /// Returns true if the record deletes its key.
    #[must_use]
    pub fn is_tombstone(self) -> bool {
        self.padding.is_none()
    }

    /// Returns the record. Its timestamp contains its number, because a tombstone has no other place for it.
    #[must_use]
    pub fn encode(self) -> Record {
        let value = |size| [token(self.number), vec![b'a' + (self.number % 26) as u8; size]].concat().into();
        let header = || Header { key: "number".to_owned(), value: Some(self.number.to_string().into()) };
        Record {
            key: Some(format!("key-{}", self.key).into()),
            value: self.padding.map(value),
            headers: self.number.is_multiple_of(HEADER_ONCE_IN).then(header).into_iter().collect(),
            timestamp_ms: FIRST_TIMESTAMP_MS.wrapping_add_unsigned(self.number),
        }
    }

    /// Returns `None` if any part of the record differs from the result of [`encode`](Self::encode).
    #[must_use]
    pub fn decode(record: &Record) -> Option<Self> {
        let keyed = Self {
            key: std::str::from_utf8(record.key.as_ref()?.strip_prefix(b"key-")?).ok()?.parse().ok()?,
            number: record.timestamp_ms.abs_diff(FIRST_TIMESTAMP_MS),
            padding: record.value.as_ref().map(|value| value.len().saturating_sub(TOKEN_BYTES)),
        };
        (keyed.encode() == *record).then_some(keyed)
    }

    /// Returns the numbers of the records whose values occur uncompressed in these bytes.
    #[must_use]
    pub fn search(mut bytes: &[u8]) -> Vec<u64> {
        let mut numbers = Vec::new();
        // Unlike an iterator, this is fast in the development build too.
        while bytes.skip_until(MARKER).is_ok_and(|skipped| skipped > 0) {
            let number = bytes.first_chunk().copied().map(u64::from_le_bytes);
            numbers.extend(number.filter(|number| bytes.starts_with(&token(*number)[1..])));
        }
        numbers
    }
}

impl Display for Keyed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_tombstone() { "tombstone" } else { "record" };
        write!(formatter, "{kind} {} of key {}", self.number, self.key)
    }
}

/// The options of the compacted topic that decide when a record may be removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ages {
    /// `min.compaction.lag.ms`.
    pub min_lag: Duration,
    /// `delete.retention.ms`.
    pub delete_retention: Duration,
    /// `retention.ms`, if it applies.
    pub retention: Option<Duration>,
    /// True if the clocks of the nodes may jump. Tombstones can then expire at any time, or not at all.
    pub has_clock_faults: bool,
}

/// An operation on the compacted topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "operation", rename_all = "kebab-case")]
pub enum KeyedCall {
    /// The partition was created. This marks it as compacted.
    Create {
        /// Its options.
        ages: Ages,
    },
    /// A producer sent a value or a tombstone.
    Write {
        /// The record.
        record: Keyed,
        /// Its offset.
        outcome: Outcome<u64>,
    },
    /// A new consumer read from the first record on.
    Scan {
        /// The records, in order.
        reads: Vec<KeyedRead>,
        /// The position that it reached.
        position: u64,
        /// Present in a final scan, which follows a forced pass and the expiry of all tombstones.
        last: Option<FinalScan>,
    },
    /// A table was synced and then read. Only the last attempt of a run is recorded if it fails.
    Table {
        /// The number of times that it has reloaded a partition.
        reloads: u64,
        /// Its entries in this partition.
        outcome: Outcome<Vec<KeyedRead>>,
    },
    /// After all faults and writes, a client waited for a pass that was due or forced.
    Pass {
        /// The outcome of the wait.
        outcome: Outcome<()>,
    },
    /// After the forced pass, a file of a node contained values.
    Found {
        /// The path of the file.
        file: String,
        /// The numbers of their records, which may belong to any partition.
        numbers: Vec<u64>,
    },
}

/// The additional facts about a final scan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalScan {
    /// A description of the consumer.
    pub reader: String,
    /// The end offset of the partition.
    pub end: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: Keyed = Keyed { key: 7, number: 0xf5 * 3, padding: Some(20) };

    #[test]
    fn a_record_is_decoded_unless_a_part_of_it_has_changed() {
        let tombstone = Keyed { padding: None, ..VALUE };
        assert_eq!([VALUE, tombstone].map(|keyed| Keyed::decode(&keyed.encode())), [Some(VALUE), Some(tombstone)]);
        let changes: [fn(&mut Record); 4] = [
            |record| record.key = None,
            |record| record.value = Some("another value".into()),
            |record| record.headers.clear(),
            |record| record.timestamp_ms += 3,
        ];
        for change in changes {
            let mut record = VALUE.encode();
            change(&mut record);
            assert_eq!(Keyed::decode(&record), None, "{record:?}");
        }
    }

    #[test]
    fn a_search_finds_only_whole_tokens() {
        let bytes = [&[0, MARKER][..], &token(0xf5), &token(8)[..TOKEN_BYTES - 1], b"text", &token(9)].concat();
        assert_eq!(Keyed::search(&bytes), [0xf5, 9]);
    }
}
