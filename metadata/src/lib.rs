//! The cluster metadata: nodes, topics, replica placement and reassignments.
//!
//! [`MetadataState::apply`] is a pure function of a command and the previous state. `placement` decides where replicas
//! go and `access` computes permissions, also with pure functions. All of it can therefore be tested without a disk, a
//! network or a clock.
//!
//! The Raft group that replicates the commands and the store that persists the rows are in `raft/src/metadata/`. The
//! node proposes the commands.

mod access;
mod command;
mod moves;
mod placement;
mod state;

pub use access::{GroupAccess, Identity, Rights, TopicAccess};
pub use command::{Join, MetadataCommand, MetadataRefusal, MetadataReply, RecordedCommand};
pub use moves::{MoveRow, MoveStep};
pub use placement::{
    Change, Goal, NodeLoad, Placed, USAGE_MAX_PERCENT, choose_voters, plan, plan_at_most, plan_disk_balance,
    plan_rebuild, prefer_leaders,
};
pub use state::{
    ArchiveRow, ArchiveSchedule, ArchivedTopic, Assignment, AuditOutcome, AuditRecord, AuditedRow, Authority,
    AuthorityRow, BackupChange, BackupRow, Catalog, ChangeUsers, ClientKeyRow, Credential, DecodeMetadataError,
    FormerAuthority, HealingChange, HealingRow, Invitation, InvitedNode, KafkaBatches, KeyedBatches, LEVELS, Leaving,
    LevelTooLow, Levels, LostRecords, MetadataRecoveryRow, MetadataState, Mirrors, NodePlace, NodeRow, PeerSecurity,
    PeersRow, PinRow, Promotion, QuotaRow, Reassignment, RebuildCause, RecoverMetadata, RecoverPartition, RecoveryRow,
    RestoreRow, RestoreSource, Row, Targets, Tombstone, TopicAlteration, TopicCommandError, TopicRow, Transactions,
    UserChange, UserRow,
};
