//! A replica of a partition: the Raft group around the state in `quorate-partition-state`.

mod admission;
mod ages;
mod archived;
mod compaction;
mod control_entries;
mod forgotten;
mod holds;
mod key_index;
mod machine;
mod read;
mod recovery;
mod replica;
mod retention;
mod transactions;

pub use admission::{AppendError, AppendKind, AppendTicket, Appended, MirroredEntries};
pub use archived::{Cut, LogRestore};
pub use compaction::{CleanerLimits, CompactionStatus, PassError, PassReason, PassSummary};
pub use holds::PurgeHolds;
pub use key_index::{BatchKeys, KeyCheck, KeyIndexStatus, KeyLock, RecordKey};
pub(crate) use machine::PartitionMachine;
pub use read::{CompactedRange, EpochEnd, Fetched, KeyQuery, KeyRecords};
pub(crate) use recovery::PartitionRecovery;
pub use replica::{LookupError, PartitionReplica};
pub use retention::{Retention, is_due};
pub use transactions::{Enlisted, Marker, ProducerStatus};
