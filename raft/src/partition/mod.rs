//! A replica of a partition: the Raft group around the state in `quorate-partition-state`.

mod ages;
mod archived;
mod compaction;
mod control_entries;
mod expiry;
mod forgotten;
mod key_index;
mod machine;
mod read;
mod recovery;
mod replica;
mod retention;
mod retries;
mod sequences;
mod transactions;

pub use archived::{Cut, LogRestore};
pub use compaction::{CleanerLimits, CompactionStatus, PassError, PassReason, PassSummary};
pub use key_index::{BatchKeys, KeyCheck, KeyIndexStatus, Turn};
pub(crate) use machine::PartitionMachine;
pub use read::{CompactedRange, EpochEnd, Fetched, KeyQuery, KeyRecords};
pub(crate) use recovery::PartitionRecovery;
pub use replica::{AppendError, AppendKind, AppendTicket, Appended, LookupError, PartitionReplica};
pub use retention::{Retention, is_due};
pub use transactions::{Enlisted, Marker, ProducerStatus};
