//! The registry of the partition replicas on this node. The tasks in `replicas/` decide when to change it.

mod cleaner;
mod restoring;
pub(crate) mod schedule;
mod statuses;
#[cfg(test)]
mod tests;
mod ticks;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{
            AtomicBool,
            Ordering::{Acquire, Release},
        },
    },
};

use parking_lot::{Mutex, MutexGuard, RwLock};
use quorate_cluster_config::{GroupId, NodeId, PartitionId, ReplicaId};
use quorate_log_engine::{FailureKind, OpenError, Shortage};
use quorate_metadata::TopicRow;
use quorate_raft::{
    Environment, MetadataReplica, PartitionReplica, RaftReplica, ReplicaOpenError, ReplicaPhase, ReplicaRecord,
    ReplicaRecords, Role, go_on_alone,
};

pub(crate) use self::cleaner::PassEnd;
pub use self::cleaner::{Cleaner, CleanerTotals};
pub use self::statuses::LedSize;
use self::{statuses::Statuses, ticks::Ticks};
use crate::health::partition_changes::PartitionChanges;

/// A running replica, of the metadata or of a partition.
#[derive(Clone, Debug)]
pub enum AnyReplica {
    /// The replica of the metadata group.
    Metadata(Arc<MetadataReplica>),
    /// A replica of a partition.
    Partition(Arc<PartitionReplica>),
}

impl AnyReplica {
    pub(crate) fn raft(&self) -> &RaftReplica {
        match self {
            Self::Metadata(replica) => replica.raft(),
            Self::Partition(replica) => replica.raft(),
        }
    }
}

/// The state of a partition replica on this node.
#[derive(Clone, Debug)]
pub enum Slot {
    /// Its log is being opened.
    Starting,
    /// It is running.
    Running(Arc<PartitionReplica>),
    /// It failed to start, and its files were left unchanged.
    Refused(StartFailure),
}

/// The reason why a replica failed to start.
#[derive(Clone, Debug)]
pub struct StartFailure {
    pub(crate) reason: String,
    pub(crate) kind: FailureKind,
    /// True if the content of its log is suspect. Only a new replica can then replace it.
    pub(super) in_doubt: bool,
}

impl From<&ReplicaOpenError> for StartFailure {
    fn from(error: &ReplicaOpenError) -> Self {
        // A log written by another build, or one that is temporarily unreadable, may still be intact.
        let in_doubt = match error {
            ReplicaOpenError::Log(OpenError::Io { .. }) | ReplicaOpenError::Store(_) => false,
            _ => matches!(error.kind(), FailureKind::Corrupt | FailureKind::Missing | FailureKind::OtherOwner),
        };
        Self { reason: error.to_string(), kind: error.kind(), in_doubt }
    }
}

/// Running replicas, by id.
pub(crate) type Running = Arc<[Arc<PartitionReplica>]>;
type Slots = BTreeMap<ReplicaId, (PartitionId, Slot)>;

/// All partition replicas of this node, by id.
#[derive(Debug)]
pub struct Replicas {
    environment: Environment,
    records: ReplicaRecords,
    slots: RwLock<Slots>,
    /// A cache of the running replicas; `None` after a change. Lock it after `slots`.
    running: Mutex<Option<Running>>,
    /// All logs that have a creation record, also those that are not open: by partition, the replica of each log.
    logs: Mutex<BTreeMap<(PartitionId, ReplicaId), ReplicaId>>,
    started: AtomicBool,
    /// The replicas whose logs must be built from an archive before they start.
    restoring: Mutex<BTreeMap<ReplicaId, ReplicaRecord>>,
    obsolete_tombstones: Mutex<Vec<ReplicaId>>,
    /// Lock it before `slots`.
    statuses: Mutex<Statuses>,
    /// The changes of these statuses, and of those of the other nodes.
    pub(crate) partition_changes: Arc<PartitionChanges>,
    ticks: Ticks,
}

impl Replicas {
    pub(crate) fn new(environment: Environment) -> Self {
        let records = ReplicaRecords::new(environment.store.clone());
        Self {
            environment,
            records,
            slots: RwLock::default(),
            running: Mutex::default(),
            logs: Mutex::default(),
            started: AtomicBool::new(false),
            restoring: Mutex::default(),
            obsolete_tombstones: Mutex::default(),
            statuses: Mutex::default(),
            partition_changes: Arc::default(),
            ticks: Ticks::default(),
        }
    }

