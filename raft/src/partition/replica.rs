//! A running replica of a partition: its components, and the offsets and the leadership that all of them ask for.

use std::sync::Arc;

use openraft::{ServerState, async_runtime::watch::WatchReceiver};
use parking_lot::Mutex;
use quorate_cluster_config::GroupId;
use quorate_log_engine::{Frame, ReadPlan, ReadStart};

use super::{
    PartitionMachine, PartitionRecovery, PurgeHolds,
    admission::Admission,
    compaction::CleanerState,
    key_index::{KeyIndexer, KeyLocks},
    read::ReadState,
    retention::RetentionState,
    transactions::Enlistments,
};
use crate::{
    clock::WallClock,
    cold_reads::{ColdReads, FetchError},
    environment::Environment,
    log_store::{LogStore, OUTDATED_READS_MAX},
    open::{ReplicaOpenError, open_log},
    replica::{ProposeError, RaftReplica, SHUTDOWN_TIMEOUT},
    state_machine::{Machine, StateMachine},
    status::Role,
    store::ReplicaRecord,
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

/// A running replica of a partition.
///
/// The first four fields serve all operations. Each of the others belongs to the module that defines its type, and no
/// other module can reach into it.
///
/// Invariants:
///
/// * Everything on which replicas must agree is in the log, and `machine` is a function of the log. The components hold
///   only what a restart may lose.
/// * Reads see only committed entries, which a later leader never replaces.
///
/// Lock order: the locks of the components come before those of `machine` and the log. The exceptions are the queue of
/// `admission` and `key_locks`, which the log updates while it stores a batch. Nothing is locked under those two.
#[derive(Debug)]
pub struct PartitionReplica {
    pub(super) raft: RaftReplica,
    pub(super) machine: Arc<PartitionMachine>,
    pub(super) clock: Arc<dyn WallClock>,
    /// The threads for reads from the disk and for decoding, which all replicas of the node share.
    pub(super) cold_reads: ColdReads,

    pub(super) admission: Admission,
    pub(super) enlistments: Enlistments,
    pub(super) key_locks: Arc<KeyLocks>,
    pub(super) key_indexer: KeyIndexer,
    pub(super) reads: ReadState,
    pub(super) retention: RetentionState,
    pub(super) cleaner: Mutex<CleanerState>,
    pub(super) holds: PurgeHolds,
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
        machine.report_changes_to(environment.changes.of(record.replica));
        let applied = (opened.committed, opened.committed_membership());
        let store = LogStore::new(opened, Some(machine.clone()), environment.catch_up.clone());
        crate::open::write_first_entry(&store, record).await?;
        let state_machine = StateMachine::new(Machine::Partition(machine.clone()), store.clone(), applied);
        let raft = RaftReplica::start(environment, record, store, state_machine).await?;
        let has_records = raft.store().log().end_offset() > 0;
        Ok(Self {
            raft,
            machine,
            clock: environment.clock.clone(),
            cold_reads: environment.cold_reads.clone(),
            admission: Admission::default(),
            enlistments: Enlistments::default(),
            key_locks: Arc::default(),
            key_indexer: KeyIndexer::new(environment.key_indexes.clone()),
            reads: ReadState::new(environment),
            retention: RetentionState::default(),
            cleaner: Mutex::default(),
            holds: PurgeHolds::new(has_records),
        })
    }

    /// The holds with which an upload delays purges and compaction.
    #[must_use]
    pub fn holds(&self) -> &PurgeHolds {
        &self.holds
    }

    /// The part that all replicas share, of partitions and of the metadata.
    #[must_use]
    pub fn raft(&self) -> &RaftReplica {
        &self.raft
    }

    /// Like [`RaftReplica::shutdown`], and also releases the key index, so that a new instance can use its files.
    pub async fn shutdown(&self) -> bool {
        self.raft.shutdown().await && tokio::time::timeout(SHUTDOWN_TIMEOUT, self.key_indexer.stop()).await.is_ok()
    }

    /// The leader time of an entry that is proposed now, milliseconds since 1970.
    #[must_use]
    pub fn now_ms(&self) -> i64 {
        self.clock.now_ms()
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
