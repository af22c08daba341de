//! Replaces one replica of a Raft group with another, in steps. This is the only way to change the membership of a
//! running group.
//!
//! The leader executes each step, and steps are idempotent. So a step can be repeated after a crash of the leader, of
//! the requesting node, or of both. A joint membership left by a failed leader is completed first.
//!
//! *Safety.* Changes use Raft's joint consensus (Ongaro, "Consensus: Bridging Theory and Practice", 2014, chapter 4),
//! as implemented by openraft. It needs only one entry if all old and new majorities overlap, and waits until the
//! leader has committed an entry of its own term. A change is proposed on the condition that the membership is still
//! the one it was derived from and that this replica is still the leader. Replica ids are never reused, so a removed
//! replica is never mistaken for a member.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use openraft::{
    ChangeMembers, Instant as _, Precondition, ServerState, alias::InstantOf, async_runtime::watch::WatchReceiver,
    errors::ClientWriteError, errors::RaftError,
};
use quorate_cluster_config::{NodeId, ReplicaId};
use quorate_metadata::{MoveRow, MoveStep};
use serde::{Deserialize, Serialize};

use crate::{
    replica::{ProposeError, RaftReplica},
    types::{LogId, Members, StoredMembership, TypeConfig},
};

/// A learner becomes a voter once it lacks at most this many committed entries. A majority of the new voters has
/// them before the change is committed, and uncommitted entries are on their way to all replicas.
const LAG_MAX: u64 = 64;
/// A replica that has not responded for this long may be dead: several heartbeats.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);
/// Timeout for responses from a majority of the new voters before a change.
const MAJORITY_WITHIN: Duration = Duration::from_secs(1);
/// Timeout for a step to reach a majority. After it, the outcome is unknown.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// A replica to add, a replica to remove, or both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    /// The replica to add, and its node.
    pub add: Option<(ReplicaId, NodeId)>,
    /// The replica to remove.
    pub drop: Option<ReplicaId>,
}

/// A step of a replacement, taken by the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplacementStep {
    /// Add the new replica as a learner: it receives the log and has no vote.
    Add,
    /// Wait until the new replica has all of the log but the newest entries.
    CatchUp,
    /// Make the new replica a voter, and remove the old one.
    Switch,
    /// Remove the new replica again and change nothing else. Possible until the switch.
    TakeBack,
}

impl From<&MoveRow> for Replacement {
    fn from(row: &MoveRow) -> Self {
        Self {
            add: row.add.map(|assignment| (assignment.replica, assignment.node)),
            drop: row.drop.map(|assignment| assignment.replica),
        }
    }
}

impl From<MoveStep> for ReplacementStep {
    fn from(step: MoveStep) -> Self {
        match step {
            MoveStep::Adding => Self::Add,
            MoveStep::CatchingUp => Self::CatchUp,
            MoveStep::Switching => Self::Switch,
            MoveStep::TakingBack => Self::TakeBack,
        }
    }
}

/// The progress of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepProgress {
    /// The step is done and committed.
    Done,
    /// The step is not done yet; ask again.
    Waiting {
        /// One past the last log index that the new replica has on stable storage.
        matched: u64,
        /// One past the last log index of the leader.
        end: u64,
    },
    /// The new replica is already a voter, so the replacement can no longer be rolled back.
    TooLate,
}

/// An error that prevented a step.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StepError {
    /// This replica does not lead, or it has just handed over leadership because it is to be removed. Ask the new
    /// leader.
    #[error("this replica is not the leader")]
    NotLeader {
        /// The leader's node, if known.
        leader: Option<NodeId>,
    },
    /// The step does not fit the current membership.
    #[error("{0}")]
    Refused(String),
    /// Another change is in progress, or no majority responds. Repeat the request to learn whether the step was
    /// executed.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
    /// The replica has stopped.
    #[error("the replica has stopped: {0}")]
    Stopped(String),
}

impl From<ProposeError> for StepError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader { leader } => Self::NotLeader { leader },
            ProposeError::Unknown(reason) => Self::Unknown(reason),
            ProposeError::Stopped(reason) => Self::Stopped(reason),
        }
    }
}

