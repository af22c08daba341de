//! Opens a replica's log. The files on disk and the key-value store must agree, or the replica is not started.

use std::io;

use bytes::Bytes;
use quorate_cluster_config::ReplicaId;
use quorate_log_engine::{
    FailureKind, FrameKind, Log, LogOptions, OpenError, Opened, RecoveredEntry, Recovery, Shortage,
};

use crate::{
    checkpoint::{Checkpoint, GroupState},
    codec,
    environment::{Environment, PAYLOAD_BYTES_MAX},
    log_store::LogStore,
    memberships::Memberships,
    partition::PartitionRecovery,
    snapshots::Snapshots,
    store::{CommittedMarks, KvError, ReplicaPhase, ReplicaRecord, ReplicaRecords},
    types::{Entry, LogId, StoredMembership, log_id},
};

/// An error that prevented a replica from starting.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaOpenError {
    /// The log is damaged, lost or unreadable, or it contradicts itself or the store. It was left as it is.
    #[error(transparent)]
    Log(#[from] OpenError),
    /// The key-value store failed.
    #[error(transparent)]
    Store(#[from] KvError),
    /// The log contradicts itself or the store. This showed only once the log was open.
    #[error("replica {replica}: {reason}")]
    Inconsistent {
        /// The replica.
        replica: ReplicaId,
        /// The contradiction.
        reason: String,
    },
    /// Raft did not start.
    #[error("replica {replica}: {reason}")]
    Raft {
        /// The replica.
        replica: ReplicaId,
        /// The reason that openraft gave.
        reason: String,
    },
}

impl ReplicaOpenError {
    /// Returns the cause.
    #[must_use]
    pub fn kind(&self) -> FailureKind {
        match self {
            Self::Log(error) => error.kind(),
            Self::Store(error) => error.kind(),
            Self::Inconsistent { .. } => FailureKind::Corrupt,
            Self::Raft { .. } => FailureKind::Other,
        }
    }

    /// Returns the exhausted resource, disk space or open files, if that is the cause. The replica can then be started
    /// later.
    #[must_use]
    pub fn shortage(&self) -> Option<Shortage> {
        self.kind().shortage()
    }
}

/// The opened log of a replica.
pub(crate) struct OpenedLog {
    pub(crate) log: Log,
    pub(crate) committed: Option<LogId>,
    /// The first log index that was read: that of the checkpoint the recovery began at.
    pub(crate) scanned_from: u64,
    pub(crate) memberships: Memberships,
    pub(crate) snapshots: Snapshots,
}

impl OpenedLog {
    /// The last membership that is committed.
    pub(crate) fn committed_membership(&self) -> StoredMembership {
        self.memberships.before(self.committed.map_or(0, |id| id.index + 1))
    }
}

/// Checks the contents of a log while it is opened, and rejects them before anything is changed.
struct LogRecovery<'a> {
    /// True if the replica was never started: then the log must be empty.
    new: bool,
    committed: Option<LogId>,
    /// Only for partitions.
    partition: Option<&'a mut PartitionRecovery>,
    memberships: Memberships,
    /// True if the checkpoint has the format of another build.
    is_unsupported: bool,
}

const FROM_ANOTHER_LIFE: &str =
    "the replica is new, but its directory already contains a log; move that directory elsewhere";

fn other_entry(committed: LogId) -> String {
    format!("the entry at {committed} was committed, but the log contains a different entry there")
}

/// The error for the state of another build. A contradiction would count as damage, for which the cluster replaces a
/// replica.
fn unsupported(path: std::path::PathBuf, reason: String) -> OpenError {
    OpenError::Io { path, source: io::Error::new(io::ErrorKind::Unsupported, reason) }
}

impl LogRecovery<'_> {
    fn check_new(&self) -> Result<(), String> {
        if self.new { Err(FROM_ANOTHER_LIFE.to_owned()) } else { Ok(()) }
    }
}

impl Recovery for LogRecovery<'_> {
    fn restore(&mut self, next_index: u64, state: Bytes) -> Result<(), String> {
        self.check_new()?;
        let checkpoint = Checkpoint::decode(state)
            .inspect_err(|error| self.is_unsupported = error.is_unsupported())
            .map_err(|error| error.to_string())?;
        match (&mut self.partition, checkpoint.state) {
            (Some(recovery), GroupState::Partition(state)) => recovery.restore(state),
            // `metadata::catch_up` installs this state once the log is open.
            (None, GroupState::Elsewhere | GroupState::Metadata(_)) => {}
            _ => return Err("its checkpoint is of the wrong kind (partition or metadata)".to_owned()),
        }
        if checkpoint.membership.log_id().as_ref().is_some_and(|id| id.index >= next_index) {
            return Err("its checkpoint refers to a membership that is newer than the checkpoint".to_owned());
        }
        if checkpoint.membership.log_id().is_some() {
            self.memberships.push(checkpoint.membership);
        }
        Ok(())
    }

    fn entry(&mut self, entry: RecoveredEntry<'_>) -> Result<(), String> {
        self.check_new()?;
        let id = log_id(entry.header.term, entry.header.index);
        if let Some(committed) = self.committed.filter(|committed| committed.index == id.index && *committed != id) {
            return Err(other_entry(committed));
        }
        if entry.header.kind == FrameKind::Membership {
            let membership = codec::decode_membership(entry.payload.clone()).map_err(|error| error.to_string())?;
            self.memberships.push(StoredMembership::new(Some(id), membership));
        }
        match &mut self.partition {
            Some(recovery) => recovery.entry(&entry, self.committed.map(|id| id.index)),
            None => Ok(()),
        }
    }
}

