//! Elects partition leaders: when a leader is gone, this node's replicas stand for election, the replica with the
//! longest log first.
//!
//! A leader is gone if a majority of the voters' nodes suspects its node, if its node reports that its replica does not
//! lead, or if it was this node's own replica before a restart. The replicas then stand in the order of their
//! [`Rank`], and each node has a limited number of elections in progress.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures::future::join_all;
use quorate_cluster_config::{NodeId, ReplicaId};
use quorate_protocol::ReplicaRole;
use quorate_raft::{Ballot, Members, PartitionReplica, RaftReplica, Role, Watcher, last_tick};
use tokio::time::Instant;

use super::ranking::{self, Rank, is_electable};
use crate::{
    JoinedNode,
    health::{
        node_status::NodeStatus,
        partition_changes::{Changed, Reader},
    },
    registry::schedule::{CHECKS_PER_ROUND_MAX, Due, RoundRobin},
};

/// The interval of the loop while all partitions have leaders. When the suspects change, it runs immediately.
const INTERVAL: Duration = Duration::from_millis(500);
/// The interval while some partitions have no leader.
const URGENT_INTERVAL: Duration = Duration::from_millis(50);
/// The time for which a leader's node must report that its replica does not lead before the leader counts as gone.
const GRACE: Duration = Duration::from_millis(300);
/// The time allowed for an election in progress, in addition to that of its writes.
const ELECTION_MAX: Duration = Duration::from_secs(1);
/// The random time that is added to it. It doubles with each consecutive failed election, this many times at most.
const ELECTION_SPREAD: Duration = Duration::from_millis(500);
const DOUBLINGS_MAX: u32 = 3;
/// A failed candidate whose log is behind waits for this many election timeouts. In openraft, a voter with a longer log
/// does not adopt the candidate's term, so it needs two elections to get ahead of it.
const TIMEOUTS_WHEN_BEHIND: u32 = 3;
/// An election takes this many consecutive writes: the candidate and a voter each save the vote, and then its result.
const WRITES_PER_ELECTION: u32 = 4;
/// The most time allowed for each of them, so that a disk that hung once does not delay the next election for long.
const WRITE_TIME_MAX: Duration = Duration::from_secs(2);
/// A status that is requested this soon after the vote may predate it.
const STATUS_AFTER: Duration = Duration::from_millis(450);
/// The delay before a replica stands for election, per replica ranked ahead of it.
const RANK_DELAY: Duration = Duration::from_millis(300);
/// The round trips that are added to that delay and to [`GRACE`]: one node may notice the loss half a round trip after
/// the other, and its request for a vote takes another half.
const NOTICE_ROUND_TRIPS: u32 = 2;
/// The longest time that a replica waits for a node ahead of it that is busy with other elections.
const BUSY_WAIT_MAX: Duration = Duration::from_secs(30);
/// The maximum number of this node's elections in progress. With more, they would time out in the queues of the voters.
const ELECTIONS_MAX: usize = 256;
/// The interval between two attempts of one replica; up to [`RETRY_SPREAD`] is added.
const RETRY: Duration = Duration::from_millis(600);
const RETRY_SPREAD: Duration = Duration::from_millis(400);
/// The interval at which each leader checks whether its followers may have missed its commit position, and sends it.
const HEARTBEAT: Duration = Duration::from_secs(60);

/// The known state of the leader that one replica follows.
#[derive(Debug)]
struct Watch {
    /// The replica's vote, and the time at which this node first saw it.
    ballot: Ballot,
    since: Instant,
    /// The time since which the leader's node has reported that its replica does not lead.
    denied_since: Option<Instant>,
    /// The time since which its leader has been gone.
    gone_since: Option<Instant>,
    /// Its rank, and the time at which the other nodes were queried for it.
    rank: Option<(Rank, Instant)>,
    /// The additional time that it leaves to the first of them.
    head_start: Duration,
    /// The earliest time of its next attempt.
    next_attempt: Instant,
    /// The time of its last attempt, with this ballot or for it.
    last_attempt: Option<Instant>,
    /// The number of consecutive terms before this one that had no leader.
    failures: u32,
    /// The time after which an election in this term counts as failed.
    election_timeout: Duration,
}

