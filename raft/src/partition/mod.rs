//! A partition: the pure logic that decides the outcome of an append, and the Raft group around it.

mod ages;
mod archived;
mod compaction;
pub(crate) mod entries;
mod erasure;
mod expiry;

mod forgotten;
mod key_index;
mod keys;
mod lookups;
mod machine;
mod maintenance;
mod producers;
mod recovery;
mod replica;

mod retain;
mod retries;
mod state;
mod state_codec;
mod tracker;
mod transactions;

pub use archived::{Cut, LogRestore};
pub use compaction::{CleanerLimits, CompactedRange, CompactionStatus, Fetched, PassError, PassReason, PassSummary};
pub(crate) use compaction::{Compaction, Step};
pub use entries::IdleProducer;

pub use key_index::{BatchKeys, KeyCheck, KeyIndexStatus, KeyIndexes, KeyQuery, KeyRecords, Turn};
pub use keys::{KeyTable, KeyedBatch};
pub use lookups::EpochEnd;
pub(crate) use machine::PartitionMachine;
pub use producers::{ProducerEntry, ProducerTable, Written};
pub(crate) use recovery::PartitionRecovery;
pub use replica::{AppendError, AppendKind, AppendTicket, Appended, LookupError, PartitionReplica};

pub use state::{Append, Outcome, PartitionState, Undo};
pub(crate) use tracker::Tracker;
pub use transactions::{Enlisted, Marker, OpenTransaction, ProducerStatus};
pub(crate) use transactions::{Transactions, decode_aborts};