    /// Returns the resources that all replicas of this node share.
    pub fn environment(&self) -> &Environment {
        &self.environment
    }

    pub(crate) fn records(&self) -> &ReplicaRecords {
        &self.records
    }

    /// Returns the state of a replica; `None` if it is not on this node.
    pub fn slot(&self, replica: ReplicaId) -> Option<Slot> {
        self.read().get(&replica).map(|(_, slot)| slot.clone())
    }

    pub(crate) fn running(&self, replica: ReplicaId) -> Option<Arc<PartitionReplica>> {
        match self.slot(replica)? {
            Slot::Running(replica) => Some(replica),
            Slot::Starting | Slot::Refused(_) => None,
        }
    }

    /// Returns the partition of a replica.
    pub(crate) fn partition_of(&self, replica: ReplicaId) -> Option<PartitionId> {
        self.read().get(&replica).map(|(partition, _)| *partition)
    }

    /// Returns the running replicas of a partition. During a reassignment, a node may have two.
    pub fn running_of(&self, partition: PartitionId) -> Vec<Arc<PartitionReplica>> {
        self.running_between(partition, partition)
    }

    /// Returns the running replicas of these topics.
    pub fn running_in<'a>(&self, topics: impl Iterator<Item = &'a TopicRow>) -> Vec<Arc<PartitionReplica>> {
        let at = |topic: &TopicRow, index| PartitionId { topic: topic.id, index };
        topics.flat_map(|topic| self.running_between(at(topic, 0), at(topic, u32::MAX))).collect()
    }

    fn running_between(&self, first: PartitionId, last: PartitionId) -> Vec<Arc<PartitionReplica>> {
        let range = (first, ReplicaId(0))..=(last, ReplicaId(u64::MAX));
        let replicas = Vec::from_iter(self.logs.lock().range(range).map(|(_, replica)| *replica));
        replicas.into_iter().filter_map(|replica| self.running(replica)).collect()
    }

    /// Records that a replica may have files on this node.
    pub(crate) fn note_log(&self, record: &ReplicaRecord) {
        if let GroupId::Partition(partition) = record.group {
            self.logs.lock().insert((partition, record.log), record.replica);
        }
    }

    /// Returns the directories that may have files of a partition, each with its replica; `None` during startup.
    pub(crate) fn logs_of(&self, partition: PartitionId) -> Option<Vec<(PathBuf, ReplicaId)>> {
        let is_started = self.all_started();
        let logs = self.logs.lock();
        let logs = logs.range((partition, ReplicaId(0))..=(partition, ReplicaId(u64::MAX)));
        is_started
            .then(|| logs.map(|((_, log), replica)| (self.environment.replica_directory(*log), *replica)).collect())
    }

    /// Records that each replica found at startup has been opened or has failed to start.
    pub(crate) fn set_started(&self) {
        self.started.store(true, Release);
    }

    /// Returns true once each replica found at startup has been opened or has failed to start.
    pub fn all_started(&self) -> bool {
        self.started.load(Acquire)
    }

    /// Returns true if a replica of one of these partitions is being opened.
    pub(crate) fn opens_any(&self, partitions: &BTreeSet<PartitionId>) -> bool {
        self.read().values().any(|(of, slot)| matches!(slot, Slot::Starting) && partitions.contains(of))
    }

    /// Returns the number of replicas that are still being opened.
    pub fn starting(&self) -> usize {
        let starting = self.read().values().filter(|(_, slot)| matches!(slot, Slot::Starting)).count();
        starting.saturating_sub(self.restoring.lock().len())
    }

    /// Returns true if a replica failed to start or has stopped.
    pub(crate) fn has_failed(&self, replica: ReplicaId) -> bool {
        match self.slot(replica) {
            Some(Slot::Refused(_)) => true,
            Some(Slot::Running(replica)) => replica.raft().status().role == Role::Stopped,
            Some(Slot::Starting) | None => false,
        }
    }

    /// Returns true if a replica on this node leads the partition.
    pub(crate) fn leads(&self, partition: PartitionId) -> bool {
        self.running_of(partition).iter().any(|replica| replica.raft().status().role == Role::Leader)
    }

    /// Returns the number of replicas, running or not.
    pub(crate) fn count(&self) -> usize {
        self.read().len()
    }

    /// Returns their ids.
    pub(crate) fn ids(&self) -> Vec<ReplicaId> {
        self.read().keys().copied().collect()
    }

    /// Returns all running replicas, sorted by id.
    pub fn all_running(&self) -> Running {
        let running = |(_, slot): &(PartitionId, Slot)| match slot {
            Slot::Running(replica) => Some(replica.clone()),
            Slot::Starting | Slot::Refused(_) => None,
        };
        let slots = self.read();
        self.running.lock().get_or_insert_with(|| slots.values().filter_map(running).collect()).clone()
    }

    /// Opens a replica from its creation record, or marks it as failed.
    pub(crate) async fn start(&self, record: &ReplicaRecord) -> Slot {
        let GroupId::Partition(partition) = record.group else {
            let reason = "it is not a replica of a partition".to_owned();
            return Slot::Refused(StartFailure { reason, kind: FailureKind::Other, in_doubt: false });
        };
        self.change(record.replica, |slots| slots.insert(record.replica, (partition, Slot::Starting)));
        self.note_log(record);
        let slot = match PartitionReplica::open(&self.environment, record).await {
            Ok(replica) => Slot::Running(Arc::new(replica)),
            Err(error) => {
                tracing::error!(replica = %record.replica, %partition, %error, "a replica is not started; its files are left unchanged");
                Slot::Refused(StartFailure::from(&error))
            }
        };
        let unwanted = self.change(record.replica, |slots| match slots.get_mut(&record.replica) {
            Some((_, current)) => {
                *current = slot.clone();
                false
            }
            // It was deleted in the meantime.
            None => true,
        });
        if unwanted && let Slot::Running(replica) = &slot {
            replica.raft().shutdown().await;
        }
        slot
    }

    /// Restarts a replica that has stopped, after the cause is gone.
    pub(crate) async fn revive(&self, stopped: Arc<PartitionReplica>) {
        let replica = stopped.raft().id();
        // No task may use the stopped replica while its log is reopened.
        self.set(replica, Slot::Starting);
        if !stopped.shutdown().await {
            // Its log is still in use: the next check retries.
            self.set(replica, Slot::Running(stopped.clone()));
            return;
        }
        drop(stopped);
        let records = self.records.clone();
        let id = replica;
        let record = tokio::task::spawn_blocking(move || records.get(id)).await;
        match record {
            Ok(Ok(Some(record))) => {
                tracing::info!(%replica, "restarting a stopped replica");
                self.start(&record).await;
            }
            other => {
                tracing::error!(%replica, ?other, "cannot read the creation record of a stopped replica");
                let failure = StartFailure {
                    reason: "its creation record cannot be read".to_owned(),
                    kind: FailureKind::Other,
                    in_doubt: false,
                };
                self.set(replica, Slot::Refused(failure));
                self.environment.space.postpone(replica, Shortage::DiskSpace);
            }
        }
    }

    /// Marks a replica that failed to start as suspect, so that the cluster replaces it.
    pub(crate) fn doubt(&self, replica: ReplicaId, failure: StartFailure) {
        self.set(replica, Slot::Refused(StartFailure { in_doubt: true, ..failure }));
    }

    /// Stops a replica, so that its files are no longer in use.
    async fn stop(&self, record: &ReplicaRecord) -> Result<(), String> {
        let replica = record.replica;
        match self.slot(replica) {
            Some(Slot::Starting) => return Err("it is still being opened".to_owned()),
            Some(Slot::Running(replica)) if !replica.shutdown().await => {
                return Err("its last writes to disk have not completed".to_owned());
            }
            Some(Slot::Running(_) | Slot::Refused(_)) | None => {}
        }
        self.change(replica, |slots| slots.remove(&replica));
        // A task may still hold the replica.
        let environment = self.environment.clone();
        let directory = environment.replica_directory(record.log);
        tokio::task::spawn_blocking(move || environment.engine.close_log(&environment.vfs, &directory))
            .await
            .map_err(|error| error.to_string())?
            .map_err(|error| error.to_string())
    }

    /// Returns the replicas whose tombstones this node no longer needs: they are deleted and will never be recreated.
    pub(crate) fn obsolete_tombstones(&self) -> Vec<ReplicaId> {
        self.obsolete_tombstones.lock().clone()
    }

    pub(crate) fn set_obsolete_tombstones(&self, replicas: Vec<ReplicaId>) {
        *self.obsolete_tombstones.lock() = replicas;
    }

    /// Records why a replica that is assigned to this node is not running.
    pub(crate) fn refuse(&self, replica: ReplicaId, partition: PartitionId, reason: String) {
        let refused = Slot::Refused(StartFailure { reason, kind: FailureKind::Other, in_doubt: false });
        self.change(replica, |slots| slots.insert(replica, (partition, refused)));
    }

    /// Stops a replica and deletes its files and its record. Only for replicas with a committed tombstone.
    pub(crate) async fn delete(&self, record: &ReplicaRecord) -> Result<(), String> {
        self.stop(record).await?;
        let group = record.group;
        let log = record.log;
        let environment = self.environment.clone();
        let records = self.records.clone();
        let record = record.clone();
        let delete = move || {
            let directory = environment.replica_directory(record.log);
            if environment.vfs.directory_exists(&directory) {
                environment.vfs.remove_directory(&directory).map_err(|error| error.to_string())?;
            }
            environment.engine.note_removal(&directory);
            records.remove(record.replica).map_err(|error| error.to_string())
        };
        tokio::task::spawn_blocking(delete).await.map_err(|error| error.to_string())??;
        if let GroupId::Partition(partition) = group {
            self.logs.lock().remove(&(partition, log));
        }
        Ok(())
    }

    /// Stops a replica permanently and keeps its files. Only for replicas with a committed tombstone.
    pub(crate) async fn set_aside(&self, record: &ReplicaRecord) -> Result<(), String> {
        self.stop(record).await?;
        let records = self.records.clone();
        let directory = self.environment.replica_directory(record.log);
        let aside = ReplicaRecord { phase: ReplicaPhase::SetAside, ..record.clone() };
        tokio::task::spawn_blocking(move || records.put(&aside))
            .await
            .map_err(|error| error.to_string())?
            .map_err(|error| error.to_string())?;
        tracing::warn!(replica = %record.replica, group = %record.group, directory = %directory.display(),
            "a replica was set aside: its files are kept but no longer used; delete the directory when you no longer \
             need them");
        Ok(())
    }

    /// Gives a replica a new id, makes it the only voter of its partition, and starts it.
    pub(crate) async fn recover_alone(&self, known: &ReplicaRecord, new: (ReplicaId, NodeId)) -> Result<(), String> {
        self.stop(known).await?;
        let environment = self.environment.clone();
        let known = known.clone();
        let renamed = tokio::task::spawn_blocking(move || go_on_alone(&environment, &known, new))
            .await
            .map_err(|error| error.to_string())?
            .map_err(|error| error.to_string())?;
        self.start(&renamed).await;
        Ok(())
    }

    /// Returns the partition of a replica, and its state.
    pub(super) fn held(&self, replica: ReplicaId) -> Option<(PartitionId, Slot)> {
        self.read().get(&replica).cloned()
    }

    pub(super) fn known_statuses(&self) -> MutexGuard<'_, Statuses> {
        self.statuses.lock()
    }

    pub(super) fn ticks(&self) -> &Ticks {
        &self.ticks
    }

    fn read(&self) -> parking_lot::RwLockReadGuard<'_, Slots> {
        self.slots.read()
    }

    /// Sets the state of a replica, unless it was removed.
    fn set(&self, replica: ReplicaId, now: Slot) {
        self.change(replica, |slots| _ = slots.entry(replica).and_modify(|(_, slot)| *slot = now));
    }

    /// Changes the slot of a replica, and notifies the watchers.
    fn change<T>(&self, replica: ReplicaId, change: impl FnOnce(&mut Slots) -> T) -> T {
        let mut slots = self.slots.write();
        let changed = change(&mut slots);
        *self.running.lock() = None;
        drop(slots);
        self.environment.changes.note(replica);
        changed
    }
}
