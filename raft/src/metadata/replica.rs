//! A running replica of the metadata group.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use quorate_cluster_config::{GroupId, ReplicaId};
use quorate_log_engine::{FrameKind, Log, SegmentInfo};
use quorate_metadata::{MetadataCommand, MetadataReply, MetadataState};
use tokio::sync::watch;

use super::machine::{Loaded, MetadataMachine};
use crate::{
    checkpoint::{Checkpoint, GroupState},
    clock::WallClock,
    environment::Environment,
    log_store::LogStore,
    open::{ReplicaOpenError, open_log},
    replica::{ProposeError, RaftReplica},
    snapshots,
    state_machine::{Machine, StateMachine},
    store::{KvError, ReplicaRecord},
    types::{Applied, Proposal},
};

/// An error that left a metadata command without a response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MetadataError {
    /// See [`ProposeError`].
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// Command or reply could not be encoded.
    #[error("malformed command or response: {0}")]
    Codec(String),
}

/// Completes the installation of a snapshot that a crash interrupted: the log begins after the snapshot, but the store
/// does not have its state yet. Blocks.
pub(crate) fn catch_up(loaded: &mut Loaded, log: &Log, replica: ReplicaId) -> Result<(), ReplicaOpenError> {
    let start = log.start().index;
    if start <= loaded.applied.map_or(0, |id| id.index + 1) {
        return Ok(());
    }
    let inconsistent = |reason| ReplicaOpenError::Inconsistent { replica, reason };
    let refused = || {
        inconsistent(format!(
            "its log starts at {start}, but the key-value store is behind that; do not restore a backup: if the other \
             nodes have a majority, start this node with an empty data directory and --join, then run `quorate node \
             remove OLD_ID --dead`; keep the old directory, because records without another replica exist only there"
        ))
    };
    let snapshot = snapshots::try_of_checkpoint(log, start)?.ok_or_else(refused)?;
    let checkpoint = Checkpoint::decode(snapshot.snapshot).map_err(|error| inconsistent(error.to_string()))?;
    let (GroupState::Metadata(state), Some(last)) = (checkpoint.state, snapshot.meta.last_log_id) else {
        return Err(refused());
    };
    loaded.machine.replace_all(last, &checkpoint.membership, state)?;
    loaded.applied = Some(last);
    loaded.membership = checkpoint.membership;
    Ok(())
}

/// A running replica of the metadata group.
#[derive(Debug)]
pub struct MetadataReplica {
    life: Life,
    machine: Arc<MetadataMachine>,
    clock: Arc<dyn WallClock>,
    environment: Environment,
    record: ReplicaRecord,
}

/// One incarnation of the replica: if a storage error has stopped it, it is started again. Earlier
/// incarnations are kept, stopped, since there may still be references to them.
#[derive(Debug)]
struct Life {
    raft: RaftReplica,
    next: OnceLock<Box<Life>>,
}

impl MetadataReplica {
    /// Opens or creates the replica and starts it.
    ///
    /// # Errors
    /// See [`ReplicaOpenError`].
    pub async fn open(environment: &Environment, record: &ReplicaRecord) -> Result<Self, ReplicaOpenError> {
        debug_assert!(matches!(record.group, GroupId::Metadata));
        let store = environment.store.clone();
        let levels = environment.levels;
        let (raft, machine) = Self::start(environment, record, move || MetadataMachine::load(store, levels)).await?;
        let life = Life { raft, next: OnceLock::new() };
        let clock = environment.clock.clone();
        let environment = environment.clone();
        let record = record.clone();
        Ok(Self { life, machine, clock, environment, record })
    }

    /// Starts a stopped replica again from its log, whatever stopped it; returns whether it did. One call at a time.
    /// The metadata can be read meanwhile.
    ///
    /// # Errors
    /// See [`ReplicaOpenError`]; it may be tried again.
    pub async fn restart(&self) -> Result<bool, ReplicaOpenError> {
        let last = self.life();
        if last.raft.status().failure.is_none() || !last.raft.shutdown().await {
            return Ok(false);
        }
        let machine = self.machine.clone();
        let (raft, _) = Self::start(&self.environment, &self.record, move || machine.reload()).await?;
        Ok(last.next.set(Box::new(Life { raft, next: OnceLock::new() })).is_ok())
    }

    /// Returns the current incarnation.
    fn life(&self) -> &Life {
        let mut life = &self.life;
        while let Some(next) = life.next.get() {
            life = next;
        }
        life
    }

