//! Partition elections without election timers. The node detects lost leaders for all its partitions together, and
//! starts an election on the replica with the most complete log.
//!
//! *Safety* follows from Raft: a leader needs the votes of a majority whose logs are not ahead of its own. Only one
//! rule is waived: that a voter rejects candidates if it has recently heard from its leader. That rule prevents
//! unnecessary elections, not data loss. A replica starts an election only if its vote has not changed since the
//! [`Ballot`] was read.

use std::{
    sync::atomic::Ordering::{AcqRel, Acquire},
    time::Duration,
};

use openraft::{
    ServerState,
    async_runtime::watch::WatchReceiver,
    errors::RaftError,
    raft::{TransferLeaderRequest, VoteRequest, VoteResponse},
    vote::{RaftLeaderId, RaftVote},
};
use quorate_cluster_config::{NodeId, ReplicaId};
use serde::{Deserialize, Serialize};

use crate::{
    replica::RaftReplica,
    status::Role,
    types::{LogId, Members, TypeConfig, Vote},
};

/// Timeout for a replica to persist its own vote before it starts an election.
const VOTE_SAVED_WITHIN: Duration = Duration::from_millis(500);

/// Timeout for Raft to accept a command. Its queue fills up when the disk hangs.
const TRIGGER_MAX: Duration = Duration::from_millis(100);
/// Timeout for the first election attempt of a restarted leader.
const FIRST_TRY: Duration = Duration::from_millis(250);

/// The end of a log. A replica may vote for a candidate whose log is at least as up to date as its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogTail {
    /// The term of the last entry.
    pub term: u64,
    /// One past its index.
    pub end: u64,
}

/// A snapshot of a replica's vote and membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ballot {
    vote: Vote,
    /// The log id of the membership that the voters are from.
    membership: Option<LogId>,
    /// The replica's role.
    pub role: Role,
    /// The voters. During a change: those before it and those after it.
    pub voters: Members,
    /// The sets of voters that each need a majority: one set, or two during a change.
    pub quorums: Vec<Members>,
    /// True if this replica must leave elections to intact voters: its log is damaged and there are other voters.
    pub unfit: bool,
    leader_node: Option<NodeId>,
}

impl Ballot {
    /// The term the replica is in.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.vote.leader_id().term()
    }

    /// The replica that it votes for or follows.
    #[must_use]
    pub fn candidate(&self) -> ReplicaId {
        *RaftLeaderId::node_id(self.vote.leader_id())
    }

    /// Returns true if a replica is the only voter.
    fn is_alone(&self, replica: ReplicaId) -> bool {
        self.voters.len() == 1 && self.voters.contains_key(&replica)
    }

    /// Returns true if the [`Ballot::candidate`] was elected, in this replica's view.
    #[must_use]
    pub fn is_elected(&self) -> bool {
        RaftVote::is_committed(&self.vote)
    }

    /// The node of the [`Ballot::candidate`], if that is a member.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        self.leader_node
    }
}

impl RaftReplica {
    /// Returns true if a ballot is still up to date; cheaper than taking a new one.
    #[must_use]
    pub fn is_current(&self, ballot: &Ballot) -> bool {
        let metrics = self.raft().server_metrics();
        let metrics = metrics.borrow_watched();
        let same = metrics.vote == ballot.vote && *metrics.membership_config.log_id() == ballot.membership;
        same && self.role_now(metrics.state, ballot.term()) == ballot.role
            && (self.store().damage().is_some() && !ballot.is_alone(self.id())) == ballot.unfit
    }

    fn role_now(&self, state: ServerState, term: u64) -> Role {
        if self.store().log().failure().is_some() { Role::Stopped } else { self.role_in(state, term) }
    }

