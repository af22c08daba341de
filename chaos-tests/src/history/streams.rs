//! The operations on the topic with a key index.

use serde::{Deserialize, Serialize};

use super::{Outcome, Read};

/// The condition of an append on the last record of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expected {
    /// The offset of that record, which the client has seen before; `None` if the key must have no record.
    pub last_offset: Option<u64>,
    /// True if the append was rejected because of the condition.
    pub is_conflict: bool,
}

/// An operation on the topic with a key index. Keys are numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "operation", rename_all = "kebab-case")]
pub enum StreamCall {
    /// A client appended records of one key atomically.
    Append {
        /// The key.
        key: u64,
        /// The number of the first record among those of the process.
        number: u64,
        /// The number of records.
        count: u64,
        /// The condition, if there was one.
        expected: Option<Expected>,
        /// The offset of the first record.
        outcome: Outcome<u64>,
    },
    /// A client read one key.
    Read {
        /// The key.
        key: u64,
        /// The first offset; `None` if only the last record was requested.
        from: Option<u64>,
        /// The records, in order.
        reads: Vec<Read>,
        /// The version of the key in the response.
        last_offset: Option<u64>,
    },
    /// After all other operations, a consumer read the committed records without the index.
    Log {
        /// The records, each with its key.
        reads: Vec<(u64, Read)>,
    },
}