/// The members of a Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupMembers {
    /// The voters. During a change: the voters after it.
    pub voters: Members,
    /// The replicas that receive the log without a vote. During a change: also those that lose their vote.
    pub learners: Members,
    /// True if a change is under way: then decisions need a majority of the voters before it and of those after it.
    pub joint: bool,
    /// True if this membership is committed.
    pub committed: bool,
}

impl GroupMembers {
    fn of(membership: &StoredMembership, committed: Option<LogId>) -> Self {
        let configs = membership.membership().get_joint_config();
        let target = configs.last().cloned().unwrap_or_default();
        let mut voters = Members::new();
        let mut learners = Members::new();
        for (replica, node) in membership.membership().nodes() {
            let members = if target.contains(replica) { &mut voters } else { &mut learners };
            members.insert(*replica, *node);
        }
        Self { voters, learners, joint: configs.len() > 1, committed: *membership.log_id() <= committed }
    }

    fn has(&self, replica: ReplicaId) -> bool {
        self.voters.contains_key(&replica) || self.learners.contains_key(&replica)
    }
}

/// The replication of a Raft group, in its leader's view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupProgress {
    /// The leader's term.
    pub term: u64,
    /// One past the last committed log index.
    pub committed_end: u64,
    /// All members, including the leader.
    pub members: Vec<MemberProgress>,
}

/// The progress of one member of a Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberProgress {
    /// Its node.
    pub node: NodeId,
    /// False for a learner.
    pub is_voter: bool,
    /// One past the last log index that it is known to have; `None` if it has not responded in this term.
    pub end: Option<u64>,
    /// The age of the last request that it has responded to.
    pub responded_ago: Option<Duration>,
}

/// A snapshot of the leader's state.
struct View {
    members: GroupMembers,
    membership: Option<LogId>,
    term: u64,
    end: u64,
    /// One past the last committed log index.
    committed_end: u64,
    matched: BTreeMap<ReplicaId, Option<LogId>>,
    /// For each replica, the send time of the last request that it has responded to.
    answered: BTreeMap<ReplicaId, InstantOf<TypeConfig>>,
}

impl View {
    /// The progress of a learner: done when it has nearly all committed entries and has answered lately.
    fn progress_of(&self, replica: ReplicaId) -> StepProgress {
        let matched = self.matched.get(&replica).copied().flatten().map_or(0, |id| id.index + 1);
        let answered = self.answered.get(&replica).is_some_and(|sent| sent.elapsed() < ANSWERED_WITHIN);
        if matched > 0 && matched + LAG_MAX >= self.committed_end && answered {
            StepProgress::Done
        } else {
            StepProgress::Waiting { matched, end: self.end }
        }
    }
}

impl RaftReplica {
    /// Returns the members in this replica's view.
    #[must_use]
    pub fn members(&self) -> GroupMembers {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        GroupMembers::of(&metrics.membership_config, metrics.local_committed)
    }

    /// Returns the progress of all members, or `None` if this replica is not the leader.
    #[must_use]
    pub fn progress(&self) -> Option<GroupProgress> {
        let view = self.view().ok()?;
        let member = |(replica, node): (&ReplicaId, &NodeId)| {
            let (end, responded_ago) = match *replica == self.id() {
                true => (Some(view.end), Some(Duration::ZERO)),
                false => (
                    view.matched.get(replica).copied().flatten().map(|id| id.index + 1),
                    view.answered.get(replica).map(|sent| sent.elapsed()),
                ),
            };
            MemberProgress { node: *node, is_voter: view.members.voters.contains_key(replica), end, responded_ago }
        };
        let members = view.members.voters.iter().chain(&view.members.learners).map(member).collect();
        Some(GroupProgress { term: view.term, committed_end: view.committed_end, members })
    }

    /// Takes a step, as the leader; waits five seconds at most.
    ///
    /// # Errors
    /// See [`StepError`]. After any of them the step may be asked for again.
    pub async fn take_step(&self, step: ReplacementStep, replacement: Replacement) -> Result<StepProgress, StepError> {
        self.take_step_preferring(step, replacement, || None).await
    }

