//! Raft groups. This is the only crate that depends on openraft.
//!
//! The log of a Raft group is a segment log of the log engine, small key-value state is in RocksDB, and the network is
//! a trait. The outcome of a partition entry is decided when it is appended (`partition`); the outcome of a metadata
//! command is decided when it is applied (`metadata`).
//!
//! Out of scope: sockets, clients, and deciding which replicas a node runs.

mod append_session;
mod background;
mod bandwidth_limit;
mod changes;
mod checkpoint;
mod clock;
mod codec;
mod cold_reads;
#[cfg(test)]
mod conformance;
mod disk_space;
mod election;
mod environment;
mod heartbeats;
mod leadership;
mod log_store;
mod memberships;
mod metadata;
mod network;
mod observer;
mod open;
mod partition;
mod quarantine;
mod repair;
mod replacement;
mod replica;
mod runtime;
mod snapshots;
mod state_machine;
mod status;
mod store;
mod timer;
mod transport;
mod types;
mod unsafe_recovery;

pub use append_session::Answers;
pub use bandwidth_limit::BandwidthLimit;
pub use changes::{Changes, Watcher};
pub use clock::{AgreedTime, CLOCKS_APART_MAX_MS, SystemClock, WallClock};
pub use cold_reads::{ColdReads, FetchError};
pub use disk_space::DiskSpace;
pub use election::{Ballot, LogTail};
pub use environment::{Elections, Environment, is_log_directory, log_directory};
pub use metadata::{MetadataError, MetadataReplica, stored_nodes, unsupported_level};
pub use open::ReplicaOpenError;
pub use partition::{
    AppendError, AppendKind, AppendTicket, Appended, BatchKeys, CleanerLimits, CompactedRange, CompactionStatus, Cut,
    Enlisted, EpochEnd, Fetched, KeyCheck, KeyIndexStatus, KeyLock, KeyQuery, KeyRecords, LogRestore, LookupError,
    Marker, MirroredEntries, PartitionReplica, PassError, PassReason, PassSummary, ProducerStatus, PurgeHolds,
    RecordKey, Retention, is_due,
};
pub use quorate_key_index::KeyIndexes;
pub use quorate_partition_state::{
    Append, IdleProducer, KeyTable, KeyedBatch, Mirrored, Outcome, PartitionState, ProducerEntry, ProducerTable, Undo,
    Written, transactions::OpenTransaction,
};
pub use repair::RepairOutcome;
pub use replacement::{
    GroupMembers, GroupProgress, MemberProgress, Replacement, ReplacementStep, StepError, StepProgress,
};
pub use replica::{ProposalResult, ProposeError, Proposed, RaftReplica};
pub use runtime::mpsc::{NotSent, Receiver, Sender, queue};
pub use status::{RaftStatus, Role};
pub use store::{
    FAMILY_NODE, KvBatch, KvError, KvStore, MemoryStore, ReplicaPhase, ReplicaRecord, ReplicaRecords, RocksStore,
};
pub use timer::{every, last_tick};
pub use transport::{BoxFuture, Lane, PeerTransport, PeerUnreachable, Route, Session, SessionSender};
pub use types::{Applied, Claim, Members, Proposal, Queue, Queued};
pub use unsafe_recovery::{MetadataRemains, go_on_alone, metadata_go_on_alone, metadata_remains};
