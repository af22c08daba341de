//! Deliberate bugs that the chaos tests must find.
//!
//! Other crates depend on this one only with their feature `planted-bugs`, which no normal build enables. Where the
//! feature is on, a planted bug replaces the correct code. One build contains all bugs; [`VARIABLE`] activates at most
//! one per process.

use std::sync::OnceLock;

/// The environment variable that names the bug of a process. Without it, the process has none.
pub const VARIABLE: &str = "PLANTED_BUG";

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlantedBug {
    /// [`what`](Self::what) describes this and every other bug.
    AckBeforeSync,
    /// See [`what`](Self::what).
    VoteBeforeSync,
    /// See [`what`](Self::what).
    DedupLostOnFailover,
    /// See [`what`](Self::what).
    DedupLostInSnapshot,
    /// See [`what`](Self::what).
    TornTailTakenForCorruption,
    /// See [`what`](Self::what).
    CorruptionTakenForTornTail,
    /// See [`what`](Self::what).
    ReadsBeyondCommit,
    /// See [`what`](Self::what).
    StaleEndOffsets,
    /// See [`what`](Self::what).
    RetryWithNewSequence,
    /// See [`what`](Self::what).
    OffsetFromLogIndex,
    /// See [`what`](Self::what).
    RejoinUnderOldId,
    /// See [`what`](Self::what).
    JournalReusedUnsynced,
    /// See [`what`](Self::what).
    LargeWriteUnsynced,
    /// See [`what`](Self::what).
    RecycledHeaderUnsynced,
    /// See [`what`](Self::what).
    PlacementSkipsNewNode,
    /// See [`what`](Self::what).
    TasksFromStaleMetadata,
    /// See [`what`](Self::what).
    RebalanceEndsDespiteJoin,
    /// See [`what`](Self::what).
    CaughtUpBeforeVoting,
    /// See [`what`](Self::what).
    RecoveryRejectedEarly,
    /// See [`what`](Self::what).
    RetentionIgnoresRuns,
    /// See [`what`](Self::what).
    PurgePassesRun,
    /// See [`what`](Self::what).
    ShortKeyHash,
    /// See [`what`](Self::what).
    CleanAfterPartialPass,
    /// See [`what`](Self::what).
    TombstoneDroppedFirst,
    /// See [`what`](Self::what).
    SurvivorsRenumbered,
    /// See [`what`](Self::what).
    NoFiller,
    /// See [`what`](Self::what).
    MissedDeleteUnnoticed,
    /// See [`what`](Self::what).
    LagIgnored,
    /// See [`what`](Self::what).
    CleanerStopsSilently,
    /// See [`what`](Self::what).
    JournalNotReplaced,
    /// See [`what`](Self::what).
    LsoOffByOne,
    /// See [`what`](Self::what).
    LsoFromTracker,
    /// See [`what`](Self::what).
    AbortsLostInSnapshot,
    /// See [`what`](Self::what).
    StaleConnectionAccepted,
    /// See [`what`](Self::what).
    MarkerBeforeDecision,
    /// See [`what`](Self::what).
    MarkerIgnoresNumber,
    /// See [`what`](Self::what).
    DuplicateOfAborted,
    /// See [`what`](Self::what).
    FillerSkipsUnread,
    /// See [`what`](Self::what).
    RetriedCommitRefused,
    /// See [`what`](Self::what).
    LateBatchReopens,
    /// See [`what`](Self::what).
    PendingOffsetsIgnored,
    /// See [`what`](Self::what).
    ZombieCommitsOffsets,
    /// See [`what`](Self::what).
    AnswerBeforeMarkers,
    /// See [`what`](Self::what).
    ConditionIgnoresInFlight,
    /// See [`what`](Self::what).
    ConditionNotBoundToTerm,
    /// See [`what`](Self::what).
    RetryCheckedAfterCondition,
    /// See [`what`](Self::what).
    IndexAheadOfLog,
    /// See [`what`](Self::what).
    ReadSkipsUnindexedTail,
    /// See [`what`](Self::what).
    PurgeBeforeArchived,
    /// See [`what`](Self::what).
    RetentionIgnoresArchive,
    /// See [`what`](Self::what).
    UploadsUncommitted,
    /// See [`what`](Self::what).
    GroupsCutLast,
    /// See [`what`](Self::what).
    PointHasHalfCopy,
    /// See [`what`](Self::what).
    PointIgnoresMarkers,
    /// See [`what`](Self::what).
    UnfitLeaderStays,
    /// See [`what`](Self::what).
    StalledLeaderStays,
    /// See [`what`](Self::what).
    RebuildDropsFirst,
    /// See [`what`](Self::what).
    RebuildIgnoresWidespread,
    /// See [`what`](Self::what).
    RebuildIgnoresMaintenance,
    /// See [`what`](Self::what).
    RebuildIgnoresSpace,
    /// See [`what`](Self::what).
    RebuildDeletesFiles,
    /// See [`what`](Self::what).
    RejoinKeepsId,
    /// See [`what`](Self::what).
    NoProbation,
    /// See [`what`](Self::what).
    LostNodeRemains,
    /// See [`what`](Self::what).
    IoErrorTakenForCorruption,
    /// See [`what`](Self::what).
    ExitForRefusedRejoin,
    /// See [`what`](Self::what).
    RebuildWithoutHeadroom,
    /// See [`what`](Self::what).
    RackToleranceUnreported,
    /// See [`what`](Self::what).
    MirrorNotFenced,
    /// See [`what`](Self::what).
    MirrorSkipsUnread,
    /// See [`what`](Self::what).
    MirrorCopiesAborted,
    /// See [`what`](Self::what).
    MirrorReplacesCommit,
    /// See [`what`](Self::what).
    MirrorOffsetAhead,
}