/// The elections of one node.
///
/// Invariant: every running replica is in `unsettled`, or will be checked again when something that concerns it
/// changes. So the cost of an iteration does not depend on the number of idle replicas.
#[derive(Debug)]
struct Elections {
    watched: HashMap<ReplicaId, Watch>,
    /// The replicas that are checked in every iteration: see [`is_settled`].
    unsettled: BTreeSet<ReplicaId>,
    due: Due,
    /// The change counter of the failure detector at the last check.
    detector_changes: Option<u64>,
    heartbeats: RoundRobin,
    suspects_before: Vec<NodeId>,
    /// For each node, the last time that one of its replicas stood to replace a leader that was gone.
    progress: HashMap<NodeId, Instant>,
}

/// Starts elections for this node's replicas whose leaders are gone, until the node stops.
pub(crate) async fn elect_leaders(joined: Arc<JoinedNode>) {
    let mut elections = Elections::new();
    let mut changed = joined.detector.changed();
    loop {
        let pause = if elections.is_waiting() { URGENT_INTERVAL } else { INTERVAL };
        tokio::select! {
            () = tokio::time::sleep_until(last_tick(pause) + pause) => {}
            // The detector lives as long as the node.
            _ = changed.changed() => {}
        }
        elections.retry_returned_nodes(&joined).await;
        elections.check(&joined);
        elections.rank(&joined).await;
        elections.stand(&joined);
        elections.send_heartbeats(&joined).await;
    }
}

impl Elections {
    fn new() -> Self {
        Self {
            watched: HashMap::new(),
            unsettled: BTreeSet::new(),
            due: Due::new(Watcher::Elections),
            detector_changes: None,
            heartbeats: RoundRobin::new(HEARTBEAT, usize::MAX),
            suspects_before: Vec::new(),
            progress: HashMap::new(),
        }
    }

    /// Returns the replicas that are not settled, with the known state of their leaders.
    fn unsettled(&self) -> impl Iterator<Item = (ReplicaId, &Watch)> {
        self.unsettled.iter().filter_map(|replica| Some((*replica, self.watched.get(replica)?)))
    }

    fn is_waiting(&self) -> bool {
        self.unsettled().any(|(replica, watch)| {
            let votes = watch.ballot.voters.contains_key(&replica);
            watch.gone_since.is_some() || watch.denied_since.is_some() || votes && !watch.ballot.is_elected()
        })
    }

    /// Finds the replicas whose leaders are gone. Checks only those for which the result may have changed.
    fn check(&mut self, joined: &JoinedNode) {
        let detector_changes = Some(*joined.detector.changed().borrow());
        let has_same_suspects = std::mem::replace(&mut self.detector_changes, detector_changes) == detector_changes;
        let mut due = self.due.take(&joined.replicas, std::time::Instant::now()).all();
        due.extend(&self.unsettled);
        match joined.replicas.partition_changes.take(Reader::Elections) {
            Changed::Listed(partitions) if has_same_suspects => {
                let replicas = partitions.into_iter().flat_map(|partition| joined.replicas.running_of(partition));
                due.extend(replicas.map(|replica| replica.raft().id()));
            }
            _ => due.extend(joined.replicas.ids()),
        }
        for id in due {
            match joined.replicas.running(id) {
                Some(replica) => self.check_replica(joined, replica.raft()),
                None => {
                    if let Some(watch) = self.watched.remove(&id) {
                        joined.shared_groups.replace(&watch.ballot.voters, &Members::new());
                    }
                    self.unsettled.remove(&id);
                }
            }
        }
    }

    /// Determines whether the leader of a replica is gone. Also makes a local leader reject proposals while it cannot
    /// reach a majority.
    fn check_replica(&mut self, joined: &JoinedNode, replica: &RaftReplica) {
        let us = joined.identity.node;
        let now = Instant::now();
        let watch = self.watched.entry(replica.id()).or_insert_with(|| Watch::new(joined, replica, None, now));
        if !replica.is_current(&watch.ballot) {
            let was_waiting = watch.gone_since.is_some() && watch.ballot.is_elected();
            *watch = Watch::new(joined, replica, Some(watch), now);
            if let Some(candidate) = watch.ballot.node().filter(|_| was_waiting) {
                self.progress.insert(candidate, now);
            }
        }
        let ballot = &watch.ballot;
        replica.set_lacks_quorum(ballot.role == Role::Leader && !joined.detector.reaches_majority(us, &ballot.quorums));
        let leader = ballot.node().filter(|_| ballot.is_elected());
        let report = leader.map(|node| report_of(joined, node, ballot, watch.since));
        watch.denied_since = if report == Some(Report::DoesNotLead) { watch.denied_since.or(Some(now)) } else { None };
        if is_gone(joined, replica.id(), watch) {
            watch.gone_since.get_or_insert(now);
        } else {
            watch.gone_since = None;
            watch.rank = None;
        }
        match is_settled(joined, replica.id(), watch, report) {
            true => self.unsettled.remove(&replica.id()),
            false => self.unsettled.insert(replica.id()),
        };
    }

