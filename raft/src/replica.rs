//! A running replica of any Raft group: startup and shutdown, peer requests, proposals, linearizable reads.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Acquire},
    },
    time::Duration,
};

use bytes::Bytes;
use openraft::{
    LinearizerOption, Raft, ReadPolicy, ServerState,
    async_runtime::watch::WatchReceiver,
    errors::{ClientWriteError, Fatal, InitializeError, LinearizableReadError, RaftError},
};
use parking_lot::Mutex;
use quorate_cluster_config::{GroupId, GroupKind, NodeId, ReplicaId};
use quorate_log_engine::{FailureKind, OpenError};
use tokio::{sync::oneshot, task::JoinSet};

use crate::{
    changes::Notes,
    checkpoint::{Checkpoint, GroupState},
    codec::{self, Call},
    disk_space::DiskSpace,
    environment::Environment,
    heartbeats,
    log_store::LogStore,
    network::NetworkFactory,
    observer::observe,
    open::ReplicaOpenError,
    state_machine::StateMachine,
    status::{RaftStatus, Role},
    store::{CommittedMarks, KvError, ReplicaRecord},
    transport::PeerTransport,
    types::{Applied, FnResponder, LogId, Members, Proposal, TypeConfig},
};

/// Timeout for a replica to shut down.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// An error that left a proposal without a result.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ProposeError {
    /// This replica does not lead, or cannot prove it. Nothing was proposed.
    #[error("this replica is not the leader")]
    NotLeader {
        /// The leader's node, if known.
        leader: Option<NodeId>,
    },
    /// The proposal may or may not be committed, now or later.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// The replica has stopped.
    #[error("the replica has stopped: {0}")]
    Stopped(String),
}

/// A committed and applied proposal.
#[derive(Clone, Debug)]
pub struct Proposed {
    /// Its log index.
    pub index: u64,
    /// The term it was proposed in.
    pub term: u64,
    /// The result of applying it.
    pub applied: Applied,
}

/// The result of a proposal, once it is known.
pub type ProposalResult = oneshot::Receiver<Result<Proposed, ProposeError>>;

/// A running replica of a partition or of the metadata: openraft, and the log that it runs on.
///
/// Invariant: safety depends only on Raft's terms and majorities. Reads confirm the leadership with a majority, and no
/// lease or clock is trusted. So a wrong suspicion of a leader costs time, but never a record.
pub struct RaftReplica {
    group: GroupId,
    replica: ReplicaId,
    raft: Raft<TypeConfig, StateMachine>,
    store: LogStore,
    /// The saved commit positions of all replicas of the node, and the last one that this replica has saved there.
    marks: CommittedMarks,
    marked: Mutex<Option<LogId>>,
    transport: Arc<dyn PeerTransport>,
    space: DiskSpace,
    /// True if the log was damaged at the last [`RaftReplica::heed_damage`].
    damaged: AtomicBool,
    /// True if it rejects proposals because it reaches no majority: see [`RaftReplica::set_lacks_quorum`].
    lacks_quorum: AtomicBool,
    /// The term in which a leadership transfer failed or was not awaited. openraft takes no more proposals from this
    /// leader in that term, so we report it as a follower and the others elect.
    abdicated: Arc<AtomicU64>,
    /// Timeout for a read to reach a majority.
    read_timeout: Duration,
    notes: Notes,
    /// `None` if the node starts the elections.
    heartbeats: Option<JoinSet<()>>,
}

impl std::fmt::Debug for RaftReplica {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("RaftReplica")
            .field("id", &self.group)
            .field("replica", &self.replica)
            .finish_non_exhaustive()
    }
}