impl PlantedBug {
    /// All bugs.
    pub const ALL: [Self; 73] = [
        Self::AckBeforeSync,
        Self::VoteBeforeSync,
        Self::DedupLostOnFailover,
        Self::DedupLostInSnapshot,
        Self::TornTailTakenForCorruption,
        Self::CorruptionTakenForTornTail,
        Self::ReadsBeyondCommit,
        Self::StaleEndOffsets,
        Self::RetryWithNewSequence,
        Self::OffsetFromLogIndex,
        Self::RejoinUnderOldId,
        Self::JournalReusedUnsynced,
        Self::LargeWriteUnsynced,
        Self::RecycledHeaderUnsynced,
        Self::PlacementSkipsNewNode,
        Self::TasksFromStaleMetadata,
        Self::RebalanceEndsDespiteJoin,
        Self::CaughtUpBeforeVoting,
        Self::RecoveryRejectedEarly,
        Self::RetentionIgnoresRuns,
        Self::PurgePassesRun,
        Self::ShortKeyHash,
        Self::CleanAfterPartialPass,
        Self::TombstoneDroppedFirst,
        Self::SurvivorsRenumbered,
        Self::NoFiller,
        Self::MissedDeleteUnnoticed,
        Self::LagIgnored,
        Self::CleanerStopsSilently,
        Self::JournalNotReplaced,
        Self::LsoOffByOne,
        Self::LsoFromTracker,
        Self::AbortsLostInSnapshot,
        Self::StaleConnectionAccepted,
        Self::MarkerBeforeDecision,
        Self::MarkerIgnoresNumber,
        Self::DuplicateOfAborted,
        Self::FillerSkipsUnread,
        Self::RetriedCommitRefused,
        Self::LateBatchReopens,
        Self::PendingOffsetsIgnored,
        Self::ZombieCommitsOffsets,
        Self::AnswerBeforeMarkers,
        Self::ConditionIgnoresInFlight,
        Self::ConditionNotBoundToTerm,
        Self::RetryCheckedAfterCondition,
        Self::IndexAheadOfLog,
        Self::ReadSkipsUnindexedTail,
        Self::PurgeBeforeArchived,
        Self::RetentionIgnoresArchive,
        Self::UploadsUncommitted,
        Self::GroupsCutLast,
        Self::PointHasHalfCopy,
        Self::PointIgnoresMarkers,
        Self::UnfitLeaderStays,
        Self::StalledLeaderStays,
        Self::RebuildDropsFirst,
        Self::RebuildIgnoresWidespread,
        Self::RebuildIgnoresMaintenance,
        Self::RebuildIgnoresSpace,
        Self::RebuildDeletesFiles,
        Self::RejoinKeepsId,
        Self::NoProbation,
        Self::LostNodeRemains,
        Self::IoErrorTakenForCorruption,
        Self::ExitForRefusedRejoin,
        Self::RebuildWithoutHeadroom,
        Self::RackToleranceUnreported,
        Self::MirrorNotFenced,
        Self::MirrorSkipsUnread,
        Self::MirrorCopiesAborted,
        Self::MirrorReplacesCommit,
        Self::MirrorOffsetAhead,
    ];