    /// As [`take_step`](Self::take_step). If the step removes this leader, `successor` names the voter that should lead
    /// next. Otherwise Raft chooses one without knowing which replicas are damaged or unfit.
    ///
    /// # Errors
    /// As [`take_step`](Self::take_step).
    pub async fn take_step_preferring(
        &self,
        step: ReplacementStep,
        replacement: Replacement,
        successor: impl FnOnce() -> Option<ReplicaId>,
    ) -> Result<StepProgress, StepError> {
        let taking = async {
            self.complete_joint().await?;
            match step {
                ReplacementStep::Add => self.step_add(replacement).await,
                ReplacementStep::CatchUp => self.step_catch_up(replacement).await,
                ReplacementStep::Switch => self.step_switch(replacement, successor).await,
                ReplacementStep::TakeBack => self.step_take_back(replacement).await,
            }
        };
        tokio::time::timeout(STEP_TIMEOUT, taking)
            .await
            .map_err(|_| StepError::Unknown(format!("no majority responded within {STEP_TIMEOUT:?}")))?
    }

    fn view(&self) -> Result<View, StepError> {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        if metrics.state != ServerState::Leader {
            let leader = metrics.current_leader;
            let nodes = metrics.membership_config.membership();
            return Err(StepError::NotLeader { leader: leader.and_then(|leader| nodes.get_node(&leader).copied()) });
        }
        let heard = metrics.heartbeat.iter().flatten();
        Ok(View {
            members: GroupMembers::of(&metrics.membership_config, metrics.local_committed),
            membership: *metrics.membership_config.log_id(),
            term: metrics.current_term,
            end: metrics.last_log_index.map_or(0, |index| index + 1),
            committed_end: metrics.local_committed.map_or(0, |id| id.index + 1),
            matched: metrics.replication.clone().unwrap_or_default(),
            answered: heard.filter_map(|(id, at)| Some((*id, **at.as_ref()?))).collect(),
        })
    }