impl RaftReplica {
    /// Boxed, so that openraft is compiled and optimized in this crate, and not again in each crate that awaits this.
    pub(crate) fn start<'a>(
        environment: &'a Environment,
        record: &'a ReplicaRecord,
        store: LogStore,
        machine: StateMachine,
    ) -> crate::BoxFuture<'a, Result<Self, ReplicaOpenError>> {
        Box::pin(Self::new(environment, record, store, machine))
    }

    async fn new(
        environment: &Environment,
        record: &ReplicaRecord,
        store: LogStore,
        machine: StateMachine,
    ) -> Result<Self, ReplicaOpenError> {
        let replica = record.replica;
        let failed = |reason: String| ReplicaOpenError::Raft { replica, reason };
        let config = environment.raft_config(record.group, store.damage().is_none()).map_err(failed)?;
        let transport = environment.transport.clone();
        let log = store.clone();
        let members = store.clone();
        let network = NetworkFactory {
            transport: transport.clone(),
            kind: record.group.kind(),
            replica,
            is_old: Arc::new(move |index| log.is_old(index)),
            catch_up: environment.catch_up.clone(),
            background: environment.engine.background().clone(),
            is_voter: Arc::new(move |id| members.last_membership().membership().voter_ids().any(|voter| voter == id)),
            heartbeat_timeout: environment.heartbeat_timeout(record.group),
        };
        let marked = Mutex::new(store.committed());
        let raft = Raft::new(replica, config, network, store.clone(), machine).await.map_err(|error| {
            let mut holes = store.log().holes();
            holes.retain(|hole| !hole.indexes.is_empty());
            // Repair needs a running replica, so this damage stays.
            if holes.iter().any(|hole| hole.kind == FailureKind::Corrupt) {
                return ReplicaOpenError::Inconsistent { replica, reason: error.to_string() };
            }
            match holes.pop() {
                Some(hole) => OpenError::Io { path: hole.path, source: hole.kind.with(hole.reason).into() }.into(),
                None => failed(error.to_string()),
            }
        })?;
        // openraft reports its vote and members only once its task runs. Until then the replica would seem to be new.
        drop(raft.is_initialized().await);
        let marks = CommittedMarks(environment.store.clone());
        let space = environment.space.clone();
        let damaged = AtomicBool::new(false);
        let read_timeout = environment.read_timeout();
        let lacks_quorum = AtomicBool::new(false);
        let notes = environment.changes.of(replica);
        tokio::spawn(observe(&raft, record, notes.clone()));
        let abdicated = Arc::<AtomicU64>::default();
        let start_heartbeats =
            || heartbeats::start(raft.clone(), environment.raft.heartbeat_interval, abdicated.clone());
        let heartbeats = environment.has_timers(record.group).then(start_heartbeats);
        let started = Self {
            group: record.group,
            replica,
            raft,
            store,
            marks,
            marked,
            transport,
            space,
            damaged,
            lacks_quorum,
            abdicated,
            read_timeout,
            notes,
            heartbeats,
        };
        started.heed_damage();
        Ok(started)
    }

    /// Its Raft group.
    #[must_use]
    pub fn group_id(&self) -> GroupId {
        self.group
    }

    /// Its id.
    #[must_use]
    pub fn id(&self) -> ReplicaId {
        self.replica
    }

    /// The first log index read when the log was opened: where its checkpoint begins, or 0.
    #[must_use]
    pub fn scanned_from(&self) -> u64 {
        self.store.scanned_from()
    }

    pub(crate) fn store(&self) -> &LogStore {
        &self.store
    }

    pub(crate) fn damaged(&self) -> &AtomicBool {
        &self.damaged
    }

    pub(crate) fn notes(&self) -> &Notes {
        &self.notes
    }

    /// Returns true if this replica starts its own elections.
    pub(crate) fn has_timers(&self) -> bool {
        self.heartbeats.is_some()
    }

    pub(crate) fn abdicated(&self) -> &Arc<AtomicU64> {
        &self.abdicated
    }

    /// The role to report. A leader whose transfer failed in this term counts as a follower, so that the others elect a
    /// new one.
    pub(crate) fn role_in(&self, state: ServerState, term: u64) -> Role {
        match Role::of(state) {
            Role::Leader if self.abdicated.load(Acquire) == term => Role::Follower,
            role => role,
        }
    }

    pub(crate) fn lacks_quorum(&self) -> &AtomicBool {
        &self.lacks_quorum
    }

    pub(crate) fn transport(&self) -> &Arc<dyn PeerTransport> {
        &self.transport
    }

    pub(crate) fn space(&self) -> &DiskSpace {
        &self.space
    }

    pub(crate) fn raft(&self) -> &Raft<TypeConfig, StateMachine> {
        &self.raft
    }

    /// Returns true if the role in this replica's status is that of the leader.
    pub(crate) fn is_leader(&self) -> bool {
        let runs = self.store.log().failure().is_none() && self.raft.metrics().borrow_watched().running_state.is_ok();
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        runs && self.role_in(metrics.state, metrics.vote.leader_id.term) == Role::Leader
    }

    /// Returns the status of this replica.
    #[must_use]
    pub fn status(&self) -> RaftStatus {
        let log_failure = self.store.log().failure();
        let storage_full = log_failure.as_ref().is_some_and(|failure| failure.storage_full);
        let failure = match (log_failure, &self.raft.metrics().borrow_watched().running_state) {
            (Some(failure), _) => Some(failure.to_string()),
            (None, Err(fatal)) => Some(fatal.to_string()),
            (None, Ok(())) => None,
        };
        // These are the metrics that `observe` watches. openraft updates its other metrics slightly later.
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let term = metrics.vote.leader_id.term;
        let role = match failure {
            Some(_) => Role::Stopped,
            None => self.role_in(metrics.state, term),
        };
        let leader =
            metrics.current_leader.filter(|leader| *leader != self.replica || self.abdicated.load(Acquire) != term);
        let leader_node = leader.and_then(|leader| metrics.membership_config.membership().get_node(&leader).copied());
        RaftStatus { role, term, leader, leader_node, failure, storage_full, damage: self.store.damage() }
    }

    /// Returns true if this replica knows of any membership of its Raft group.
    ///
    /// # Errors
    /// When the replica has stopped.
    pub async fn is_initialized(&self) -> Result<bool, ProposeError> {
        self.raft.is_initialized().await.map_err(|fatal| ProposeError::Stopped(fatal.to_string()))
    }

    /// Sets the first membership of a Raft group; does nothing if there is one already. Every first replica may call
    /// this, with exactly the members of its creation record.
    ///
    /// # Errors
    /// When the replica has stopped.
    pub async fn initialize(&self, members: &Members) -> Result<(), ProposeError> {
        match self.raft.initialize(members.clone()).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(ProposeError::Stopped(error.to_string())),
        }
    }

    /// As the leader, adds a learner: a replica that receives the log and has no vote. Returns once the change is
    /// committed, without waiting for the learner to catch up.
    ///
    /// # Errors
    /// When this replica does not lead, or the outcome is unknown.
    pub async fn add_learner(&self, replica: ReplicaId, node: NodeId) -> Result<(), ProposeError> {
        match self.raft.add_learner(replica, node, false).await {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(ProposeError::NotLeader { leader: forward.leader_node })
            }
            Err(RaftError::APIError(error)) => Err(ProposeError::Unknown(error.to_string())),
            Err(RaftError::Fatal(fatal)) => Err(stopped(fatal)),
        }
    }

    /// Proposes an entry. Returns once Raft's core has accepted it, so that consecutive proposals keep their order. The
    /// result comes when the entry is applied. Dropping the result does not cancel the proposal.
    ///
    /// `claim`, for example on a memory budget, is dropped once Raft has responded, even if nothing waits for the
    /// result.
    ///
    /// # Errors
    /// When the replica has stopped.
    pub async fn propose(
        &self,
        proposal: Proposal,
        claim: impl Send + 'static,
    ) -> Result<ProposalResult, ProposeError> {
        self.propose_in(None, proposal, claim).await
    }

    /// [`propose`](Self::propose) for a leader of this term only, if one is given.
    ///
    /// # Errors
    /// When the replica has stopped.
    pub async fn propose_in(
        &self,
        term: Option<u64>,
        proposal: Proposal,
        claim: impl Send + 'static,
    ) -> Result<ProposalResult, ProposeError> {
        if self.lacks_quorum.load(Acquire) {
            return Err(ProposeError::NotLeader { leader: None });
        }
        let (answer, result) = oneshot::channel();
        let respond = move |written: openraft::raft::ClientWriteResult<TypeConfig>| {
            drop(claim);
            let result = match written {
                Ok(response) => Ok(Proposed {
                    index: response.log_id.index,
                    term: response.log_id.leader_id.term,
                    applied: response.data,
                }),
                Err(ClientWriteError::ForwardToLeader(forward)) => {
                    Err(ProposeError::NotLeader { leader: forward.leader_node })
                }
                Err(error) => Err(ProposeError::Unknown(error.to_string())),
            };
            drop(answer.send(result));
        };
        let write = self.raft.write(proposal).responder(FnResponder(Box::new(respond)));
        let write = match term {
            Some(term) => write.with_leader(term),
            None => write,
        };
        write.await.map_err(stopped)?;
        Ok(result)
    }

    /// Waits until this replica has applied everything that was committed anywhere at the time of the call. A majority
    /// confirms its leadership (ReadIndex); no clock is trusted.
    ///
    /// # Errors
    /// When this replica does not lead, or no majority responds.
    pub async fn linearize(&self) -> Result<(), ProposeError> {
        let timeout = self.transport.extended(self.read_timeout);
        let read_index = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(timeout);
        match self.raft.ensure_linearizable(read_index).await {
            Ok(_) => Ok(()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(ProposeError::NotLeader { leader: forward.leader_node })
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(ProposeError::NotLeader { leader: None })
            }
            Err(RaftError::Fatal(fatal)) => Err(stopped(fatal)),
        }
    }

    /// Handles an RPC from a peer.
    ///
    /// # Errors
    /// When the request is malformed or rejected, or the replica has stopped.
    pub async fn call(&self, request: Bytes) -> Result<Bytes, io::Error> {
        let answer = match codec::decode_call(request).map_err(io::Error::other)? {
            Call::Vote(request) => codec::encode_vote_response(&self.vote(request).await.map_err(io::Error::other)?),
            Call::PreVote(request) => {
                codec::encode_vote_response(&self.raft.pre_vote(request).await.map_err(io::Error::other)?)
            }
            Call::Snapshot(vote, snapshot) => {
                // Decode first: Raft must not begin an installation that it cannot finish.
                let checkpoint = Checkpoint::decode(snapshot.snapshot.clone()).map_err(io::Error::other)?;
                let fits = match checkpoint.state {
                    GroupState::Partition(_) => self.group.kind() == GroupKind::Partition,
                    GroupState::Metadata(_) => self.group.kind() == GroupKind::Metadata,
                    GroupState::Elsewhere => false,
                };
                if !fits {
                    return Err(io::Error::other("a snapshot of the wrong kind (partition or metadata)"));
                }
                let through = snapshot.meta.last_log_id.map(|last| last.index);
                let response = self.raft.install_full_snapshot(vote, snapshot).await.map_err(io::Error::other)?;
                if response.vote == vote {
                    tracing::info!(
                        replica = %self.id(), through,
                        "installed a snapshot: the leader has purged the entries before it"
                    );
                }
                codec::encode_snapshot_response(&response)
            }
            Call::Transfer(request) => codec::encode_transfer_response(&self.accept_transfer(request).await?),
            Call::Entries { start, end, bytes_max } => self.committed_entries(start, end, bytes_max).await?,
        };
        Ok(answer)
    }

    /// To be called about once a second, on a thread of a Tokio runtime. Marks an idle log as durable, reacts to damage
    /// found or repaired since the last call, and saves how far the log is committed. Returns whether it wrote to the
    /// store; the caller flushes.
    ///
    /// # Errors
    /// When the store fails.
    pub fn tick(&self) -> Result<bool, KvError> {
        self.store.log().mark_if_idle();
        self.heed_damage();
        let committed = self.store.durable_committed();
        let mut marked = self.marked.lock();
        match committed {
            Some(committed) if Some(committed) > *marked => {
                self.marks.set(self.replica, committed)?;
                *marked = Some(committed);
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Stops Raft and waits for all queued writes. Returns whether they finished: if not, this process must not open
    /// the log again.
    pub async fn shutdown(&self) -> bool {
        let (done, drained) = oneshot::channel();
        let stop = async {
            drop(self.raft.shutdown().await);
            self.store.log().barrier(move || _ = done.send(()));
            drop(drained.await);
        };
        let stopped = tokio::time::timeout(SHUTDOWN_TIMEOUT, stop).await.is_ok();
        if !stopped {
            tracing::warn!(replica = %self.replica, "the replica did not stop in time");
        }
        stopped
    }
}

fn stopped(fatal: Fatal<TypeConfig>) -> ProposeError {
    ProposeError::Stopped(fatal.to_string())
}
