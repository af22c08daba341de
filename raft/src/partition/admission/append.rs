//! The path of a batch from the leader's checks to its proposal.

use bytes::Bytes;
use quorate_log_engine::FrameKind;
use quorate_metadata::{KafkaBatches, KeyedBatches};
use quorate_partition_state::{Append, Outcome};
#[cfg(feature = "planted-bugs")]
use quorate_planted_bugs::PlantedBug;
use quorate_record::BatchHeader;

use super::retries::PendingRetry;
use crate::{
    partition::{Enlisted, PartitionReplica},
    replica::{ProposalResult, ProposeError},
    types::{Applied, Claim, Proposal},
};

/// The deduplication rules and the precondition of an append.
#[derive(Clone, Copy, Debug)]
pub enum AppendKind {
    /// A batch from the SDK or from the node itself. A new producer must start with sequence 0.
    Native {
        /// If set, the batch is rejected unless the partition ends at this offset.
        expected_end_offset: Option<u64>,
    },
    /// A batch with an idempotency key in place of a producer. It can be repeated until the partition has forgotten the
    /// key.
    Keyed {
        /// If set, the batch is rejected unless the partition ends at this offset.
        expected_end_offset: Option<u64>,
        /// Proof that all nodes can read such batches.
        supported: KeyedBatches,
    },
    /// A batch with an idempotency key, for which [`PartitionReplica::check_key`] has found that its condition holds.
    Conditional {
        /// The term of that check.
        term: u64,
        /// Proof that all nodes can read such batches.
        supported: KeyedBatches,
    },
    /// A batch from a Kafka client. A new producer may start with any sequence, so the caller must not append a batch
    /// after it has rejected an earlier one of the same producer: they would be reordered.
    Kafka {
        /// If set, the batch is rejected in any other term. Set it to the term of earlier batches while their outcome
        /// is unknown.
        term: Option<u64>,
        /// Proof that all nodes can read such batches.
        supported: KafkaBatches,
    },
    /// A batch in a transaction.
    Transactional {
        /// The transaction.
        enlisted: Enlisted,
        /// True for a Kafka client, to which the rules of [`Kafka`](Self::Kafka) apply. Any other producer must start
        /// each epoch with sequence 0.
        is_from_kafka: bool,
    },
}

impl AppendKind {
    pub(super) fn frame_kind(self) -> FrameKind {
        match self {
            Self::Native { .. } => FrameKind::Batch,
            Self::Keyed { .. } | Self::Conditional { .. } => FrameKind::KeyedBatch,
            Self::Kafka { .. } => FrameKind::KafkaBatch,
            Self::Transactional { is_from_kafka: false, .. } => FrameKind::TransactionalBatch,
            Self::Transactional { is_from_kafka: true, .. } => FrameKind::KafkaTransactionalBatch,
        }
    }
}

/// A batch that a majority has on stable storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of its first record.
    pub base_offset: u64,
    /// The term it was appended in, or a later one if it is a duplicate.
    pub leader_epoch: u64,
    /// True if an earlier attempt wrote the batch.
    pub duplicate: bool,
}

/// The error of an append.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AppendError {
    /// The partition's state rejects the batch.
    #[error("refused: {0:?}")]
    Refused(Outcome),
    /// The batch was not proposed, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// An admitted append; its place in the order is fixed.
#[derive(Debug)]
pub enum AppendTicket {
    /// The result was known immediately.
    Known(Result<Appended, AppendError>),
    /// The batch is proposed; the result is still to come.
    Pending(ProposalResult),
    /// An earlier attempt has appended the batch, which is not committed yet.
    Retry(PendingRetry),
}

