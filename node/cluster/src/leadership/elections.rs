//! Elects partition leaders: when a leader is gone, this node's replicas stand for election, the replica with the
//! longest log first.
//!
//! A leader is gone if a majority of the voters' nodes suspects its node, if its node reports that its replica does not
//! lead, or if it was this node's own replica before a restart. Before a replica stands for election, its node queries
//! the tails of the other logs: a replica whose log is behind cannot win, and only delays the others.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures::future::join_all;
use quorate_cluster_config::{GroupId, NodeId, PartitionId, ReplicaId};
use quorate_protocol::ReplicaRole;
use quorate_raft::{Ballot, LogTail, PartitionReplica, RaftReplica, Role, Watcher, last_tick};
use tokio::time::Instant;

use crate::{
    Member,
    peers::{Fitness, NodeStatus},
    registry::schedule::{Due, RoundRobin},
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
/// A failed candidate whose log is behind waits for this many election timeouts. In openraft, a voter with a longer log does not
/// adopt the candidate's term, so it needs two elections to get ahead of it.
const TIMEOUTS_WHEN_BEHIND: u32 = 3;
/// An election takes this many consecutive writes: the candidate and a voter each save the vote, and then its result.
const WRITES_PER_ELECTION: u32 = 4;
/// The most time allowed for each of them, so that a disk that hung once does not delay the next election for long.
const WRITE_TIME_MAX: Duration = Duration::from_secs(2);
/// A status that arrives this soon after the vote may predate it.
const STATUS_AFTER: Duration = Duration::from_millis(450);
/// The delay before a replica stands for election, per replica ranked ahead of it.
const RANK_DELAY: Duration = Duration::from_millis(300);
/// The timeout for the other nodes to report their log tails.
const TAILS_TIMEOUT: Duration = Duration::from_millis(150);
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
    doubt: Option<Instant>,
    /// The time since which its leader has been gone.
    gone: Option<Instant>,
    /// The number of replicas ranked ahead of this one; `None` until the other nodes have been queried.
    rank: Option<u32>,
    /// The additional time that it leaves to the first of them.
    head_start: Duration,
    /// The earliest time of its next attempt.
    next: Instant,
    /// The number of consecutive terms before this one that had no leader.
    failures: u32,
    /// The time after which an election in this term counts as failed.
    election_timeout: Duration,
}

/// The elections of one node.
#[derive(Debug)]
struct Elections {
    watched: HashMap<ReplicaId, Watch>,
    /// The replicas that are checked in every iteration: see [`is_settled`].
    unsettled: BTreeSet<ReplicaId>,
    due: Due,
    /// The inputs of the last check: the change counters of the failure detector and of the reported leaders.
    outlook: Option<(u64, u64)>,
    heartbeats: RoundRobin,
    suspects_before: Vec<NodeId>,
}

/// Starts elections for this node's replicas whose leaders are gone, until the node stops.
pub(crate) async fn elect_leaders(member: Arc<Member>) {
    let mut elections = Elections::new();
    let mut changed = member.detector.changed();
    loop {
        let pause = if elections.is_waiting() { URGENT_INTERVAL } else { INTERVAL };
        tokio::select! {
            () = tokio::time::sleep_until(last_tick(pause) + pause) => {}
            // The detector lives as long as the member.
            _ = changed.changed() => {}
        }
        elections.retry_those_back(&member).await;
        elections.check(&member);
        elections.rank(&member).await;
        elections.stand(&member);
        elections.send_heartbeats(&member).await;
    }
}

impl Elections {
    fn new() -> Self {
        Self {
            watched: HashMap::new(),
            unsettled: BTreeSet::new(),
            due: Due::new(Watcher::Elections),
            outlook: None,
            heartbeats: RoundRobin::new(HEARTBEAT),
            suspects_before: Vec::new(),
        }
    }