    /// Ranks the replicas whose leaders are gone.
    async fn rank(&mut self, joined: &JoinedNode) {
        let unranked = self.unsettled().filter(|(_, watch)| watch.gone_since.is_some() && watch.rank.is_none());
        let unranked: Vec<_> = unranked.map(|(id, watch)| (id, &watch.ballot)).collect();
        let ranks = ranking::rank(joined, &unranked).await;
        let now = Instant::now();
        for (id, rank) in ranks {
            let Some(watch) = self.watched.get_mut(&id) else { continue };
            if rank.is_behind && watch.is_candidate(id) {
                watch.next_attempt =
                    watch.next_attempt.max(watch.since + watch.election_timeout * TIMEOUTS_WHEN_BEHIND);
            }
            watch.rank = Some((rank, now));
        }
    }

    /// Starts the elections that are due, as far as [`ELECTIONS_MAX`] allows.
    fn stand(&mut self, joined: &JoinedNode) {
        let now = Instant::now();
        self.progress.retain(|_, at| now < *at + BUSY_WAIT_MAX);
        let rank_delay = joined.delays.with_round_trips(RANK_DELAY, NOTICE_ROUND_TRIPS);
        let is_due = |watch: &Watch| watch.due(rank_delay, &self.progress).is_some_and(|due| due <= now);
        let due = self.unsettled().filter(|(_, watch)| is_due(watch));
        // First attempts come first, so that elections that cannot succeed do not block the others. Then those for
        // which the other nodes wait.
        let mut due: Vec<_> = due.map(|(id, watch)| (watch.failures, watch.last_attempt, watch.place(), id)).collect();
        due.sort_unstable();
        let in_progress = self.unsettled().filter(|(id, watch)| watch.is_standing(*id, now)).count();
        for (.., id) in due.into_iter().take(ELECTIONS_MAX.saturating_sub(in_progress)) {
            let Some(watch) = self.watched.get_mut(&id) else { continue };
            watch.last_attempt = Some(now);
            watch.next_attempt = now + joined.delays.extended(RETRY) + RETRY_SPREAD.mul_f64(rand::random::<f64>());
            // The others' logs may have grown by the next time.
            watch.rank = None;
            let Some(replica) = joined.replicas.running(id) else { continue };
            let ballot = watch.ballot.clone();
            tracing::debug!(replica = %id, term = ballot.term(), had_leader = ballot.is_elected(), "starting an election");
            joined.elections.fetch_add(1, Relaxed);
            tokio::spawn(async move { replica.raft().stand(&ballot).await });
        }
    }

    /// Makes leaders immediately retry replicas on nodes that are no longer suspected.
    async fn retry_returned_nodes(&mut self, joined: &JoinedNode) {
        let suspects: Vec<NodeId> = joined.detector.suspects().iter().copied().collect();
        let before = std::mem::replace(&mut self.suspects_before, suspects.clone());
        let back: Vec<NodeId> = before.into_iter().filter(|node| !suspects.contains(node)).collect();
        if back.is_empty() {
            return;
        }
        // Concurrently, since some may hang.
        join_all(joined.replicas.all_running().iter().map(|replica| {
            let members = replica.raft().members();
            let there = members.voters.iter().chain(&members.learners).filter(|(_, node)| back.contains(node));
            replica.raft().retry(there.map(|(replica, _)| *replica).collect())
        }))
        .await;
    }

