//! The anomalies that a history can have.

use std::{
    collections::BTreeMap,
    fmt::{self, Display},
};

use serde::{Serialize, Serializer};

use crate::history::{ClientKind, PartitionKey};

/// The number of anomalies of each kind that are kept as examples. The rest are only counted.
const EXAMPLES_MAX: usize = 10;

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AnomalyKind {
    /// [`definition`](Self::definition) describes this and every other kind.
    LostWrite,
    /// See [`definition`](Self::definition).
    Unseen,
    /// See [`definition`](Self::definition).
    Duplicate,
    /// See [`definition`](Self::definition).
    InconsistentOffsets,
    /// See [`definition`](Self::definition).
    AbortedRead,
    /// See [`definition`](Self::definition).
    Unexpected,
    /// See [`definition`](Self::definition).
    NonmonotonicPoll,
    /// See [`definition`](Self::definition).
    PollSkip,
    /// See [`definition`](Self::definition).
    NonmonotonicSend,
    /// See [`definition`](Self::definition).
    RealtimeOrder,
    /// See [`definition`](Self::definition).
    StaleEnd,
    /// See [`definition`](Self::definition).
    UncommittedRead,
    /// See [`definition`](Self::definition).
    AckMismatch,
    /// See [`definition`](Self::definition).
    ReplicaDivergence,
    /// See [`definition`](Self::definition).
    GroupRegress,
    /// See [`definition`](Self::definition).
    GroupSkip,
    /// See [`definition`](Self::definition).
    FalseTrim,
    /// See [`definition`](Self::definition).
    TrimmedRead,
    /// See [`definition`](Self::definition).
    LostKey,
    /// See [`definition`](Self::definition).
    Resurrection,
    /// See [`definition`](Self::definition).
    AlteredRecord,
    /// See [`definition`](Self::definition).
    StuckReader,
    /// See [`definition`](Self::definition).
    StaleTable,
    /// See [`definition`](Self::definition).
    EarlyCompaction,
    /// See [`definition`](Self::definition).
    UnboundedLog,
    /// See [`definition`](Self::definition).
    Unerased,
    /// See [`definition`](Self::definition).
    OpenRead,
    /// See [`definition`](Self::definition).
    TornTransaction,
    /// See [`definition`](Self::definition).
    FalseOutcome,
    /// See [`definition`](Self::definition).
    HangingTransaction,
    /// See [`definition`](Self::definition).
    NotExactlyOnce,
    /// See [`definition`](Self::definition).
    ReadCycle,
    /// See [`definition`](Self::definition).
    LostUpdate,
    /// See [`definition`](Self::definition).
    FalseConflict,
    /// See [`definition`](Self::definition).
    KeyReadMismatch,
}

impl AnomalyKind {
    /// All kinds.
    pub const ALL: [Self; 35] = [
        Self::LostWrite,
        Self::Unseen,
        Self::Duplicate,
        Self::InconsistentOffsets,
        Self::AbortedRead,
        Self::Unexpected,
        Self::NonmonotonicPoll,
        Self::PollSkip,
        Self::NonmonotonicSend,
        Self::RealtimeOrder,
        Self::StaleEnd,
        Self::UncommittedRead,
        Self::AckMismatch,
        Self::ReplicaDivergence,
        Self::GroupRegress,
        Self::GroupSkip,
        Self::FalseTrim,
        Self::TrimmedRead,
        Self::LostKey,
        Self::Resurrection,
        Self::AlteredRecord,
        Self::StuckReader,
        Self::StaleTable,
        Self::EarlyCompaction,
        Self::UnboundedLog,
        Self::Unerased,
        Self::OpenRead,
        Self::TornTransaction,
        Self::FalseOutcome,
        Self::HangingTransaction,
        Self::NotExactlyOnce,
        Self::ReadCycle,
        Self::LostUpdate,
        Self::FalseConflict,
        Self::KeyReadMismatch,
    ];