    /// Returns the replicas that are not settled, with the known state of their leaders.
    fn unsettled(&self) -> impl Iterator<Item = (ReplicaId, &Watch)> {
        self.unsettled.iter().filter_map(|replica| Some((*replica, self.watched.get(replica)?)))
    }

    fn is_waiting(&self) -> bool {
        self.unsettled().any(|(replica, watch)| {
            let votes = watch.ballot.voters.contains_key(&replica);
            watch.gone.is_some() || watch.doubt.is_some() || votes && !watch.ballot.is_elected()
        })
    }

    /// Finds the replicas whose leaders are gone. Checks only those for which the result may have changed.
    fn check(&mut self, member: &Member) {
        let outlook = (*member.detector.changed().borrow(), member.peer_statuses.elected());
        let mut due = self.due.take(&member.replicas, std::time::Instant::now()).all();
        due.extend(&self.unsettled);
        if self.outlook.replace(outlook) != Some(outlook) {
            due.extend(member.replicas.all_running().iter().map(|replica| replica.raft().id()));
        }
        let led = Led::default();
        for id in due {
            match member.replicas.running(id) {
                Some(replica) => self.check_replica(member, replica.raft(), &led),
                None => {
                    self.watched.remove(&id);
                    self.unsettled.remove(&id);
                }
            }
        }
    }

    /// Determines whether the leader of a replica is gone. Also makes a local leader reject proposals while it cannot
    /// reach a majority.
    fn check_replica(&mut self, member: &Member, replica: &RaftReplica, led: &Led) {
        let (us, now) = (member.identity.node, Instant::now());
        let watch = self.watched.entry(replica.id()).or_insert_with(|| Watch::new(replica, None, now));
        if !replica.is_current(&watch.ballot) {
            *watch = Watch::new(replica, Some(watch), now);
        }
        let ballot = &watch.ballot;
        replica.mute(ballot.role == Role::Leader && !member.detector.reaches_majority(us, &ballot.quorums));
        let leader = ballot.node().filter(|_| ballot.is_elected());
        let report = leader.map(|node| report_of(member, node, ballot, watch.since));
        watch.doubt = if report == Some(Report::DoesNotLead) { watch.doubt.or(Some(now)) } else { None };
        if is_gone(member, replica.id(), watch, led) {
            watch.gone.get_or_insert(now);
        } else {
            (watch.gone, watch.rank) = (None, None);
        }
        match is_settled(member, replica.id(), watch, report) {
            true => self.unsettled.remove(&replica.id()),
            false => self.unsettled.insert(replica.id()),
        };
    }

    /// Ranks the replicas whose leaders are gone, by querying the other nodes for their log tails.
    async fn rank(&mut self, member: &Arc<Member>) {
        let suspects = member.detector.suspects();
        let own = member.healing.fitness().max(Fitness::Recovering);
        let is_less_fit = |node| matches!(member.fitness_of(node), theirs if theirs > own && theirs != Fitness::Down);
        let mut asked: BTreeMap<NodeId, Vec<PartitionId>> = BTreeMap::new();
        let mut unranked: Vec<(ReplicaId, PartitionId)> = Vec::new();
        for (replica, watch) in self.unsettled().filter(|(_, watch)| watch.gone.is_some() && watch.rank.is_none()) {
            let Some(partition) = member.replicas.partition_of(replica) else { continue };
            unranked.push((replica, partition));
            let others = watch.ballot.voters.values().filter(|node| **node != member.identity.node);
            for node in others.filter(|node| !suspects.contains(*node) && !is_less_fit(**node)) {
                asked.entry(*node).or_default().push(partition);
            }
        }
        if unranked.is_empty() {
            return;
        }
        let responses = join_all(asked.into_iter().map(|(node, partitions)| async move {
            let tails = tokio::time::timeout(TAILS_TIMEOUT, tails_of(member, node, partitions.clone())).await;
            (node, partitions.into_iter().zip(tails.unwrap_or_default()).collect::<HashMap<_, _>>())
        }))
        .await;
        let (us, is_unfit) = (member.identity.node, member.healing.fitness().is_unfit());
        for (id, partition) in unranked {
            let Some(replica) = member.replicas.running(id) else { continue };
            let ours = (replica.raft().log_tail(), order(partition, us));
            let others = responses
                .iter()
                .filter_map(|(node, tails)| Some((tails.get(&partition).copied().flatten()?, order(partition, *node))));
            let is_behind = others.clone().any(|(tail, _)| tail > ours.0);
            // An unfit node stands last, but it does stand: it may have the only complete log.
            let before = others.filter(|theirs| *theirs > ours).count() + 2 * usize::from(is_unfit);
            if let Some(watch) = self.watched.get_mut(&id) {
                watch.rank = Some(u32::try_from(before).unwrap_or(u32::MAX));
                if is_behind && !watch.ballot.is_elected() && watch.ballot.candidate() == id {
                    watch.next = watch.next.max(watch.since + watch.election_timeout * TIMEOUTS_WHEN_BEHIND);
                }
            }
        }
    }

