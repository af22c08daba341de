//! The operations on the ledger: the topic that transactions read and write.

use serde::{Deserialize, Serialize};

use super::{Outcome, Read};

/// A record that a transaction has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The index of its partition.
    pub index: u32,
    /// Its number among the records of the process.
    pub number: u64,
    /// Its offset, if it was acknowledged.
    pub offset: Option<u64>,
}

/// The outcome of a transaction, as far as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// The commit was acknowledged.
    Committed,
    /// No commit was requested, for this reason.
    Aborted(String),
    /// The commit failed with this error, which means that the transaction is aborted.
    Rejected(String),
    /// A commit was requested, and its outcome is unknown.
    Unknown(String),
}

/// A transaction that reads records as a member of a group, writes records, and commits its positions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transacted {
    /// The number of its transactional id.
    pub id: u32,
    /// The records that it has read, each with the index of its partition. The kind of client determines the group.
    pub inputs: Vec<(u32, Read)>,
    /// The records that it has sent.
    pub writes: Vec<Written>,
    /// The time before its commit was requested, if it was.
    pub commit_invoked_ns: Option<u64>,
    /// Its outcome.
    pub ending: Ending,
}

/// An operation on the ledger. Those that concern all partitions are recorded for the first one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "operation", rename_all = "kebab-case")]
pub enum LedgerCall {
    /// The partition was created.
    Create {
        /// True if compaction may remove aborted records. Committed ones have distinct keys.
        is_compacted: bool,
    },
    /// A client ran a transaction.
    Transaction(Transacted),
    /// A consumer read a range of offsets.
    Range {
        /// False if it also reads the records of open and aborted transactions.
        is_committed: bool,
        /// The position at which it began.
        from: u64,
        /// The records, in order.
        reads: Vec<Read>,
        /// The position that it reached.
        position: u64,
        /// The end offset, in a final read, which follows the end of all transactions.
        end: Option<u64>,
    },
    /// A linearizable read of the open transactions.
    Open {
        /// The offset of the first record of each.
        first_offsets: Vec<u64>,
        /// The last stable offset.
        stable: u64,
        /// The end offset.
        end: u64,
    },
    /// After all faults and clients, a client waited until no transaction was unfinished.
    Settle {
        /// The outcome of the wait.
        outcome: Outcome<()>,
    },
    /// After that, the committed offset of the group of this kind of client was read.
    Committed {
        /// The next offset that the group reads, or 0.
        offset: u64,
    },
}