    /// The bug's name in [`VARIABLE`].
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::AckBeforeSync => "ack-before-sync",
            Self::VoteBeforeSync => "vote-before-sync",
            Self::DedupLostOnFailover => "dedup-lost-on-failover",
            Self::DedupLostInSnapshot => "dedup-lost-in-snapshot",
            Self::TornTailTakenForCorruption => "torn-tail-taken-for-corruption",
            Self::CorruptionTakenForTornTail => "corruption-taken-for-torn-tail",
            Self::ReadsBeyondCommit => "reads-beyond-commit",
            Self::StaleEndOffsets => "stale-end-offsets",
            Self::RetryWithNewSequence => "retry-with-new-sequence",
            Self::OffsetFromLogIndex => "offset-from-log-index",
            Self::RejoinUnderOldId => "rejoin-under-old-id",
            Self::JournalReusedUnsynced => "journal-reused-unsynced",
            Self::LargeWriteUnsynced => "large-write-unsynced",
            Self::RecycledHeaderUnsynced => "recycled-header-unsynced",
            Self::PlacementSkipsNewNode => "placement-skips-new-node",
            Self::TasksFromStaleMetadata => "tasks-from-stale-metadata",
            Self::RebalanceEndsDespiteJoin => "rebalance-ends-despite-join",
            Self::CaughtUpBeforeVoting => "caught-up-before-voting",
            Self::RecoveryRejectedEarly => "recovery-rejected-early",
            Self::RetentionIgnoresRuns => "retention-ignores-runs",
            Self::PurgePassesRun => "purge-passes-run",
            Self::ShortKeyHash => "short-key-hash",
            Self::CleanAfterPartialPass => "clean-after-partial-pass",
            Self::TombstoneDroppedFirst => "tombstone-dropped-first",
            Self::SurvivorsRenumbered => "survivors-renumbered",
            Self::NoFiller => "no-filler",
            Self::MissedDeleteUnnoticed => "missed-delete-unnoticed",
            Self::LagIgnored => "lag-ignored",
            Self::CleanerStopsSilently => "cleaner-stops-silently",
            Self::JournalNotReplaced => "journal-not-replaced",
            Self::LsoOffByOne => "lso-off-by-one",
            Self::LsoFromTracker => "lso-from-tracker",
            Self::AbortsLostInSnapshot => "aborts-lost-in-snapshot",
            Self::StaleConnectionAccepted => "stale-connection-accepted",
            Self::MarkerBeforeDecision => "marker-before-decision",
            Self::MarkerIgnoresNumber => "marker-ignores-number",
            Self::DuplicateOfAborted => "duplicate-of-aborted",
            Self::FillerSkipsUnread => "filler-skips-unread",
            Self::RetriedCommitRefused => "retried-commit-refused",
            Self::LateBatchReopens => "late-batch-reopens",
            Self::PendingOffsetsIgnored => "pending-offsets-ignored",
            Self::ZombieCommitsOffsets => "zombie-commits-offsets",
            Self::AnswerBeforeMarkers => "answer-before-markers",
            Self::ConditionIgnoresInFlight => "condition-ignores-in-flight",
            Self::ConditionNotBoundToTerm => "condition-not-bound-to-term",
            Self::RetryCheckedAfterCondition => "retry-checked-after-condition",
            Self::IndexAheadOfLog => "index-ahead-of-log",
            Self::ReadSkipsUnindexedTail => "read-skips-unindexed-tail",
            Self::PurgeBeforeArchived => "purge-before-archived",
            Self::RetentionIgnoresArchive => "retention-ignores-archive",
            Self::UploadsUncommitted => "uploads-uncommitted",
            Self::GroupsCutLast => "groups-cut-last",
            Self::PointHasHalfCopy => "point-has-half-copy",
            Self::PointIgnoresMarkers => "point-ignores-markers",
            Self::UnfitLeaderStays => "unfit-leader-stays",
            Self::StalledLeaderStays => "stalled-leader-stays",
            Self::RebuildDropsFirst => "rebuild-drops-first",
            Self::RebuildIgnoresWidespread => "rebuild-ignores-widespread",
            Self::RebuildIgnoresMaintenance => "rebuild-ignores-maintenance",
            Self::RebuildIgnoresSpace => "rebuild-ignores-space",
            Self::RebuildDeletesFiles => "rebuild-deletes-files",
            Self::RejoinKeepsId => "rejoin-keeps-id",
            Self::NoProbation => "no-probation",
            Self::LostNodeRemains => "lost-node-remains",
            Self::IoErrorTakenForCorruption => "io-error-taken-for-corruption",
            Self::ExitForRefusedRejoin => "exit-for-refused-rejoin",
            Self::RebuildWithoutHeadroom => "rebuild-without-headroom",
            Self::MirrorNotFenced => "mirror-not-fenced",
            Self::MirrorSkipsUnread => "mirror-skips-unread",
            Self::MirrorCopiesAborted => "mirror-copies-aborted",
            Self::MirrorReplacesCommit => "mirror-replaces-commit",
            Self::MirrorOffsetAhead => "mirror-offset-ahead",
            Self::RackToleranceUnreported => "rack-tolerance-unreported",
        }
    }

    /// Returns true if only transactions show the bug.
    #[must_use]
    pub fn needs_transactions(self) -> bool {
        (Self::LsoOffByOne as usize..=Self::AnswerBeforeMarkers as usize).contains(&(self as usize))
    }

    /// Returns true if only a topic with a key index shows the bug.
    #[must_use]
    pub fn needs_key_streams(self) -> bool {
        (Self::ConditionIgnoresInFlight as usize..=Self::ReadSkipsUnindexedTail as usize).contains(&(self as usize))
    }

    /// Returns true if only a run with an archive shows the bug.
    #[must_use]
    pub fn needs_archive(self) -> bool {
        (Self::PurgeBeforeArchived as usize..=Self::PointIgnoresMarkers as usize).contains(&(self as usize))
    }

    /// The bug with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|bug| bug.name() == name)
    }

    /// Returns a description of the bug.
    #[must_use]
    pub fn what(self) -> &'static str {
        match self {
            Self::AckBeforeSync => "a replica reports entries as durable before they are synced",
            Self::VoteBeforeSync => "a replica responds to a candidate before its vote is synced",
            Self::DedupLostOnFailover => "the last batches of producers are forgotten when a new leader takes over",
            Self::DedupLostInSnapshot => "checkpoints and snapshots omit the last batches of producers",
            Self::TornTailTakenForCorruption => "a log whose last write was torn by a power cut fails to open",
            Self::CorruptionTakenForTornTail => {
                "a damaged log is truncated at the damage, as if its last write were torn"
            }
            Self::ReadsBeyondCommit => "a leader serves uncommitted records to readers",
            Self::StaleEndOffsets => "a leader reports end offsets without confirming its leadership with a majority",
            Self::RetryWithNewSequence => "the client resends batches with new sequence numbers",
            Self::OffsetFromLogIndex => "acknowledgments contain the log index of the batch instead of its offset",
            Self::RejoinUnderOldId => "a node that has lost its disk rejoins under its old id",
            Self::JournalReusedUnsynced => "the journal is overwritten before its data is synced in the segments",
            Self::LargeWriteUnsynced => "a write that bypasses the journal completes without a sync",
            Self::RecycledHeaderUnsynced => "a recycled file gets its new name before its header is synced",
            Self::PlacementSkipsNewNode => "a new topic gets no replicas on a node that has just started",
            Self::TasksFromStaleMetadata => "a restarted node lists tasks from the metadata it had at shutdown",
            Self::RebalanceEndsDespiteJoin => "a rebalance ends although a node has joined since the last plan",
            Self::CaughtUpBeforeVoting => "a replacement node has caught up before it is a metadata voter",
            Self::RecoveryRejectedEarly => "a recovery is rejected for good while the survivors are not known yet",
            Self::RetentionIgnoresRuns => "retention takes the first segment for the start of a compacted partition",
            Self::PurgePassesRun => "a replica purges entries that hold compacted records",
            Self::ShortKeyHash => "compaction takes keys with the same short hash for one key",
            Self::CleanAfterPartialPass => "an interrupted compaction pass counts as complete",
            Self::TombstoneDroppedFirst => "compaction removes a tombstone before the older records of its key",
            Self::SurvivorsRenumbered => {
                "compaction moves a batch that it shortens to the first offset of the original"
            }
            Self::NoFiller => "a Kafka fetch that finds only a gap returns nothing",
            Self::MissedDeleteUnnoticed => "a table does not notice that it has missed a tombstone",
            Self::LagIgnored => "compaction ignores min.compaction.lag.ms",
            Self::CleanerStopsSilently => "compaction of a partition stops after its first pass",
            Self::JournalNotReplaced => "a node reports deleted records as erased while its journal has them",
            Self::LsoOffByOne => "readers of committed records also get the batch at the last stable offset",
            Self::LsoFromTracker => "the last stable offset comes from entries that are not applied yet",
            Self::AbortsLostInSnapshot => "checkpoints and snapshots omit the aborted transactions",
            Self::StaleConnectionAccepted => "a coordinator accepts requests on a connection that was given up",
            Self::MarkerBeforeDecision => "a coordinator sends markers before its decision is committed",
            Self::MarkerIgnoresNumber => "a late marker ends the next transaction of its producer",
            Self::DuplicateOfAborted => "a batch is acknowledged as the duplicate of an aborted one",
            Self::FillerSkipsUnread => "the gap at the end of a response covers records that were not read",
            Self::RetriedCommitRefused => "the retry of a commit that has succeeded is rejected",
            Self::LateBatchReopens => "a late batch reopens its transaction, and no partition asks about it",
            Self::PendingOffsetsIgnored => "a member gets the committed offsets although others are pending",
            Self::ZombieCommitsOffsets => "a former member of a group commits offsets in a transaction",
            Self::AnswerBeforeMarkers => "a commit is acknowledged before its markers are committed",
            Self::ConditionIgnoresInFlight => {
                "a condition on a key is checked while other batches with the key are in flight"
            }
            Self::ConditionNotBoundToTerm => {
                "a condition on a key ignores the entries of other terms that are not applied yet"
            }
            Self::RetryCheckedAfterCondition => {
                "the retry of a successful conditional append is reported as a conflict"
            }
            Self::IndexAheadOfLog => "the key index includes records that are not committed",
            Self::ReadSkipsUnindexedTail => "a read of a key ends with the last file of the index",
            Self::PurgeBeforeArchived => "a tiered topic purges entries that are not in the archive",
            Self::RetentionIgnoresArchive => "retention deletes the records of a tiered topic that have left the disk",
            Self::UploadsUncommitted => "a point includes entries that are not committed",
            Self::GroupsCutLast => "a point takes the offsets of groups after the ends of the partitions",
            Self::PointHasHalfCopy => "a partial point has only the beginning of a compacted partition",
            Self::PointIgnoresMarkers => "transactions write their markers while the partitions are cut",
            Self::UnfitLeaderStays => "a node with a full or slow disk keeps its leaderships",
            Self::StalledLeaderStays => "a node with a stalled disk keeps its clients and leaderships",
            Self::RebuildDropsFirst => "a rebuild removes the old replica without adding a new one",
            Self::RebuildIgnoresWidespread => "replicas are rebuilt while many nodes have failed",
            Self::RebuildIgnoresMaintenance => "replicas are rebuilt despite a drain or a pause",
            Self::RebuildIgnoresSpace => "replicas are rebuilt on a node without enough free space",
            Self::RebuildDeletesFiles => "a node with a failed disk deletes the files of its rebuilt replicas",
            Self::RejoinKeepsId => "a damaged node rejoins under its old ID",
            Self::NoProbation => "a node regains leadership as soon as it recovers",
            Self::LostNodeRemains => "a lost node remains a member after another has taken its place",
            Self::IoErrorTakenForCorruption => "a node gives up its ID after an I/O error during startup",
            Self::ExitForRefusedRejoin => "a node exits for a rejoin that the cluster will refuse",
            Self::RebuildWithoutHeadroom => "a rebuild leaves no space for the growth of partitions",
            Self::RackToleranceUnreported => "health does not report that the loss of a rack would stop a topic",
            Self::MirrorNotFenced => "a mirrored entry is appended after an ordinary batch",
            Self::MirrorSkipsUnread => "a copier skips to the end of the source after an empty response",
            Self::MirrorCopiesAborted => "a copier ignores the list of aborted transactions",
            Self::MirrorReplacesCommit => "a copied group offset replaces a local commit",
            Self::MirrorOffsetAhead => "a group offset is copied before the records that precede it",
        }
    }

    /// Returns true if this process has the bug.
    #[must_use]
    pub fn is_planted(self) -> bool {
        static PLANTED: OnceLock<Option<PlantedBug>> = OnceLock::new();
        *PLANTED.get_or_init(|| std::env::var(VARIABLE).ok().as_deref().and_then(Self::from_name)) == Some(self)
    }
}