    /// Starts the elections that are due.
    fn stand(&mut self, member: &Member) {
        let now = Instant::now();
        for id in &self.unsettled {
            let Some(watch) = self.watched.get_mut(id) else { continue };
            let (Some(gone), Some(rank)) = (watch.gone, watch.rank) else { continue };
            if now < (gone + RANK_DELAY * rank + watch.head_start * rank.min(1)).max(watch.next) {
                continue;
            }
            watch.next = now + RETRY + RETRY_SPREAD.mul_f64(rand::random::<f64>());
            // The others' logs may have grown by the next time.
            watch.rank = None;
            let Some(replica) = member.replicas.running(*id) else { continue };
            let ballot = watch.ballot.clone();
            tracing::debug!(replica = %replica.raft().id(), term = ballot.term(), "starting an election");
            member.elections.fetch_add(1, Relaxed);
            tokio::spawn(async move { replica.raft().stand(&ballot).await });
        }
    }

    /// Makes leaders immediately retry replicas on nodes that are no longer suspected.
    async fn retry_those_back(&mut self, member: &Member) {
        let suspects: Vec<NodeId> = member.detector.suspects().iter().copied().collect();
        let before = std::mem::replace(&mut self.suspects_before, suspects.clone());
        let back: Vec<NodeId> = before.into_iter().filter(|node| !suspects.contains(node)).collect();
        if back.is_empty() {
            return;
        }
        // Concurrently, since some may hang.
        join_all(member.replicas.all_running().iter().map(|replica| {
            let members = replica.raft().members();
            let there = members.voters.iter().chain(&members.learners).filter(|(_, node)| back.contains(node));
            replica.raft().retry(there.map(|(replica, _)| *replica).collect())
        }))
        .await;
    }

    /// Spreads the heartbeats of all leaders over [`HEARTBEAT`], and skips nine in ten of those that seem unnecessary.
    async fn send_heartbeats(&mut self, member: &Member) {
        let groups = member.replicas.all_running();
        for replica in self.heartbeats.take(groups.len(), std::time::Instant::now()).map(|at| &groups[at]) {
            if replica.raft().status().role == Role::Leader
                && (rand::random_ratio(1, 10) || !followers_are_current(member, replica))
            {
                replica.raft().heartbeat().await;
            }
        }
    }
}

