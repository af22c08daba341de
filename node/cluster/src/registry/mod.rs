//! The partition replicas on this node.

pub(crate) mod schedule;
mod statuses;
#[cfg(test)]
mod tests;
mod ticks;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use parking_lot::{Mutex, MutexGuard, RwLock};
use quorate_cluster_config::{GroupId, NodeId, PartitionId, ReplicaId};
use quorate_log_engine::{OpenError, Shortage};
use quorate_raft::{
    Environment, MetadataReplica, PartitionReplica, RaftReplica, ReplicaOpenError, ReplicaPhase, ReplicaRecord,
    ReplicaRecords, Role, go_on_alone,
};

use self::{statuses::Statuses, ticks::Ticks};

/// A running replica, of the metadata or of a partition.
#[derive(Clone, Debug)]
pub enum AnyReplica {
    Metadata(Arc<MetadataReplica>),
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
    /// It runs.
    Running(Arc<PartitionReplica>),
    /// It was refused at start, and its files were left as they are.
    Refused(StartFailure),
}

/// Why a replica is not started.
#[derive(Clone, Debug)]
pub struct StartFailure {
    pub(crate) reason: String,
    /// Whether the content of its log is in doubt: then only a new replica can take its place.
    pub(super) in_doubt: bool,
}

impl From<&ReplicaOpenError> for StartFailure {
    fn from(error: &ReplicaOpenError) -> Self {
        // A log of another build, or one that cannot be read just now, may still be sound.
        let in_doubt = match error {
            ReplicaOpenError::Log(OpenError::Io { .. } | OpenError::Format { .. }) | ReplicaOpenError::Store(_) => {
                false
            }
            ReplicaOpenError::Log(_) | ReplicaOpenError::Inconsistent { .. } => true,
            ReplicaOpenError::Raft { .. } => false,
        };
        Self { reason: error.to_string(), in_doubt }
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
    /// The running ones of the slots; `None` after a change. Locked after the slots.
    running: Mutex<Option<Running>>,
    started: AtomicBool,
    served: Mutex<Vec<ReplicaId>>,
    statuses: Mutex<Statuses>,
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
            started: AtomicBool::new(false),
            served: Mutex::default(),
            statuses: Mutex::default(),
            ticks: Ticks::default(),
        }
    }

    pub fn environment(&self) -> &Environment {
        &self.environment
    }

    pub(crate) fn records(&self) -> &ReplicaRecords {
        &self.records
    }

    pub fn slot(&self, replica: ReplicaId) -> Option<Slot> {
        self.read().get(&replica).map(|(_, slot)| slot.clone())
    }

    pub(crate) fn running(&self, replica: ReplicaId) -> Option<Arc<PartitionReplica>> {
        match self.slot(replica)? {
            Slot::Running(replica) => Some(replica),
            Slot::Starting | Slot::Refused(_) => None,
        }
    }

    /// The partition of a replica.
    pub(crate) fn partition_of(&self, replica: ReplicaId) -> Option<PartitionId> {
        self.read().get(&replica).map(|(partition, _)| *partition)
    }

    /// Notes that each replica found at the start of the node is opened or refused.
    pub(crate) fn set_started(&self) {
        self.started.store(true, Relaxed);
    }

    pub fn all_started(&self) -> bool {
        self.started.load(Relaxed)
    }

    /// Whether a replica of one of these partitions is being opened.
    pub(crate) fn opens_any(&self, partitions: &BTreeSet<PartitionId>) -> bool {
        self.read().values().any(|(of, slot)| matches!(slot, Slot::Starting) && partitions.contains(of))
    }

    /// How many replicas are still being opened.
    pub fn starting(&self) -> usize {
        self.read().values().filter(|(_, slot)| matches!(slot, Slot::Starting)).count()
    }

    /// The replicas whose logs are in doubt.
    pub(crate) fn in_doubt(&self) -> Vec<(PartitionId, ReplicaId)> {
        let slots = self.read();
        let doubted = slots.iter().filter(|(_, (_, slot))| matches!(slot, Slot::Refused(refusal) if refusal.in_doubt));
        doubted.map(|(replica, (partition, _))| (*partition, *replica)).collect()
    }

    /// Whether a replica was refused or has stopped.
    pub(crate) fn has_failed(&self, replica: ReplicaId) -> bool {
        match self.slot(replica) {
            Some(Slot::Refused(_)) => true,
            Some(Slot::Running(replica)) => replica.raft().status().role == Role::Stopped,
            Some(Slot::Starting) | None => false,
        }
    }

    /// Whether a replica of this node leads a partition.
    pub(crate) fn leads(&self, partition: PartitionId) -> bool {
        let slots = self.read();
        let mut of_partition = slots.values().filter(|(of, _)| *of == partition);
        of_partition
            .any(|(_, slot)| matches!(slot, Slot::Running(replica) if replica.raft().status().role == Role::Leader))
    }

    /// All running replicas, by id.
    pub fn all_running(&self) -> Running {
        let running = |(_, slot): &(PartitionId, Slot)| match slot {
            Slot::Running(replica) => Some(replica.clone()),
            Slot::Starting | Slot::Refused(_) => None,
        };
        let slots = self.read();
        self.running.lock().get_or_insert_with(|| slots.values().filter_map(running).collect()).clone()
    }

    /// Opens a replica as its creation record says, or refuses it.
    pub(crate) async fn start(&self, record: &ReplicaRecord) -> Slot {
        let GroupId::Partition(partition) = record.group else {
            let reason = "it is not a replica of a partition".to_owned();
            return Slot::Refused(StartFailure { reason, in_doubt: false });
        };
        self.change(record.replica, |slots| slots.insert(record.replica, (partition, Slot::Starting)));
        let slot = match PartitionReplica::open(&self.environment, record).await {
            Ok(replica) => Slot::Running(Arc::new(replica)),
            Err(error) => {
                tracing::error!(replica = %record.replica, %partition, %error, "a replica is not started; its files are left as they are");
                Slot::Refused(StartFailure::from(&error))
            }
        };
        let unwanted = self.change(record.replica, |slots| match slots.get_mut(&record.replica) {
            Some((_, current)) => {
                *current = slot.clone();
                false
            }
            // It was deleted meanwhile.
            None => true,
        });
        if unwanted && let Slot::Running(replica) = &slot {
            replica.raft().shutdown().await;
        }
        slot
    }

    /// Starts a replica again that stopped because the disk was full.
    pub(crate) async fn revive(&self, stopped: Arc<PartitionReplica>) {
        let replica = stopped.raft().id();
        // No task may use the stopped replica while its log is opened again.
        self.set(replica, Slot::Starting);
        if !stopped.raft().shutdown().await {
            // Its log is still in use: the next look tries again.
            self.set(replica, Slot::Running(stopped.clone()));
            return;
        }
        drop(stopped);
        let (records, id) = (self.records.clone(), replica);
        let record = tokio::task::spawn_blocking(move || records.get(id)).await;
        match record {
            Ok(Ok(Some(record))) => {
                tracing::info!(%replica, "the disk has room again: a replica that stopped is started again");
                self.start(&record).await;
            }
            other => {
                tracing::error!(%replica, ?other, "the creation record of a stopped replica cannot be read");
                let refusal = StartFailure { reason: "its creation record cannot be read".to_owned(), in_doubt: false };
                self.set(replica, Slot::Refused(refusal));
                self.environment.space.postpone(replica, Shortage::Room);
            }
        }
    }

    /// Stops a replica, so that nothing uses its files any more.
    async fn stop(&self, replica: ReplicaId) -> Result<(), String> {
        match self.slot(replica) {
            Some(Slot::Starting) => return Err("it is just being opened".to_owned()),
            Some(Slot::Running(replica)) if !replica.raft().shutdown().await => {
                return Err("its disk does not take its last writes".to_owned());
            }
            Some(Slot::Running(_) | Slot::Refused(_)) | None => {}
        }
        self.change(replica, |slots| slots.remove(&replica));
        Ok(())
    }

    /// The replicas whose tombstones this node needs no more: they are deleted and will never be created again.
    pub(crate) fn served(&self) -> Vec<ReplicaId> {
        self.served.lock().clone()
    }

    pub(crate) fn set_served(&self, replicas: Vec<ReplicaId>) {
        *self.served.lock() = replicas;
    }

    /// Records why a replica that is assigned to this node does not run.
    pub(crate) fn refuse(&self, replica: ReplicaId, partition: PartitionId, reason: String) {
        let refused = Slot::Refused(StartFailure { reason, in_doubt: false });
        self.change(replica, |slots| slots.insert(replica, (partition, refused)));
    }

    /// Stops a replica and deletes its files and its record. Only for replicas with a committed tombstone.
    pub(crate) async fn delete(&self, record: &ReplicaRecord) -> Result<(), String> {
        self.stop(record.replica).await?;
        let (environment, records, record) = (self.environment.clone(), self.records.clone(), record.clone());
        let delete = move || {
            let directory = environment.replica_directory(record.log);
            if environment.vfs.directory_exists(&directory) {
                environment.vfs.remove_directory(&directory).map_err(|error| error.to_string())?;
            }
            records.remove(record.replica).map_err(|error| error.to_string())
        };
        tokio::task::spawn_blocking(delete).await.map_err(|error| error.to_string())?
    }

    /// Stops a replica for good and leaves its files where they are. Only for replicas with a committed tombstone.
    pub(crate) async fn set_aside(&self, record: &ReplicaRecord) -> Result<(), String> {
        self.stop(record.replica).await?;
        let (records, directory) = (self.records.clone(), self.environment.replica_directory(record.log));
        let aside = ReplicaRecord { phase: ReplicaPhase::SetAside, ..record.clone() };
        tokio::task::spawn_blocking(move || records.put(&aside))
            .await
            .map_err(|error| error.to_string())?
            .map_err(|error| error.to_string())?;
        tracing::warn!(replica = %record.replica, group = %record.group, directory = %directory.display(), "a replica was put aside: its files stay, nothing reads them; delete the directory when they are not needed");
        Ok(())
    }

    /// Gives a replica a new id, makes it the only voter of its partition, and starts it.
    pub(crate) async fn go_on_alone(&self, known: &ReplicaRecord, new: (ReplicaId, NodeId)) -> Result<(), String> {
        self.stop(known.replica).await?;
        let (environment, known) = (self.environment.clone(), known.clone());
        let renamed = tokio::task::spawn_blocking(move || go_on_alone(&environment, &known, new))
            .await
            .map_err(|error| error.to_string())?
            .map_err(|error| error.to_string())?;
        self.start(&renamed).await;
        Ok(())
    }

    /// The partition of a replica, and its state.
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

    /// Sets the state of a replica, unless it is gone.
    fn set(&self, replica: ReplicaId, now: Slot) {
        self.change(replica, |slots| _ = slots.entry(replica).and_modify(|(_, slot)| *slot = now));
    }

    /// Changes the slot of a replica, and notes that it has changed.
    fn change<T>(&self, replica: ReplicaId, change: impl FnOnce(&mut Slots) -> T) -> T {
        let mut slots = self.slots.write();
        let changed = change(&mut slots);
        *self.running.lock() = None;
        drop(slots);
        self.environment.changes.note(replica);
        changed
    }
}
