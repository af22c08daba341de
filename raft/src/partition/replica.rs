//! A running replica of a partition: appends and fetches.

use std::sync::Arc;

use bytes::Bytes;
use openraft::{ServerState, async_runtime::watch::WatchReceiver};
use parking_lot::Mutex;
use quorate_cluster_config::GroupId;
use quorate_key_index::{KeyIndex, KeyIndexes};
use quorate_log_engine::{Frame, FrameKind, ReadPlan, ReadStart};
use quorate_metadata::{KafkaBatches, KeyedBatches};
use quorate_partition_state::{Append, Outcome};
use quorate_record::BatchHeader;

use super::{
    PartitionMachine, PartitionRecovery,
    compaction::CleanerState,
    expiry::Departures,
    key_index::{IndexHold, Turns},
    read::{Archived, RunTables},
    retention::{FirstTimes, RebuiltCheckpoint, SegmentSpans},
    retries::PendingRetry,
    transactions::{Enlisted, Enlistments},
};
use crate::{
    clock::WallClock,
    cold_reads::{ColdReads, FetchError},
    environment::Environment,
    log_store::{LogStore, OUTDATED_READS_MAX},
    open::{ReplicaOpenError, open_log},
    replica::{ProposalResult, ProposeError, RaftReplica},
    state_machine::{Machine, StateMachine},
    status::Role,
    store::ReplicaRecord,
    types::{Applied, Claim, Proposal, Queue},
};

#[cfg(feature = "planted-bugs")]
use quorate_planted_bugs::PlantedBug;

/// The error of an offset lookup.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    /// The replica does not lead, or no majority responds.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The log cannot be read.
    #[error(transparent)]
    Fetch(#[from] FetchError),
}