impl Watch {
    fn new(replica: &RaftReplica, previous: Option<&Self>, now: Instant) -> Self {
        let ballot = replica.ballot();
        let failures = previous
            .filter(|previous| !previous.ballot.is_elected())
            .map_or(0, |previous| previous.failures.saturating_add(u32::from(ballot.term() > previous.ballot.term())));
        let writes = replica.vote_write_time().min(WRITE_TIME_MAX) * WRITES_PER_ELECTION;
        let spread = ELECTION_SPREAD * (1 << failures.min(DOUBLINGS_MAX));
        let election_timeout = ELECTION_MAX + writes + spread.mul_f64(rand::random());
        // The vote is split again unless the first candidate's request arrives before the second stands, even if its writes take
        // twice as long. The write time of an elected ballot may be months old.
        let head_start = if ballot.is_elected() { Duration::ZERO } else { 2 * writes };
        let (doubt, gone, rank) = (None, None, None);
        Self { ballot, since: now, doubt, gone, rank, head_start, next: now, failures, election_timeout }
    }
}

/// Returns true if the nodes of all other replicas report the same term and offsets as this leader has.
fn followers_are_current(member: &Member, leader: &PartitionReplica) -> bool {
    let ours = (leader.term(), leader.log_start_offset(), leader.high_watermark());
    let is_current = |(replica, node): (&ReplicaId, &NodeId)| {
        let reported = |_, status: &NodeStatus| {
            status.replica(*replica).map(|of| (of.term, of.log_start_offset, of.high_watermark))
        };
        *replica == leader.raft().id() || member.peer_statuses.with_status(*node, reported).flatten() == Some(ours)
    };
    let members = leader.raft().members();
    !leader.has_hidden_progress() && members.voters.iter().chain(&members.learners).all(is_current)
}

/// Returns true if the replica's leader is gone, as far as this node knows, and the replica may stand for election.
fn is_gone(member: &Member, replica: ReplicaId, watch: &Watch, led: &Led) -> bool {
    let Watch { ballot, since, doubt, .. } = watch;
    let (us, known) = (member.identity.node, since.elapsed());
    if !is_electable(member, replica, ballot) || !matches!(ballot.role, Role::Follower | Role::Candidate) {
        return false;
    }
    if !member.detector.reaches_majority(us, &ballot.quorums) {
        return false;
    }
    let lost = |node| member.detector.is_lost(node, us, &ballot.quorums, Instant::now());
    let lost = ballot.node().is_some_and(lost);
    if !ballot.is_elected() {
        // An election is under way, or has failed.
        return lost || known >= watch.election_timeout && !led.has_leader(member, replica, ballot);
    }
    if ballot.candidate() == replica {
        // This replica led before its node was restarted.
        return true;
    }
    match ballot.node() {
        Some(_) if lost => true,
        // The leader's node was removed, or is not known here yet.
        Some(node) if node != us && !member.detector.knows(node) => known >= ELECTION_MAX,
        Some(_) => doubt.is_some_and(|doubt| doubt.elapsed() >= GRACE),
        // The leader is no longer in the Raft group.
        None => known >= ELECTION_MAX,
    }
}

/// Returns true if the replica may stand for election. A damaged leader is better than none.
fn is_electable(member: &Member, replica: ReplicaId, ballot: &Ballot) -> bool {
    ballot.role != Role::Stopped
        && ballot.voters.contains_key(&replica)
        && !(ballot.unfit && has_intact_peer(member, ballot))
}

/// Returns true if another live node has a voter for which it reports no damage or failure.
fn has_intact_peer(member: &Member, ballot: &Ballot) -> bool {
    let suspects = member.detector.suspects();
    let mut live = ballot.voters.iter().filter(|(_, node)| **node != member.identity.node && !suspects.contains(node));
    live.any(|(voter, node)| {
        let is_damaged = |_, status: &NodeStatus| status.replica(*voter).is_some_and(|known| known.failure.is_some());
        member.peer_statuses.with_status(*node, is_damaged) != Some(true)
    })
}