impl AppendTicket {
    /// Waits for the result.
    ///
    /// # Errors
    /// See [`AppendError`].
    pub async fn finish(self) -> Result<Appended, AppendError> {
        let result = match self {
            Self::Known(known) => return known,
            Self::Retry(retry) => return retry.0.await,
            Self::Pending(result) => result,
        };
        let proposed =
            result.await.map_err(|_| ProposeError::Unknown("the replica stopped before it answered".to_owned()))??;
        let leader_epoch = proposed.term;
        match proposed.applied {
            #[cfg(feature = "planted-bugs")]
            Applied::Partition(Outcome::Appended { .. }) if PlantedBug::OffsetFromLogIndex.is_planted() => {
                Ok(Appended { base_offset: proposed.index, leader_epoch, duplicate: false })
            }
            Applied::Partition(Outcome::Appended { base_offset }) => {
                Ok(Appended { base_offset, leader_epoch, duplicate: false })
            }
            Applied::Partition(Outcome::Duplicate { base_offset }) => {
                Ok(Appended { base_offset, leader_epoch, duplicate: true })
            }
            Applied::Partition(refused) => Err(AppendError::Refused(refused)),
            Applied::Nothing | Applied::Reply(_) => {
                Err(ProposeError::Unknown("the entry was not a batch".to_owned()).into())
            }
        }
    }
}

impl PartitionReplica {
    /// Appends a batch whose checksum and limits have been checked. Consecutive appends keep their order. A retry of a
    /// batch that is in the log adds no entry.
    ///
    /// `claim` is the caller's share of a memory budget, or `()`. It is dropped once the batch has been applied or
    /// rejected and, if it is in this replica's log, synced, even if the caller has stopped waiting.
    pub async fn append(
        &self,
        kind: AppendKind,
        batch: Bytes,
        header: &BatchHeader,
        claim: impl Send + Sync + 'static,
    ) -> AppendTicket {
        self.append_at(self.now_ms(), kind, batch, header, claim).await
    }

    /// As [`append`](Self::append), with a leader time that the caller has just read from [`now_ms`](Self::now_ms).
    pub async fn append_at(
        &self,
        leader_time_ms: i64,
        kind: AppendKind,
        batch: Bytes,
        header: &BatchHeader,
        claim: impl Send + Sync + 'static,
    ) -> AppendTicket {
        let (expected_end_offset, term) = match kind {
            AppendKind::Native { expected_end_offset } | AppendKind::Keyed { expected_end_offset, .. } => {
                (expected_end_offset, None)
            }
            #[cfg(feature = "planted-bugs")]
            AppendKind::Conditional { .. } if PlantedBug::ConditionNotBoundToTerm.is_planted() => (None, None),
            AppendKind::Conditional { term, .. } => (None, Some(term)),
            AppendKind::Kafka { term, .. } => (None, term),
            AppendKind::Transactional { enlisted, .. } => (Some(enlisted.number), Some(enlisted.term)),
        };
        let kind = kind.frame_kind();
        let is_keyed = kind == FrameKind::KeyedBatch;
        if let Some(ticket) = self.ticket_of_retry(header, is_keyed) {
            return ticket;
        }
        if !is_keyed {
            self.make_room(header, matches!(kind, FrameKind::KafkaBatch | FrameKind::KafkaTransactionalBatch)).await;
        }
        let append = Append { index: 0, batch: header, kind, expected_end_offset, leader_time_ms };
        if self.refusal(&append).is_some() {
            // Only the leader may reject, and a later leader must not accept the same batch. So confirm leadership
            // first.
            if let Err(error) = self.raft.linearize().await {
                return AppendTicket::Known(Err(error.into()));
            }
            if let Some(refused) = self.refusal(&append) {
                return AppendTicket::Known(Err(AppendError::Refused(refused)));
            }
        }
        let claim = Claim::new(claim);
        let proposal = Proposal {
            kind,
            leader_time_ms,
            expected_end_offset,
            payload: batch,
            queued: Some(self.admission.queue.enter(header.producer_id)),
            claim: Some(claim.clone()),
        };
        match self.raft.propose_in(term, proposal, claim).await {
            Ok(result) => AppendTicket::Pending(result),
            Err(error) => AppendTicket::Known(Err(error.into())),
        }
    }
}