    async fn start(
        environment: &Environment,
        record: &ReplicaRecord,
        load: impl FnOnce() -> Result<Loaded, KvError> + Send + 'static,
    ) -> Result<(RaftReplica, Arc<MetadataMachine>), ReplicaOpenError> {
        let env = environment.clone();
        let rec = record.clone();
        let open = move || {
            let mut loaded = load()?;
            let opened = open_log(&env, &rec, loaded.applied, None)?;
            catch_up(&mut loaded, &opened.log, rec.replica)?;
            Ok::<_, ReplicaOpenError>((loaded, opened))
        };
        let failed = |error: tokio::task::JoinError| ReplicaOpenError::Raft {
            replica: record.replica,
            reason: error.to_string(),
        };
        let (loaded, opened) = tokio::task::spawn_blocking(open).await.map_err(failed)??;
        let store = LogStore::new(opened, None, environment.catch_up.clone());
        loaded.machine.follow(store.durable_end());
        // The key-value store may be behind the committed mark, and behind the checkpoint at which the log was opened.
        // Raft applies the entries in between again, from the log.
        let applied = (loaded.applied, loaded.membership);
        let state_machine = StateMachine::new(Machine::Metadata(loaded.machine.clone()), store.clone(), applied);
        let raft = RaftReplica::start(environment, record, store, state_machine).await?;
        Ok((raft, loaded.machine))
    }

    /// The part that all replicas share, of partitions and of the metadata.
    #[must_use]
    pub fn raft(&self) -> &RaftReplica {
        &self.life().raft
    }

    /// The metadata as this replica has applied it.
    #[must_use]
    pub fn state(&self) -> Arc<MetadataState> {
        self.machine.state()
    }

    /// One past the last applied log index; changes with each applied entry.
    #[must_use]
    pub fn applied_end(&self) -> watch::Receiver<u64> {
        self.machine.applied_end()
    }

    /// [`RaftReplica::tick`] of the metadata group, which also purges sealed segments whose entries are all applied.
    /// Blocks.
    ///
    /// # Errors
    /// When the store fails.
    pub fn tick(&self) -> Result<bool, KvError> {
        let log = self.raft().store().log();
        let start = log.start().index;
        let applied_end = *self.machine.applied_end().borrow();
        let can_go = |segment: &SegmentInfo| {
            let begins = segment.checkpointed && segment.durable && segment.base_index > start;
            begins && segment.base_index <= applied_end
        };
        if log.segments().iter().any(can_go) {
            let raft = self.raft().raft().clone();
            tokio::spawn(async move { raft.trigger().snapshot().await });
        }
        self.raft().tick()
    }

    /// Returns the reason why this build no longer supports the metadata. The node must then stop and be upgraded.
    #[must_use]
    pub fn not_understood(&self) -> Option<&str> {
        self.machine.not_understood()
    }

    /// The first log index that the log still holds.
    #[must_use]
    pub fn log_start(&self) -> u64 {
        self.raft().store().log().start().index
    }

    /// Waits until the entry of this log index is applied; false if that takes longer than `timeout`.
    pub async fn wait_applied(&self, index: u64, timeout: Duration) -> bool {
        let mut applied = self.applied_end();
        matches!(tokio::time::timeout(timeout, applied.wait_for(|end| *end > index)).await, Ok(Ok(_)))
    }

    /// Proposes a command at the leader and waits for its reply and its log index.
    ///
    /// # Errors
    /// See [`MetadataError`].
    pub async fn execute(&self, command: &MetadataCommand) -> Result<(MetadataReply, u64), MetadataError> {
        let payload = bincode::serialize(command).map_err(|error| MetadataError::Codec(error.to_string()))?;
        let proposal = Proposal {
            kind: FrameKind::Command,
            leader_time_ms: self.clock.now_ms(),
            expected_end_offset: None,
            payload: Bytes::from(payload),
            queued: None,
            claim: None,
        };
        let result = self.raft().propose(proposal, ()).await?;
        let proposed =
            result.await.map_err(|_| ProposeError::Unknown("the replica stopped before it responded".to_owned()))??;
        let Applied::Reply(reply) = proposed.applied else {
            return Err(MetadataError::Codec("the entry was not a command".to_owned()));
        };
        let reply = bincode::deserialize(&reply).map_err(|error| MetadataError::Codec(error.to_string()))?;
        Ok((reply, proposed.index))
    }
}