    /// Spreads the heartbeats of all leaders over [`HEARTBEAT`], and skips most of those that seem unnecessary: nine in
    /// ten, and more on a node with many replicas.
    async fn send_heartbeats(&mut self, joined: &JoinedNode) {
        let chance = 0.1 / joined.replicas.count().div_ceil(CHECKS_PER_ROUND_MAX).max(1) as f64;
        for id in self.heartbeats.take(&joined.replicas, std::time::Instant::now()) {
            let Some(replica) = joined.replicas.running(id) else { continue };
            if replica.raft().status().role == Role::Leader
                && (rand::random_bool(chance) || !followers_are_current(joined, &replica))
            {
                replica.raft().heartbeat().await;
            }
        }
    }
}

impl Watch {
    /// Creates the state that replaces `previous`, and updates the node's partners.
    fn new(joined: &JoinedNode, replica: &RaftReplica, previous: Option<&Self>, now: Instant) -> Self {
        let ballot = replica.ballot();
        joined
            .shared_groups
            .replace(previous.map_or(&Members::new(), |previous| &previous.ballot.voters), &ballot.voters);
        let failures = previous
            .filter(|previous| !previous.ballot.is_elected())
            .map_or(0, |previous| previous.failures.saturating_add(u32::from(ballot.term() > previous.ballot.term())));
        let writes = replica.vote_write_time().min(WRITE_TIME_MAX) * WRITES_PER_ELECTION;
        let spread = ELECTION_SPREAD * (1 << failures.min(DOUBLINGS_MAX));
        let election_timeout = joined.delays.extended(ELECTION_MAX) + writes + spread.mul_f64(rand::random());
        // The vote is split again unless the first candidate's request arrives before the second stands, even if its
        // writes take twice as long. The write time of an elected ballot may be months old.
        let head_start = if ballot.is_elected() { Duration::ZERO } else { 2 * writes };
        let is_candidate = !ballot.is_elected() && ballot.candidate() == replica.id();
        let last_attempt = previous.and_then(|previous| previous.last_attempt).filter(|_| is_candidate);
        Self {
            ballot,
            since: now,
            denied_since: None,
            gone_since: None,
            rank: None,
            head_start,
            next_attempt: now,
            last_attempt,
            failures,
            election_timeout,
        }
    }

    /// Returns true if the local replica `id` has asked for votes in this term, and has not won.
    fn is_candidate(&self, id: ReplicaId) -> bool {
        !self.ballot.is_elected() && self.ballot.candidate() == id
    }

    /// Returns true if an election that this task has started for the local replica `id` is in progress. Those of new
    /// partitions and of transfers do not count, because they must not delay a failover.
    fn is_standing(&self, id: ReplicaId, now: Instant) -> bool {
        let until = if self.is_candidate(id) { self.since + self.election_timeout } else { self.next_attempt };
        self.last_attempt.is_some() && now < until
    }

    fn place(&self) -> Option<u32> {
        self.rank.as_ref().map(|(rank, _)| rank.place)
    }

    /// Returns the time at which the replica stands, if its leader is gone. A node ahead of it may have more elections
    /// than it runs at once, so the wait starts again with each `progress` of such a node.
    fn due(&self, rank_delay: Duration, progress: &HashMap<NodeId, Instant>) -> Option<Instant> {
        let (rank, ranked) = self.rank.as_ref()?;
        let busy = rank.ahead.iter().filter_map(|node| progress.get(node)).max();
        let waits_from = *busy.unwrap_or(ranked).clamp(ranked, &(*ranked + BUSY_WAIT_MAX));
        Some((waits_from + rank_delay * rank.place + self.head_start * rank.place.min(1)).max(self.next_attempt))
    }
}

/// Returns true if the nodes of all other replicas report the same term and offsets as this leader has.
fn followers_are_current(joined: &JoinedNode, leader: &PartitionReplica) -> bool {
    let ours = (leader.term(), leader.log_start_offset(), leader.high_watermark());
    let is_current = |(replica, node): (&ReplicaId, &NodeId)| {
        let reported = |_, status: &NodeStatus| {
            status.replicas.get(*replica).map(|of| (of.term, of.log_start_offset, of.high_watermark))
        };
        *replica == leader.raft().id() || joined.peer_statuses.with_status(*node, reported).flatten() == Some(ours)
    };
    let members = leader.raft().members();
    !leader.has_hidden_progress() && members.voters.iter().chain(&members.learners).all(is_current)
}