/// The deduplication rules and the precondition of an append.
#[derive(Clone, Copy, Debug)]
pub enum AppendKind {
    /// A batch from the SDK or from the node itself. A new producer must start with sequence 0.
    Native {
        /// If set, the batch is rejected unless the partition ends at this offset.
        expected_end_offset: Option<u64>,
    },
    /// A batch with an idempotency key in place of a producer. It can be repeated until the partition has forgotten the key.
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
    /// A batch from a Kafka client. A new producer may start with any sequence, so the caller must not append a batch after it has
    /// rejected an earlier one of the same producer: they would be reordered.
    Kafka {
        /// If set, the batch is rejected in any other term. Set it to the term of earlier batches while their outcome is unknown.
        term: Option<u64>,
        /// Proof that all nodes can read such batches.
        supported: KafkaBatches,
    },
    /// A batch in a transaction.
    Transactional {
        /// The transaction.
        enlisted: Enlisted,
        /// True for a Kafka client, to which the rules of [`Kafka`](Self::Kafka) apply. Any other producer must start each
        /// epoch with sequence 0.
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

/// A running replica of a partition.
#[derive(Debug)]
pub struct PartitionReplica {
    pub(super) raft: RaftReplica,
    pub(super) machine: Arc<PartitionMachine>,
    pub(super) clock: Arc<dyn WallClock>,
    pub(super) cold_reads: ColdReads,
    /// The batches proposed and not yet in the log.
    pub(super) queue: Queue,
    /// Producers that are about to be forgotten.
    pub(super) departures: Departures,
    pub(super) first_times: Mutex<FirstTimes>,
    pub(super) segment_spans: Mutex<SegmentSpans>,
    pub(super) cleaner: Mutex<CleanerState>,
    pub(super) rebuilt_checkpoint: RebuiltCheckpoint,
    pub(super) upload_hold: Mutex<super::archived::UploadHold>,
    pub(super) enlistments: Mutex<Enlistments>,
    pub(super) run_tables: RunTables,
    pub(super) last_gap: Mutex<super::read::LastGap>,
    pub(super) key_indexes: Arc<KeyIndexes>,
    /// Present once it was needed.
    pub(super) key_index: tokio::sync::Mutex<Option<Arc<KeyIndex>>>,
    /// Held while records are indexed, so that no two tasks read the same ones.
    pub(super) indexing: tokio::sync::Mutex<()>,
    pub(super) index_hold: IndexHold,
    pub(super) turns: Arc<Turns>,
    pub(super) archived: Archived,
    pub(super) replay_pauses: Mutex<Vec<super::read::ReplayPause>>,
    /// The producer ids, epochs and sequence numbers for which [`Self::may_overtake`] has returned true.
    pub(super) awaited_retries: Mutex<Vec<(i64, i16, i32)>>,
}

impl PartitionReplica {
    /// Opens or creates the replica and starts it.
    ///
    /// # Errors
    /// See [`ReplicaOpenError`]. A replica that may be corrupt is not started, and its files are not changed.
    pub async fn open(environment: &Environment, record: &ReplicaRecord) -> Result<Self, ReplicaOpenError> {
        debug_assert!(matches!(record.group, GroupId::Partition(_)));
        let env = environment.clone();
        let rec = record.clone();
        let open = move || {
            let mut recovery = PartitionRecovery::default();
            let opened = open_log(&env, &rec, None, Some(&mut recovery))?;
            Ok::<_, ReplicaOpenError>((opened, recovery))
        };
        let failed = |error: tokio::task::JoinError| ReplicaOpenError::Raft {
            replica: record.replica,
            reason: error.to_string(),
        };
        let (opened, recovery) = tokio::task::spawn_blocking(open).await.map_err(failed)??;
        let machine = recovery.into_machine(opened.committed, environment.clock.clone());
        machine.tell(environment.changes.of(record.replica));
        let applied = (opened.committed, opened.committed_membership());
        let store = LogStore::new(opened, Some(machine.clone()), environment.catch_up.clone());
        crate::open::write_first_entry(&store, record).await?;
        let state_machine = StateMachine::new(Machine::Partition(machine.clone()), store.clone(), applied);
        let raft = RaftReplica::start(environment, record, store, state_machine).await?;
        let clock = environment.clock.clone();
        let cold_reads = environment.cold_reads.clone();
        let queue = Queue::default();
        let departures = Departures::default();
        let first_times = Mutex::default();
        let index_hold = IndexHold::new(raft.store().log().end_offset() > 0);
        Ok(Self {
            raft,
            machine,
            clock,
            cold_reads,
            queue,
            departures,
            first_times,
            segment_spans: Default::default(),
            cleaner: Default::default(),
            rebuilt_checkpoint: Default::default(),
            upload_hold: Mutex::default(),
            enlistments: Default::default(),
            key_indexes: environment.key_indexes.clone(),
            key_index: Default::default(),
            run_tables: RunTables::default(),
            last_gap: Mutex::default(),
            indexing: Default::default(),
            index_hold,
            turns: Default::default(),
            archived: Archived::new(environment),
            replay_pauses: Mutex::default(),
            awaited_retries: Mutex::default(),
        })
    }

    /// The part that all replicas share, of partitions and of the metadata.
    #[must_use]
    pub fn raft(&self) -> &RaftReplica {
        &self.raft
    }

    /// Appends a batch whose checksum and limits have been checked. Consecutive appends keep their order. A retry of a batch that is in
    /// the log adds no entry.
    ///
    /// `claim` is the caller's share of a memory budget, or `()`. It is dropped once the batch has been applied or rejected and, if it
    /// is in this replica's log, synced, even if the caller has stopped waiting.
    pub async fn append(
        &self,
        kind: AppendKind,
        batch: Bytes,
        header: &BatchHeader,
        claim: impl Send + Sync + 'static,
    ) -> AppendTicket {
        self.append_at(self.now_ms(), kind, batch, header, claim).await
    }

    /// The leader time of an entry that is proposed now, milliseconds since 1970.
    #[must_use]
    pub fn now_ms(&self) -> i64 {
        self.clock.now_ms()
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
            // Only the leader may reject, and a later leader must not accept the same batch. So confirm leadership first.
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
            queued: Some(self.queue.enter(header.producer_id)),
            claim: Some(claim.clone()),
        };
        match self.raft.propose_in(term, proposal, claim).await {
            Ok(result) => AppendTicket::Pending(result),
            Err(error) => AppendTicket::Known(Err(error.into())),
        }
    }

    /// The newest term that this replica knows: its own one if it leads.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.raft.raft().server_metrics().borrow_watched().vote.leader_id.term
    }

    /// The first offset not yet committed, as this replica knows.
    #[must_use]
    pub fn high_watermark(&self) -> u64 {
        self.machine.inspect(|committed| committed.high_watermark)
    }