    /// The kind's name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::LostWrite => "lost-write",
            Self::Unseen => "unseen",
            Self::Duplicate => "duplicate",
            Self::InconsistentOffsets => "inconsistent-offsets",
            Self::AbortedRead => "aborted-read",
            Self::Unexpected => "unexpected",
            Self::NonmonotonicPoll => "nonmonotonic-poll",
            Self::PollSkip => "poll-skip",
            Self::NonmonotonicSend => "nonmonotonic-send",
            Self::RealtimeOrder => "realtime-order",
            Self::StaleEnd => "stale-end",
            Self::UncommittedRead => "uncommitted-read",
            Self::AckMismatch => "ack-mismatch",
            Self::ReplicaDivergence => "replica-divergence",
            Self::GroupRegress => "group-regress",
            Self::GroupSkip => "group-skip",
            Self::FalseTrim => "false-trim",
            Self::TrimmedRead => "trimmed-read",
            Self::LostKey => "lost-key",
            Self::Resurrection => "resurrection",
            Self::AlteredRecord => "altered-record",
            Self::StuckReader => "stuck-reader",
            Self::StaleTable => "stale-table",
            Self::EarlyCompaction => "early-compaction",
            Self::UnboundedLog => "unbounded-log",
            Self::Unerased => "unerased",
            Self::OpenRead => "open-read",
            Self::TornTransaction => "torn-transaction",
            Self::FalseOutcome => "false-outcome",
            Self::HangingTransaction => "hanging-transaction",
            Self::NotExactlyOnce => "not-exactly-once",
            Self::ReadCycle => "read-cycle",
            Self::LostUpdate => "lost-update",
            Self::FalseConflict => "false-conflict",
            Self::KeyReadMismatch => "key-read-mismatch",
        }
    }

    /// Returns a description for `quorate-chaos list`.
    #[must_use]
    pub fn definition(self) -> &'static str {
        match self {
            Self::LostWrite => {
                "a record that was acknowledged or polled, at or below the highest polled offset, is missing from the \
                 final read; or a reader skips a record of a committed transaction"
            }
            Self::Unseen => {
                "a record that was acknowledged above the highest polled offset is missing from the final read"
            }
            Self::Duplicate => "one value at two offsets",
            Self::InconsistentOffsets => "two values at one offset",
            Self::AbortedRead => {
                "a record was read although its write definitely failed, or its transaction was aborted"
            }
            Self::Unexpected => "a value was read that was never sent to the partition",
            Self::NonmonotonicPoll => "a consumer, or the final read, went backward without a seek",
            Self::PollSkip => "a consumer skipped an offset that contains a record, without a seek",
            Self::NonmonotonicSend => "a later send by a producer received a lower offset",
            Self::RealtimeOrder => "a record that was acknowledged before another was sent has the higher offset",
            Self::StaleEnd => {
                "a linearizable end offset is at or below an offset already known to be committed, or beyond the \
                 records sent so far; or a transaction is open after its commit was acknowledged"
            }
            Self::UncommittedRead => "a polled record later disappeared",
            Self::AckMismatch => {
                "the acknowledged offset contains another value, is not the offset of the value, or differs from the \
                 expected offset of a conditional write"
            }
            Self::ReplicaDivergence => {
                "the committed parts of two replicas' logs differ, or no majority of the replicas has all committed \
                 records"
            }
            Self::GroupRegress => "a group's committed offset went backward without a reset",
            Self::GroupSkip => {
                "a group, which starts at the first record, committed past a record that none of its members received"
            }
            Self::FalseTrim => "records are reported as deleted although their deletion was never requested",
            Self::TrimmedRead => "the final read returned records whose deletion was acknowledged",
            Self::LostKey => "the last value of a key is missing from a compacted partition",
            Self::Resurrection => "a final read of a compacted partition ends with a deleted or older value of a key",
            Self::AlteredRecord => {
                "a record of a compacted partition differs from the one that was written at its offset"
            }
            Self::StuckReader => {
                "after the faults, a consumer or a table does not reach the end of a partition with gaps"
            }
            Self::StaleTable => "a table does not reflect a write that was acknowledged before its sync began",
            Self::EarlyCompaction => {
                "a record was removed before min.compaction.lag.ms, or a tombstone before delete.retention.ms"
            }
            Self::UnboundedLog => {
                "after the faults, a pass that is due does not end, or obsolete records or tombstones remain"
            }
            Self::Unerased => "a file of a node contains a deleted or overwritten value after a forced pass has ended",
            Self::OpenRead => "a reader of committed records returned a record before its commit was requested",
            Self::TornTransaction => "some records of a transaction are committed, and others are not",
            Self::FalseOutcome => {
                "a commit was acknowledged but had no effect, or was reported as aborted but took effect"
            }
            Self::HangingTransaction => "a transaction stays unfinished after the faults and its timeout",
            Self::NotExactlyOnce => {
                "committed transactions processed a record twice, or disagree with their group's offset"
            }
            Self::ReadCycle => "transactions have read each other's records",
            Self::LostUpdate => "a conditional append took effect although its key had another last record",
            Self::FalseConflict => {
                "a conditional append was rejected although it took effect, or its condition held throughout"
            }
            Self::KeyReadMismatch => {
                "a read of a key differs from the key's records in the log, or lacks an acknowledged one"
            }
        }
    }
}

impl Display for AnomalyKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

impl Serialize for AnomalyKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// One anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Anomaly {
    /// The partition.
    pub partition: PartitionKey,
    /// The offset, if the anomaly concerns one.
    pub offset: Option<u64>,
    /// A description.
    pub detail: String,
}

/// The anomalies of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Found {
    /// The number of anomalies.
    pub count: u64,
    /// The number of them that concern a client of each kind: its records, its reads or its group.
    pub by_clients: BTreeMap<ClientKind, u64>,
    /// The first of them, as examples.
    pub examples: Vec<Anomaly>,
}

/// All anomalies of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Findings(BTreeMap<AnomalyKind, Found>);

impl Findings {
    /// Returns true if there is no anomaly.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The kinds of anomalies that were found.
    pub fn kinds(&self) -> impl Iterator<Item = AnomalyKind> {
        self.0.keys().copied()
    }

    /// The anomalies by kind.
    pub fn iter(&self) -> impl Iterator<Item = (AnomalyKind, &Found)> {
        self.0.iter().map(|(kind, found)| (*kind, found))
    }

    /// The number of anomalies that concern this kind of client.
    #[must_use]
    pub fn of(&self, clients: ClientKind) -> u64 {
        self.0.values().filter_map(|found| found.by_clients.get(&clients)).sum()
    }

    /// Adds an anomaly that concerns a client.
    pub(super) fn add_of(
        &mut self,
        process: u32,
        kind: AnomalyKind,
        place: (PartitionKey, impl Into<Option<u64>>),
        detail: impl FnOnce() -> String,
    ) {
        self.add(kind, place, detail);
        *self.0.entry(kind).or_default().by_clients.entry(ClientKind::of(process)).or_default() += 1;
    }

    pub(super) fn add(
        &mut self,
        kind: AnomalyKind,
        place: (PartitionKey, impl Into<Option<u64>>),
        detail: impl FnOnce() -> String,
    ) {
        let (partition, offset) = place;
        let found = self.0.entry(kind).or_default();
        found.count += 1;
        if found.examples.len() < EXAMPLES_MAX {
            found.examples.push(Anomaly { partition, offset: offset.into(), detail: detail() });
        }
    }
}