/// Returns true if the replica cannot stand for election until a change is reported: of the replica itself, of the
/// nodes and suspects, or of the leaders on other nodes. Until then it needs no further checks.
///
/// The passage of time alone can change the result while an election may fail, the leader is unknown, or its node is
/// suspected or has not confirmed yet that it leads.
fn is_settled(member: &Member, replica: ReplicaId, watch: &Watch, report: Option<Report>) -> bool {
    let ballot = &watch.ballot;
    if watch.gone.is_some() || watch.doubt.is_some() {
        return false;
    }
    match ballot.node().filter(|_| ballot.is_elected()) {
        // A damaged former leader waits for the reports of its peers.
        Some(node) if node == member.identity.node => !ballot.unfit || ballot.role == Role::Leader,
        Some(node) => {
            report == Some(Report::Leads) && member.detector.knows(node) && !member.detector.suspects().contains(&node)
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
    /// No status has arrived since the vote.
    Nothing,
}

fn report_of(member: &Member, node: NodeId, ballot: &Ballot, since: Instant) -> Report {
    let report = |at: Instant, status: &NodeStatus| {
        let leader = status.replica(ballot.candidate());
        match leader.is_some_and(|known| known.role == ReplicaRole::Leader && known.term >= ballot.term()) {
            true => Report::Leads,
            false if at < since + STATUS_AFTER => Report::Nothing,
            false => Report::DoesNotLead,
        }
    };
    member.peer_statuses.with_status(node, report).unwrap_or(Report::Nothing)
}

/// The highest term in which a live node leads each partition. Built at most once per check: with many elections in
/// progress, searching all statuses for each of them would be quadratic.
#[derive(Debug, Default)]
struct Led(OnceCell<HashMap<PartitionId, u64>>);

impl Led {
    /// Returns true if a live node leads the partition in the ballot's term or later, although this replica has not
    /// heard from it yet.
    fn has_leader(&self, member: &Member, replica: ReplicaId, ballot: &Ballot) -> bool {
        let Some(partition) = member.replicas.partition_of(replica) else { return false };
        let led = self.0.get_or_init(|| {
            let (suspects, up, mut led) = (member.detector.suspects(), member.peer_statuses.up(), HashMap::new());
            let live = up.iter().filter(|status| !suspects.contains(&status.node));
            let replicas = live.flat_map(|status| status.replicas.iter());
            for leader in replicas.filter(|known| known.role == ReplicaRole::Leader) {
                let term = led.entry(leader.partition).or_default();
                *term = leader.term.max(*term);
            }
            led
        });
        led.get(&partition).is_some_and(|term| *term >= ballot.term())
    }
}

async fn tails_of(member: &Arc<Member>, node: NodeId, partitions: Vec<PartitionId>) -> Vec<Option<LogTail>> {
    let Ok(client) = member.rpc.get(node).await else { return Vec::new() };
    client.log_tails(crate::peers::within(TAILS_TIMEOUT), partitions).await.unwrap_or_default()
}

/// Ranks nodes whose logs are equally long. The order differs from partition to partition, so that the nodes share the
/// leadership.
fn order(partition: PartitionId, node: NodeId) -> u64 {
    // Two rounds of a multiplicative hash (Knuth, The Art of Computer Programming 3, 6.4).
    let mixed = (partition.topic.0 << 32 | u64::from(partition.index)) ^ node.0.rotate_left(17);
    mixed.wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(29).wrapping_mul(0xBF58_476D_1CE4_E5B9)
}

impl Member {
    /// Returns this node's log tails for these partitions; `None` where it has no electable replica.
    pub(crate) fn log_tails(&self, partitions: &[PartitionId]) -> Vec<Option<LogTail>> {
        let running = self.replicas.all_running();
        let mut tails: HashMap<GroupId, LogTail> = HashMap::new();
        for replica in running.iter().map(|replica| replica.raft()) {
            let ballot = replica.ballot();
            if is_electable(self, replica.id(), &ballot) {
                let tail = tails.entry(replica.group_id()).or_default();
                *tail = replica.log_tail().max(*tail);
            }
        }
        partitions.iter().map(|partition| tails.get(&GroupId::Partition(*partition)).copied()).collect()
    }
}