    /// Returns this replica's current vote and membership.
    #[must_use]
    pub fn ballot(&self) -> Ballot {
        let metrics = self.raft().server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let node_of = |replica: &ReplicaId| membership.get_node(replica).copied();
        let voters: Members = membership.voter_ids().filter_map(|voter| Some((voter, node_of(&voter)?))).collect();
        let of_config = |config: &std::collections::BTreeSet<ReplicaId>| {
            config.iter().filter_map(|voter| Some((*voter, node_of(voter)?))).collect()
        };
        let quorums: Vec<Members> = membership.get_joint_config().iter().map(of_config).collect();
        let vote = metrics.vote;
        let ballot = Ballot {
            vote,
            membership: *metrics.membership_config.log_id(),
            role: self.role_now(metrics.state, vote.leader_id().term()),
            leader_node: node_of(RaftLeaderId::node_id(vote.leader_id())),
            unfit: false,
            voters,
            quorums,
        };
        let unfit = self.store().damage().is_some() && !ballot.is_alone(self.id());
        Ballot { unfit, ..ballot }
    }

    /// Returns the time that this replica took to make its last vote durable.
    #[must_use]
    pub fn vote_write_time(&self) -> Duration {
        self.store().vote_write_time()
    }

    /// Returns the end of this replica's log.
    #[must_use]
    pub fn log_tail(&self) -> LogTail {
        // Not from the metrics, which openraft may update only after it has acknowledged an entry.
        self.store()
            .last_log_id()
            .map_or_else(LogTail::default, |id| LogTail { term: id.leader_id.term, end: id.index + 1 })
    }

    /// Starts an election, if this replica's vote is still the one in the ballot. Returns once the votes are requested.
    pub async fn stand(&self, ballot: &Ballot) {
        if ballot.is_elected() && ballot.candidate() == self.id() {
            // This replica led before it restarted, and its saved vote still says so. Voters that follow another
            // leader, or run version 0.1.0, reject the first attempt. The second attempt is a leadership transfer,
            // which they accept.
            drop(tokio::time::timeout(TRIGGER_MAX, self.raft().trigger().elect(false)).await);
            tokio::time::sleep(self.transport().extended(FIRST_TRY)).await;
            let now = self.ballot();
            if now.is_elected() || now.candidate() != self.id() {
                return;
            }
            return self.stand_as(&now).await;
        }
        self.stand_as(ballot).await;
    }

    async fn stand_as(&self, ballot: &Ballot) {
        let request = TransferLeaderRequest::new(ballot.vote, self.id(), None);
        let standing = tokio::time::timeout(VOTE_SAVED_WITHIN, self.raft().handle_transfer_leader(request)).await;
        if !matches!(standing, Ok(Ok(Ok(())))) {
            tracing::debug!(replica = %self.id(), ?standing, "failed to start an election");
        }
    }

    /// Handles a request for this replica's vote.
    ///
    /// openraft waives the lease only for a transfer from the very leader that the voter follows. A candidate that has
    /// missed a term or is retrying cannot name it, and the lease of a partition never expires. Any transfer therefore
    /// counts as one from that leader. This is safe because no read relies on a lease.
    pub(crate) async fn vote(
        &self,
        mut request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>> {
        if let Some(from) = &mut request.leadership_transfer_from {
            *from = self.raft().with_raft_state(|state| *state.vote_ref()).await?;
        }
        self.raft().vote(request).await
    }

    /// As the leader, sends a heartbeat: followers learn how far the log is committed, and the leader learns which
    /// followers respond.
    pub async fn heartbeat(&self) {
        drop(tokio::time::timeout(TRIGGER_MAX, self.raft().trigger().heartbeat()).await);
    }

    /// Makes this replica reject proposals while it leads without reaching a majority, or accept them again.
    pub fn set_lacks_quorum(&self, lacks_quorum: bool) {
        if self.lacks_quorum().swap(lacks_quorum, AcqRel) != lacks_quorum {
            tracing::debug!(replica = %self.id(), lacks_quorum, "this leader has lost or regained contact with a majority");
        }
    }

    /// Returns true if this replica leads without reaching a majority: the others may have elected a new leader.
    #[must_use]
    pub fn leads_without_quorum(&self) -> bool {
        self.lacks_quorum().load(Acquire)
    }

    /// As the leader, retries unreachable replicas immediately instead of after their backoff.
    pub async fn retry(&self, replicas: Vec<ReplicaId>) {
        let metrics = self.raft().server_metrics();
        if metrics.borrow_watched().state == ServerState::Leader {
            drop(tokio::time::timeout(TRIGGER_MAX, self.raft().trigger().reset_backoff(replicas)).await);
        }
    }
}