    /// The end offset of this replica's log on stable storage: the end of the log if all of it is synced, otherwise the
    /// high watermark.
    #[must_use]
    pub fn log_end_offset(&self) -> u64 {
        let log = self.raft.store().log();
        let synced = log.durable_through().map_or(0, |through| through + 1) == log.next_index();
        if synced { log.end_offset() } else { self.high_watermark().min(log.end_offset()) }
    }

    /// The first retained offset, as this replica knows.
    #[must_use]
    pub fn log_start_offset(&self) -> u64 {
        self.machine.inspect(|committed| committed.log_start_offset)
    }

    /// Returns true if compaction or the archive has changed the partition's state. Offsets do not show their progress.
    #[must_use]
    pub fn has_hidden_progress(&self) -> bool {
        self.machine.inspect(|committed| committed.compaction.is_used() || committed.chain.changed_at.end > 0)
    }

    /// The bytes of this replica's log on disk.
    #[must_use]
    pub fn log_bytes(&self) -> u64 {
        self.raft.store().log().segments().iter().map(|segment| segment.bytes).sum()
    }

    /// Waits until the record at `offset` is committed.
    pub async fn wait_for(&self, offset: u64) {
        self.wait_for_visible(offset, false).await;
    }

    /// Waits until the record at `offset` is committed and, if `is_stable`, below the last stable offset.
    pub async fn wait_for_visible(&self, offset: u64, is_stable: bool) {
        let mut committed = self.machine.committed();
        if committed.wait_for(|committed| committed.end(is_stable) > offset).await.is_err() {
            // The replica has stopped and no more records will come: the caller's deadline ends the wait.
            std::future::pending::<()>().await;
        }
    }

    /// Returns once this replica does not lead any more, as far as it knows.
    pub fn deposed(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut metrics = self.raft.raft().server_metrics();
        async move {
            loop {
                if metrics.borrow_watched().state != ServerState::Leader || metrics.changed().await.is_err() {
                    return;
                }
            }
        }
    }

    /// Returns once the high watermark (or, if `is_stable`, the last stable offset) is not `offset` any more, or this
    /// replica has stopped. The future does not keep the replica open.
    pub fn moved_from(&self, offset: u64, is_stable: bool) -> impl Future<Output = ()> + Send + use<> {
        let mut committed = self.machine.committed();
        async move { drop(committed.wait_for(|committed| committed.end(is_stable) != offset).await) }
    }

    /// An end offset that covers everything acknowledged before this call.
    ///
    /// # Errors
    /// When this replica does not lead, or no majority responds.
    pub async fn linearizable_end_offset(&self) -> Result<u64, ProposeError> {
        #[cfg(feature = "planted-bugs")]
        if PlantedBug::StaleEndOffsets.is_planted() {
            return Ok(self.high_watermark());
        }
        self.raft.linearize().await?;
        Ok(self.high_watermark())
    }

    /// Checks that this replica considers itself the leader.
    ///
    /// # Errors
    /// [`ProposeError::NotLeader`] or [`ProposeError::Stopped`].
    pub fn check_leader(&self) -> Result<(), ProposeError> {
        // Called for every batch, so it avoids building the whole status.
        if self.raft.is_leader() {
            return Ok(());
        }
        let status = self.raft.status();
        match (status.role, status.failure) {
            (Role::Leader, _) => Ok(()),
            (_, Some(failure)) => Err(ProposeError::Stopped(failure)),
            _ => Err(ProposeError::NotLeader { leader: status.leader_node }),
        }
    }

    pub(super) async fn frames(
        &self,
        start: ReadStart,
        end_index: u64,
        bytes_max: usize,
    ) -> Result<Vec<Frame>, FetchError> {
        let log = self.raft.store().log();
        let mut tries = 0;
        loop {
            let read = match log.plan_read(start, end_index, bytes_max) {
                ReadPlan::Ready(frames) => return Ok(frames),
                ReadPlan::Cold(read) => self.cold_reads.run(read).await,
            };
            match read {
                // The file was removed between the plan and the read: by a trim, a truncation or a repair.
                Err(FetchError::Log(error)) if error.is_outdated() && tries < OUTDATED_READS_MAX => tries += 1,
                read => return read,
            }
        }
    }
}