/// Opens or creates the log of a replica. Blocks.
///
/// `applied` is the last entry that the key-value store has applied; `partition` receives the entries of a partition's
/// log. A failure for lack of disk space or open files is recorded for a later retry: see
/// [`DiskSpace::postponed`](crate::DiskSpace::postponed).
pub(crate) fn open_log(
    environment: &Environment,
    record: &ReplicaRecord,
    applied: Option<LogId>,
    partition: Option<&mut PartitionRecovery>,
) -> Result<OpenedLog, ReplicaOpenError> {
    let opened = open(environment, record, applied, partition);
    match opened.as_ref().err().and_then(ReplicaOpenError::shortage) {
        Some(shortage) => environment.space.postpone(record.replica, shortage),
        None => environment.space.forget_postponed(record.replica),
    }
    opened
}

fn open(
    environment: &Environment,
    record: &ReplicaRecord,
    applied: Option<LogId>,
    mut partition: Option<&mut PartitionRecovery>,
) -> Result<OpenedLog, ReplicaOpenError> {
    let replica = record.replica;
    let records = ReplicaRecords::new(environment.store.clone());
    let committed = CommittedMarks(environment.store.clone()).get(replica)?.max(applied);
    // Check the stored record, too: `record` may be an older copy, and then a lost log would pass for a new one.
    let known = records.get(replica)?.map(|known| known.phase);
    let created = [Some(record.phase), known].contains(&Some(ReplicaPhase::Created));
    if !created {
        records.put(record)?;
    }
    let options = LogOptions {
        replica: record.log.0,
        owner: environment.cluster.0,
        segment_bytes: record.segment_bytes,
        payload_bytes_max: PAYLOAD_BYTES_MAX,
        must_exist: created,
        settled_through: committed.map(|id| id.index),
    };
    let mut recovery = LogRecovery {
        new: !created,
        committed,
        partition: partition.as_deref_mut(),
        memberships: Memberships::default(),
        is_unsupported: false,
    };
    let directory = environment.replica_directory(record.log);
    let opened = Log::open(&environment.engine, environment.vfs.clone(), &directory, &options, &mut recovery);
    let opened = opened.map_err(|error| match error {
        OpenError::Contradiction { path, reason } if recovery.is_unsupported => unsupported(path, reason),
        other => other,
    })?;
    let LogRecovery { memberships, .. } = recovery;
    let Opened { log, torn_bytes, rewritten_bytes, scanned_from } = opened;
    let inconsistent = |reason| Err(ReplicaOpenError::Inconsistent { replica, reason });
    // The recovery does not see this entry if a checkpoint replaces it, so its term is checked here. Entries before the
    // start of the log cannot be checked: they were trimmed away after the mark was written.
    let kept = |id: &LogId| id.index + 1 >= log.start().index;
    if let Some(id) = committed.filter(|id| kept(id) && log.term_of(id.index) != Some(id.leader_id.term)) {
        return inconsistent(other_entry(id));
    }
    // Only committed entries are trimmed away, so the start of the log may be ahead of an old mark.
    let start = log.start();
    let trimmed = start.index.checked_sub(1).map(|last| log_id(start.term, last));
    if let (Some(partition), Some(last)) = (&mut partition, trimmed.filter(|last| Some(*last) > committed)) {
        partition.commit(last.index);
    }
    let committed = committed.max(trimmed);
    let may_start_at = partition.as_deref().unwrap_or(&PartitionRecovery::default()).may_start_at();
    if let Some(end_offset) = partition.map(|partition| partition.end_offset()).filter(|end| *end != log.end_offset()) {
        return inconsistent(format!(
            "its state ends at offset {end_offset}, but the log ends at {}",
            log.end_offset()
        ));
    }
    // The recovery does not see the vote. Raft runs only on a log that is recorded as created, so a new one has none.
    if !created && log.vote().is_some() {
        return inconsistent(FROM_ANOTHER_LIFE.to_owned());
    }
    if !created {
        records.put(&ReplicaRecord { phase: ReplicaPhase::Created, ..record.clone() })?;
    }
    let entries = log.next_index();
    let holes = log.holes().len();
    tracing::info!(
        %replica, group = %record.group, entries, scanned_from, torn_bytes, rewritten_bytes, holes, "log opened"
    );
    let snapshots = match Snapshots::open(&log, committed, may_start_at)? {
        Some(snapshots) => snapshots,
        None => match log.last_checkpoint(start.index).map(|(_, state)| Checkpoint::decode(state)) {
            Some(Err(error)) if error.is_unsupported() => return Err(unsupported(directory, error.to_string()).into()),
            _ => {
                return inconsistent(format!("it has no valid checkpoint at the start of its log, at {}", start.index));
            }
        },
    };
    Ok(OpenedLog { log, committed, scanned_from, memberships, snapshots })
}

/// Writes the first entry of a new partition, which is the same on all its replicas, if this one has voted without
/// getting it. openraft does not initialize such a replica, so the partition would depend on the return of the
/// candidate.
pub(crate) async fn write_first_entry(store: &LogStore, record: &ReplicaRecord) -> Result<(), ReplicaOpenError> {
    let is_due = store.log().next_index() == 0 && !record.first_members.is_empty();
    let Some(vote) = store.log().vote().filter(|_| is_due) else { return Ok(()) };
    let payload = openraft::EntryPayload::Membership(record.first_members.clone().into());
    let write = async {
        let forced = store.force(vec![Entry { log_id: log_id(0, 0), payload }], vote)?;
        io::Result::Ok(forced.await.map_err(io::Error::other)??)
    };
    write.await.map_err(|error| ReplicaOpenError::Raft { replica: record.replica, reason: error.to_string() })
}