/// Returns true if the replica's leader is gone, as far as this node knows, and the replica may stand for election.
fn is_gone(joined: &JoinedNode, replica: ReplicaId, watch: &Watch) -> bool {
    let Watch { ballot, since, denied_since, .. } = watch;
    let us = joined.identity.node;
    let known = since.elapsed();
    if !is_electable(joined, replica, ballot) || !matches!(ballot.role, Role::Follower | Role::Candidate) {
        return false;
    }
    if !joined.detector.reaches_majority(us, &ballot.quorums) {
        return false;
    }
    let lost = |node| joined.detector.is_lost(node, us, &ballot.quorums, Instant::now());
    let lost = ballot.node().is_some_and(lost);
    if !ballot.is_elected() {
        // An election is under way, or has failed.
        return lost || known >= watch.election_timeout && !has_leader(joined, replica, ballot);
    }
    if ballot.candidate() == replica {
        // This replica led before its node was restarted.
        return true;
    }
    match ballot.node() {
        Some(_) if lost => true,
        // The leader's node was removed, or is not known here yet.
        Some(node) if node != us && !joined.detector.knows(node) => known >= joined.delays.extended(ELECTION_MAX),
        Some(_) => denied_since.is_some_and(|denied_since| {
            denied_since.elapsed() >= joined.delays.with_round_trips(GRACE, NOTICE_ROUND_TRIPS)
        }),
        // The leader is no longer in the Raft group.
        None => known >= joined.delays.extended(ELECTION_MAX),
    }
}

/// Returns true if the replica cannot stand for election until a change is reported: of the replica itself, of the
/// nodes and suspects, or of the leaders on other nodes. Until then it needs no further checks.
///
/// The passage of time alone can change the result while an election may fail, the leader is unknown, or its node is
/// suspected or has not confirmed yet that it leads.
fn is_settled(joined: &JoinedNode, replica: ReplicaId, watch: &Watch, report: Option<Report>) -> bool {
    let ballot = &watch.ballot;
    if watch.gone_since.is_some() || watch.denied_since.is_some() {
        return false;
    }
    match ballot.node().filter(|_| ballot.is_elected()) {
        // A damaged former leader waits for the reports of its peers.
        Some(node) if node == joined.identity.node => !ballot.unfit || ballot.role == Role::Leader,
        Some(node) => {
            report == Some(Report::Leads) && joined.detector.knows(node) && !joined.detector.suspects().contains(&node)
        }
        None => !ballot.voters.contains_key(&replica),
    }
}

/// The state of a leader, as reported by its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Report {
    Leads,
    /// It does not lead in that term.
    DoesNotLead,
    /// No status is known that is newer than the vote.
    Nothing,
}

fn report_of(joined: &JoinedNode, node: NodeId, ballot: &Ballot, since: Instant) -> Report {
    // A starved node is also late in updating its status.
    let current_from = since + joined.delays.with_round_trips_to(node, STATUS_AFTER, NOTICE_ROUND_TRIPS);
    let report = |requested: Instant, status: &NodeStatus| {
        let leader = status.replicas.get(ballot.candidate());
        match leader.is_some_and(|known| known.role == ReplicaRole::Leader && known.term >= ballot.term()) {
            true => Report::Leads,
            false if requested < current_from => Report::Nothing,
            false => Report::DoesNotLead,
        }
    };
    joined.peer_statuses.with_status(node, report).unwrap_or(Report::Nothing)
}

/// Returns true if another live node leads the partition in the ballot's term or later, although this replica has not
/// heard from it yet.
fn has_leader(joined: &JoinedNode, replica: ReplicaId, ballot: &Ballot) -> bool {
    let Some(partition) = joined.replicas.partition_of(replica) else { return false };
    let state = joined.metadata.state();
    let suspects = joined.detector.suspects();
    // Either the replica or the metadata may know of a newer membership.
    let voters = ballot.voters.iter().map(|(voter, node)| (*voter, *node));
    let mut others = voters.chain(state.assignments(partition).map(|placed| (placed.replica, placed.node)));
    others.any(|(other, node)| {
        let leads = |_, status: &NodeStatus| {
            status
                .replicas
                .get(other)
                .is_some_and(|known| known.role == ReplicaRole::Leader && known.term >= ballot.term())
        };
        !suspects.contains(&node)
            && joined.peer_statuses.is_up(node)
            && joined.peer_statuses.with_status(node, leads) == Some(true)
    })
}
