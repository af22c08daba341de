//! Transactions: requests to their coordinators, and the appends and offset commits that belong to one.
//!
//! Each transactional id belongs to one partition of [`TopicName::transactions`](quorate_cluster_config::TopicName),
//! whose leader is its coordinator. The protocol follows KIP-890: a transaction begins with its first append or offset
//! commit, and each end of a transaction gives the producer a new epoch, in which its sequences begin at 0.

use std::{fmt, time::Duration};

use quorate_cluster_config::{Name, PartitionId, PartitionIndex, TransactionalId};
use serde::{Deserialize, Serialize};

use crate::{MemberId, coordinator_of};

/// The first protocol version that supports transactions.
pub const TRANSACTIONS_SINCE: u16 = 14;
/// The first protocol version that reports where the committed records of a partition end.
pub const RECORD_ENDS_SINCE: u16 = 17;
/// The first protocol version that lists the open transactions of any replica.
pub const REPLICA_TRANSACTIONS_SINCE: u16 = 17;

/// Returns the partition that coordinates a transactional id. The mapping is that of [`coordinator_of`].
#[must_use]
pub fn transaction_coordinator_of(id: &TransactionalId) -> PartitionIndex {
    coordinator_of(id.as_name())
}

/// The records of transactions that a reader sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Isolation {
    /// Only those of committed transactions. The reader stops at the last stable offset: the first record of the oldest
    /// open transaction.
    #[default]
    Committed,
    /// Also those of open and aborted transactions.
    Uncommitted,
}

/// The identity under which a transactional producer writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProducerEpoch {
    /// The producer id.
    pub id: i64,
    /// The epoch. A higher one fences all lower ones.
    pub epoch: i16,
}

/// A request that belongs to the current transaction of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InTransaction<T> {
    /// The transactional id.
    pub id: TransactionalId,
    /// The request.
    pub request: T,
}

/// Offsets that become the committed offsets of a consumer group if the transaction commits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionOffsets {
    /// The producer of the transaction.
    pub producer: ProducerEpoch,
    /// The coordinator of the group.
    pub coordinator: PartitionId,
    /// The group.
    #[serde(deserialize_with = "Name::deserialize_group")]
    pub group: Name,
    /// The member that has read the records. It must still own their partitions.
    pub member: MemberId,
    /// The epoch of its assignment.
    pub member_epoch: u64,
    /// The offset of the next record to read, by partition; at most `OFFSETS_PER_TRANSACTION_MAX`.
    pub offsets: Vec<(PartitionId, u64)>,
}

/// Asks the coordinator of a consumer group for the partitions whose offsets are in an open transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingOffsetsRequest {
    /// The group.
    #[serde(deserialize_with = "Name::deserialize_group")]
    pub group: Name,
}

/// A request to a transaction coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionRequest {
    /// The partition of the transactions topic.
    pub coordinator: PartitionId,
    /// The operation.
    pub operation: TransactionOperation,
}

/// An operation of a transaction coordinator. Each can be retried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionOperation {
    /// Fences earlier producers with this id and ends their transaction. The response is the new producer.
    Init {
        /// The transactional id.
        id: TransactionalId,
        /// The time after which the coordinator aborts an open transaction.
        timeout: Duration,
    },
    /// Commits or aborts the open transaction. The response is the producer for the next one, and is sent once all
    /// participants have the outcome.
    ///
    /// A commit that fails with [`ProducerFenced`](crate::ErrorCode::ProducerFenced) has been aborted. If the reason
    /// was a timeout or an operator, an abort then succeeds. If it was a newer producer, an abort fails, too.
    End {
        /// The transactional id.
        id: TransactionalId,
        /// The producer of the transaction.
        producer: ProducerEpoch,
        /// False to abort.
        commit: bool,
    },
    /// Aborts the open transaction as a timeout would. The response is [`TransactionResponse::Aborted`].
    Abort {
        /// The transactional id.
        id: TransactionalId,
    },
    /// The response is [`TransactionResponse::Described`].
    Describe {
        /// The transactional id.
        id: TransactionalId,
    },
    /// Lists the ids of this coordinator that the client may see, in pages. Participants are left out.
    List {
        /// The `next` of the previous page.
        after: Option<TransactionalId>,
        /// True to list only ids whose transaction is open, committing or aborting.
        unfinished_only: bool,
    },
}

impl TransactionOperation {
    /// The transactional id; `None` if the operation concerns all ids of a coordinator.
    #[must_use]
    pub fn id(&self) -> Option<&TransactionalId> {
        match self {
            Self::Init { id, .. } | Self::End { id, .. } | Self::Abort { id } | Self::Describe { id } => Some(id),
            Self::List { .. } => None,
        }
    }
}

/// The response of a transaction coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionResponse {
    /// The producer of the next transaction.
    Producer(ProducerEpoch),
    /// False if no transaction was open.
    Aborted(bool),
    /// `None` if the id is unknown.
    Described(Option<TransactionInfo>),
    /// A page of a list, by id. It may be empty although another one follows.
    Listed {
        /// The ids.
        transactions: Vec<TransactionInfo>,
        /// The start of the next page, if there is one.
        next: Option<TransactionalId>,
    },
}

/// The state of the latest transaction of a transactional id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionState {
    /// The producer has not begun a transaction.
    Empty,
    /// It has begun, and is not decided.
    Open,
    /// It is committed, and its participants are being told.
    Committing,
    /// It is aborted, and its participants are being told.
    Aborting,
    /// It is committed in all participants.
    Committed,
    /// It is aborted in all participants.
    Aborted,
}

impl fmt::Display for TransactionState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Empty => "empty",
            Self::Open => "open",
            Self::Committing => "committing",
            Self::Aborting => "aborting",
            Self::Committed => "committed",
            Self::Aborted => "aborted",
        })
    }
}

/// A transactional id and its latest transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TransactionInfo {
    /// The transactional id.
    pub id: TransactionalId,
    /// Its current producer.
    pub producer: ProducerEpoch,
    /// The time after which an open transaction is aborted.
    pub timeout: Duration,
    /// The state of the transaction.
    pub state: TransactionState,
    /// The time at which an unfinished transaction began, in milliseconds since the Unix epoch.
    pub started_at_ms: Option<i64>,
    /// The number of participants of an unfinished transaction.
    pub participant_count: u32,
    /// Those that the client may see; empty in a list. The offsets of a consumer group appear as the partition of its
    /// coordinator.
    pub participants: Vec<PartitionId>,
}

impl TransactionInfo {
    /// Describes an id without an unfinished transaction.
    #[must_use]
    pub fn new(id: TransactionalId, producer: ProducerEpoch, timeout: Duration, state: TransactionState) -> Self {
        Self { id, producer, timeout, state, started_at_ms: None, participant_count: 0, participants: Vec::new() }
    }
}

/// The transactions that hold back the readers of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionTransactions {
    /// The offset at which readers of committed records stop. It is the end offset if no transaction is open.
    pub last_stable_offset: u64,
    /// The end offset.
    pub end_offset: u64,
    /// The open transactions, oldest first.
    pub open: Vec<OpenTransaction>,
}

/// A transaction that has records in a partition, and no outcome there yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTransaction {
    /// Its producer.
    pub producer: ProducerEpoch,
    /// The offset of its first record.
    pub first_offset: u64,
    /// The time at which the leader received that record, in milliseconds since the Unix epoch.
    pub started_at_ms: i64,
}