    /// Changes the membership, unless membership or term have changed since `view`.
    async fn change(&self, view: &View, change: ChangeMembers<ReplicaId, NodeId>) -> Result<StepProgress, StepError> {
        let conditions = [
            Precondition::LastMembershipLogId { last_membership_log_id: view.membership },
            Precondition::CommittedLeaderId { committed_leader_id: view.term.into() },
        ];
        match self.raft().change_membership_if(change, false, conditions).await {
            Ok(changed) => {
                let is_removed = changed.membership.as_ref().is_some_and(|now| now.get_node(&self.id()).is_none());
                if is_removed && !self.has_timers() {
                    self.step_down(changed.log_id);
                }
                Ok(StepProgress::Done)
            }
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(StepError::NotLeader { leader: forward.leader_node })
            }
            Err(RaftError::APIError(error)) => Err(StepError::Unknown(error.to_string())),
            Err(RaftError::Fatal(fatal)) => Err(StepError::Stopped(fatal.to_string())),
        }
    }

    /// Waits for a committed membership: another leader may still take back an uncommitted one.
    async fn committed_view(&self) -> Result<View, StepError> {
        let mut metrics = self.raft().metrics();
        loop {
            let view = self.view()?;
            if view.members.committed {
                return Ok(view);
            }
            metrics.changed().await.map_err(|_| StepError::Stopped("it is shutting down".to_owned()))?;
        }
    }

    async fn complete_joint(&self) -> Result<(), StepError> {
        let view = self.committed_view().await?;
        if view.members.joint {
            let voters = view.members.voters.keys().copied().collect();
            self.change(&view, ChangeMembers::ReplaceAllVoters(voters)).await?;
        }
        Ok(())
    }

    async fn step_add(&self, replacement: Replacement) -> Result<StepProgress, StepError> {
        let view = self.committed_view().await?;
        match replacement.add {
            Some((replica, node)) if !view.members.has(replica) => {
                self.change(&view, ChangeMembers::AddNodes(BTreeMap::from([(replica, node)]))).await
            }
            _ => Ok(StepProgress::Done),
        }
    }

    async fn step_catch_up(&self, replacement: Replacement) -> Result<StepProgress, StepError> {
        let view = self.committed_view().await?;
        let Some((replica, _)) = replacement.add else { return Ok(StepProgress::Done) };
        // In an idle partition only the response to a heartbeat shows that the new replica is alive.
        self.heartbeat().await;
        if view.members.voters.contains_key(&replica) {
            return Ok(StepProgress::Done);
        }
        if !view.members.has(replica) {
            return Err(StepError::Refused(format!("replica {replica} is not a member; add it first")));
        }
        Ok(view.progress_of(replica))
    }

    async fn step_switch(
        &self,
        replacement: Replacement,
        successor: impl FnOnce() -> Option<ReplicaId>,
    ) -> Result<StepProgress, StepError> {
        let view = self.committed_view().await?;
        let mut voters: BTreeSet<ReplicaId> = view.members.voters.keys().copied().collect();
        let now = voters.clone();
        if let Some((replica, _)) = replacement.add
            && voters.insert(replica)
        {
            if !view.members.has(replica) {
                return Err(StepError::Refused(format!("replica {replica} is not a member; add it first")));
            }
            // The new replica may have died since it caught up. As a voter it would hold up commits.
            self.heartbeat().await;
            if let waiting @ StepProgress::Waiting { .. } = view.progress_of(replica) {
                return Ok(waiting);
            }
        }
        if let Some(replica) = replacement.drop {
            voters.remove(&replica);
        }
        if voters == now {
            return Ok(StepProgress::Done);
        }
        if voters.is_empty() {
            return Err(StepError::Refused("the last replica cannot be removed".to_owned()));
        }
        if !self.hears_majority_of(&voters).await? {
            // The change would block all appends until other replicas are back, and it could not be undone.
            return Ok(StepProgress::Waiting { matched: 0, end: view.end });
        }
        // A leader that is to be removed hands over first, which is faster than an election. A lone voter cannot.
        if replacement.drop == Some(self.id()) && now.len() > 1 {
            let has_preferred_taken_over = match successor() {
                Some(to) => self.hand_over_if_it_keeps_up(to).await,
                None => false,
            };
            if has_preferred_taken_over || self.hand_over().await {
                return Err(StepError::NotLeader { leader: None });
            }
        }
        self.change(&view, ChangeMembers::ReplaceAllVoters(voters)).await
    }

    /// Returns true if a majority of these replicas responds now.
    async fn hears_majority_of(&self, voters: &BTreeSet<ReplicaId>) -> Result<bool, StepError> {
        let asked = InstantOf::<TypeConfig>::now();
        self.heartbeat().await;
        let mut metrics = self.raft().metrics();
        loop {
            let view = self.view()?;
            let is_there = |voter: &&ReplicaId| {
                **voter == self.id() || view.answered.get(*voter).is_some_and(|sent| *sent >= asked)
            };
            if 2 * voters.iter().filter(is_there).count() > voters.len() {
                return Ok(true);
            }
            let left = self.transport().extended(MAJORITY_WITHIN).saturating_sub(asked.elapsed());
            match tokio::time::timeout(left, metrics.changed()).await {
                Ok(changed) => changed.map_err(|_| StepError::Stopped("it is shutting down".to_owned()))?,
                Err(_) => return Ok(false),
            }
        }
    }

    async fn step_take_back(&self, replacement: Replacement) -> Result<StepProgress, StepError> {
        // Earlier steps may still wait in Raft's queue. They are taken before this returns.
        self.linearize().await?;
        let view = self.committed_view().await?;
        match replacement.add {
            Some((replica, _)) if view.members.voters.contains_key(&replica) => Ok(StepProgress::TooLate),
            Some((replica, _)) if view.members.has(replica) => {
                self.change(&view, ChangeMembers::RemoveNodes(BTreeSet::from([replica]))).await
            }
            _ => Ok(StepProgress::Done),
        }
    }
}
