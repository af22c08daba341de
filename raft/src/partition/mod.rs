//! A replica of a partition: the Raft group around the state in `quorate-partition-state`.

mod ages;
mod archived;
mod compaction;
mod erasure;
mod expiry;
mod forgotten;
mod key_index;
mod lookups;
mod machine;
mod maintenance;
mod recovery;
mod replica;
mod retain;
mod retries;
mod transactions;

pub use archived::{Cut, LogRestore};
pub use compaction::{CleanerLimits, CompactedRange, CompactionStatus, Fetched, PassError, PassReason, PassSummary};
pub use key_index::{BatchKeys, KeyCheck, KeyIndexStatus, KeyQuery, KeyRecords, Turn};
pub use lookups::EpochEnd;
pub(crate) use machine::PartitionMachine;
pub(crate) use recovery::PartitionRecovery;
pub use replica::{AppendError, AppendKind, AppendTicket, Appended, LookupError, PartitionReplica};
pub use transactions::{Enlisted, Marker, ProducerStatus};
