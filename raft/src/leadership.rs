//! Leadership transfers: when a node stops, when leaders are rebalanced, and when the leader's log is damaged.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{
            AtomicU64,
            Ordering::{AcqRel, Release},
        },
    },
    time::Duration,
};

use openraft::{Raft, ServerState, async_runtime::watch::WatchReceiver, raft::TransferLeaderRequest};
use quorate_cluster_config::{GroupId, ReplicaId};
use tokio::task::JoinHandle;

use crate::{
    changes::Change,
    replica::RaftReplica,
    state_machine::StateMachine,
    types::{LogId, TypeConfig},
};

/// Timeout for a follower to catch up before a leadership transfer.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);
/// Timeout for another replica to become leader after a transfer.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);
/// Timeout for the successor to sync its log.
const TAKE_UP_MAX: Duration = Duration::from_millis(500);
/// A follower that needs less than this for the entries that the leader had is keeping up. Under steady load, it may
/// never have all committed entries at once, but it gets the rest while the leader accepts no proposals.
const KEEPS_UP_WITHIN: Duration = Duration::from_millis(200);
/// Interval between checks of the followers' progress, which openraft reports only in its metrics.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

impl RaftReplica {
    /// Transfers leadership to the voter with the most complete log, if one is caught up. Returns true if another
    /// replica is known to lead afterward. Waits at most four seconds, extended by the measured delays.
    ///
    /// The leader accepts no proposals during the transfer; proposers receive a retryable error.
    pub async fn hand_over(&self) -> bool {
        match self.successor(None).await {
            Some(to) => self.hand_over_to(to).await,
            None => !self.leads(),
        }
    }

    /// As [`RaftReplica::hand_over`], but only to this voter, if it keeps up.
    pub async fn hand_over_if_it_keeps_up(&self, to: ReplicaId) -> bool {
        match self.successor(Some(to)).await {
            Some(to) => self.hand_over_to(to).await,
            None => !self.leads(),
        }
    }

    /// As [`RaftReplica::hand_over`], but to this voter immediately, without waiting for it to catch up.
    pub async fn hand_over_to(&self, to: ReplicaId) -> bool {
        self.start_transfer(to).await.unwrap_or(false)
    }

    /// Stops leading at once, and offers the leadership to a voter. Nothing waits for Raft, which a hung disk may have
    /// blocked: if the offer is not sent, the others hold an election.
    pub fn abdicate(&self, to: ReplicaId) {
        let status = self.status();
        // Not the role: a leader whose log has failed counts as stopped, but Raft runs until its next write.
        if status.leader == Some(self.id()) {
            self.abdicated().store(status.term, Release);
            self.notes().note(Change::Role);
            self.start_transfer(to);
        }
    }

    /// Offers the leadership to the best voter and becomes a learner, because the committed membership at `removal`
    /// lacks this leader. If that fails or is never called, the voters notice that their leader is no member, and hold
    /// an election.
    pub(crate) fn step_down(&self, removal: LogId) {
        let raft = self.raft().clone();
        let metrics = raft.metrics().borrow_watched().clone();
        let voters: Vec<ReplicaId> = metrics.membership_config.membership().voter_ids().collect();
        let others = voters.iter().filter(|voter| **voter != self.id());
        let to = metrics.replication.as_ref().and_then(|matched| successor(others, matched, None));
        tokio::spawn(async move {
            if let Some((to, _)) = to {
                drop(raft.trigger().transfer_leader(to).await);
                tokio::time::sleep(TAKE_UP_MAX).await;
            }
            drop(raft.trigger().refresh_server_state(Some(metrics.vote), Some(removal)).await);
        });
    }

    /// Runs a transfer in its own task. If it ended with a cancelled caller, a failure would go unnoticed, and this
    /// replica would remain a leader that accepts no proposals.
    pub(crate) fn start_transfer(&self, to: ReplicaId) -> JoinHandle<bool> {
        let timeout = self.transport().extended(HAND_OVER_MAX);
        let transfer = transfer(self.raft().clone(), self.group_id(), self.id(), to, self.abdicated().clone(), timeout);
        let notes = self.notes().clone();
        tokio::spawn(async move {
            let handed_over = transfer.await;
            notes.note(Change::Role);
            handed_over
        })
    }

    /// Returns the number of committed entries that a voter lacks, in this leader's view; `None` if this replica is not
    /// the leader.
    #[must_use]
    pub fn lag_of(&self, voter: ReplicaId) -> Option<u64> {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let end = |last: Option<LogId>| last.map_or(0, |last| last.index + 1);
        let matched = metrics.replication.as_ref()?.get(&voter).copied().flatten();
        Some(end(metrics.local_committed).saturating_sub(end(matched)))
    }

    fn leads(&self) -> bool {
        self.raft().metrics().borrow_watched().state == ServerState::Leader
    }

    /// Selects the best successor, or the voter `only`. Waits for a voter that has the whole log as of this call. After
    /// [`CATCH_UP_MAX`], a voter with all committed entries is sufficient.
    async fn successor(&self, only: Option<ReplicaId>) -> Option<ReplicaId> {
        let end = self.store().log().next_index();
        let began = tokio::time::Instant::now();
        let until = began + self.transport().extended(CATCH_UP_MAX);
        loop {
            if !self.leads() {
                return None;
            }
            let metrics = self.raft().metrics();
            let found = {
                let metrics = metrics.borrow_watched();
                let voters: Vec<ReplicaId> = metrics.membership_config.membership().voter_ids().collect();
                if voters.iter().all(|voter| *voter == self.id()) {
                    return None;
                }
                let others =
                    voters.iter().filter(|voter| **voter != self.id() && only.is_none_or(|only| only == **voter));
                let matched = metrics.replication.as_ref();
                let needed = metrics.local_committed.filter(|_| began.elapsed() >= KEEPS_UP_WITHIN);
                matched.and_then(|matched| successor(others, matched, needed))
            };
            let caught_up = found.filter(|(_, last)| last.is_some_and(|last| last.index + 1 >= end));
            if let Some((voter, _)) = caught_up.or(found.filter(|_| tokio::time::Instant::now() >= until)) {
                return Some(voter);
            }
            if tokio::time::Instant::now() >= until {
                return None;
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    /// Accepts a leadership transfer, or returns the reason for rejecting it. All replicas get the request, so that
    /// they vote for the successor.
    pub(crate) async fn accept_transfer(
        &self,
        mut request: TransferLeaderRequest<TypeConfig>,
    ) -> io::Result<Result<(), String>> {
        if *request.to_node_id() == self.id()
            && let Some(damage) = self.store().damage()
        {
            return Ok(Err(format!("its log is damaged: {damage}")));
        }
        // After a restart, openraft takes no entry for durable until it has appended one, which an idle partition never
        // does.
        let is_durable =
            |last: &LogId| self.store().holds(*last) && self.store().log().durable_through() >= Some(last.index);
        if request.last_log_id().is_some_and(is_durable) {
            request = TransferLeaderRequest::new(*request.from_leader(), *request.to_node_id(), None);
        }
        let taking = tokio::time::timeout(TAKE_UP_MAX, self.raft().handle_transfer_leader(request)).await;
        let Ok(taken) = taking else { return Ok(Err("its log was not synced to disk in time".to_owned())) };
        Ok(taken.map_err(io::Error::other)?.map_err(|error| error.to_string()))
    }
}

/// Transfers leadership; returns whether another replica is known to lead by then. openraft accepts no proposals from
/// this leader for the rest of its term, even if the transfer fails. In that case the term is recorded in `abdicated`.
async fn transfer(
    raft: Raft<TypeConfig, StateMachine>,
    group: GroupId,
    us: ReplicaId,
    to: ReplicaId,
    abdicated: Arc<AtomicU64>,
    timeout: Duration,
) -> bool {
    let mut metrics = raft.metrics();
    let term = metrics.borrow_watched().current_term;
    let handed = async {
        if raft.trigger().transfer_leader(to).await.is_err() {
            return;
        }
        loop {
            let leader = metrics.borrow_watched().current_leader;
            if leader.is_some_and(|leader| leader != us) || metrics.changed().await.is_err() {
                return;
            }
        }
    };
    if tokio::time::timeout(timeout, handed).await.is_ok() {
        return true;
    }
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    if metrics.state == ServerState::Leader && metrics.current_term == term && abdicated.swap(term, AcqRel) != term {
        tracing::warn!(
            %group,
            replica = %us,
            to_replica = %to,
            term,
            "the leadership transfer failed; another replica must start an election"
        );
    }
    false
}

/// The voter with the most complete log, if it has all committed entries. With any other successor there would be no
/// leader for longer than an election takes.
pub(crate) fn successor<'a>(
    others: impl Iterator<Item = &'a ReplicaId>,
    matched: &BTreeMap<ReplicaId, Option<LogId>>,
    committed: Option<LogId>,
) -> Option<(ReplicaId, Option<LogId>)> {
    let has = |voter: &ReplicaId| matched.get(voter).copied().flatten();
    let (last, voter) = others.map(|voter| (has(voter), *voter)).max()?;
    (last >= committed).then_some((voter, last))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;

    #[test]
    fn the_voter_with_most_of_the_log_succeeds_if_it_has_all_that_is_committed() {
        let at = |index| Some(log_id(2, index));
        let matched =
            BTreeMap::from([(1, at(9)), (2, at(4)), (3, at(7)), (4, None)].map(|(id, at)| (ReplicaId(id), at)));
        let choose = |others: &[u64], committed| {
            let others: Vec<_> = others.iter().copied().map(ReplicaId).collect();
            successor(others.iter(), &matched, committed).map(|(voter, _)| voter.0)
        };
        assert_eq!(choose(&[2, 3, 4], at(7)), Some(3));
        assert_eq!(choose(&[2, 3, 4], at(8)), None, "all lag");
        assert_eq!(choose(&[2, 4, 5], at(4)), Some(2));
        assert_eq!(choose(&[], at(4)), None, "there is nobody else");
    }
}
