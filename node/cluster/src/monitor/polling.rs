//! The task that polls the other nodes for their statuses and reports, and the responses to their polls.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt, future::join, stream::FuturesUnordered};
use quorate_cluster_config::NodeId;
use quorate_raft::every;
use tokio::time::Instant;

use super::{
    offset_rounds::OffsetRounds,
    poll_schedule::{News, PollSchedule},
};
use crate::{
    JoinedNode,
    health::{peer_status::Reported, status_log::StatusLog},
    peers::{
        Listeners, PeerCalls, Removed, ReplicaStatus, StatusChanges, StatusMessage, StatusRequest, VersionedStatus,
        vitals::HEALING_SINCE, within,
    },
};

/// The first peer protocol versions with reports, with listeners, with machine details, and with changes of statuses.
const REPORTS_SINCE: u16 = 8;
const LISTENERS_SINCE: u16 = 9;
const MACHINE_SINCE: u16 = 12;
const CHANGES_SINCE: u16 = 18;
/// The interval at which each watched node is polled.
const INTERVAL: Duration = Duration::from_millis(500);
/// The interval while the states of its replicas are changing, as during elections or the creation of a topic.
const FOLLOW_UP_INTERVAL: Duration = Duration::from_millis(100);
/// The timeout for a node's response.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// A poll of one node.
#[derive(Clone, Copy)]
struct Poll {
    node: NodeId,
    with_offsets: bool,
    has_news: bool,
    /// True if it follows a poll that has found changed states.
    is_follow_up: bool,
}

/// The result of a poll.
struct Polled {
    poll: Poll,
    has_timed_out: bool,
    received: Option<Received>,
}

/// The statuses in a response.
#[derive(Clone, Copy)]
enum Received {
    /// This many have changed, some of them in more than offsets and sizes if `has_new_states`.
    Changes { count: usize, has_new_states: bool },
    /// All of them, as after a restart. An older build always sends all, or none.
    Whole,
}

async fn ask_report(joined: &JoinedNode, poll: Poll, client: &PeerCalls) {
    let node = poll.node;
    let requested = Instant::now();
    let context = within(joined.delays.extended(CALL_TIMEOUT));
    let mut vitals = None;
    let (report, listeners, machine) = match client.version {
        ..REPORTS_SINCE => (None, Listeners::new(), None),
        REPORTS_SINCE..LISTENERS_SINCE => match client.report(context).await {
            Ok(Ok(report)) => (Some(report), Listeners::new(), None),
            _ => return,
        },
        LISTENERS_SINCE..MACHINE_SINCE => match client.report_with_listeners(context).await {
            Ok(Ok((report, listeners))) => (Some(report), listeners, None),
            _ => return,
        },
        HEALING_SINCE.. => match client.report_with_vitals(context).await {
            Ok(Ok((report, listeners, machine, reported))) => {
                vitals = Some(reported);
                (Some(report), listeners, Some(machine))
            }
            _ => return,
        },
        MACHINE_SINCE..HEALING_SINCE => match client.report_with_machine(context).await {
            Ok(Ok((report, listeners, machine))) => (Some(report), listeners, Some(machine)),
            _ => return,
        },
    };
    joined.healing.take(node, vitals);
    // Unlike a ping, a report has waited behind the other work of both nodes, as all requests with a timeout do.
    joined.delays.record_round_trip(node, requested.elapsed(), Instant::now());
    // Follow-ups would give busy moments more weight.
    if !poll.is_follow_up {
        joined.healing.record_round_trip(node, requested.elapsed());
    }
    joined.peer_details.take(node, listeners, machine);
    if let Some(report) = report {
        joined
            .peer_statuses
            .take_report(node, Reported { requested, received: Instant::now(), report: Arc::new(report) });
    }
}

/// Polls the other nodes for their status and report. Stops this node if they report that it was removed.
pub(crate) async fn poll_peers(joined: Arc<JoinedNode>) {
    let mut ticks = every(INTERVAL);
    let mut polls = FuturesUnordered::new();
    let mut poller = Poller {
        in_flight: BTreeSet::new(),
        late: BTreeSet::new(),
        rounds: OffsetRounds::new(Instant::now()),
        schedule: PollSchedule::default(),
    };
    loop {
        tokio::select! {
            biased;
            Some(polled) = polls.next() => polls.extend(poller.finish(&joined, polled).map(|next| poll(&joined, next))),
            _ = ticks.tick() => {
                joined.stop_if_removed();
                polls.extend(poller.due(&joined).into_iter().map(|due| poll(&joined, due)));
            }
        }
    }
}

/// The state of the polls of one node.
struct Poller {
    /// Each node has one poll in flight, so one that hangs does not delay the polls of the others.
    in_flight: BTreeSet<NodeId>,
    /// The nodes whose last poll has timed out.
    late: BTreeSet<NodeId>,
    rounds: OffsetRounds,
    schedule: PollSchedule,
}

impl Poller {
    /// Returns the polls to start at this tick.
    fn due(&mut self, joined: &JoinedNode) -> Vec<Poll> {
        let now = Instant::now();
        let mut others = joined.directory.nodes();
        others.retain(|node| *node != joined.identity.node);
        let is_watched = |node: NodeId| joined.detector.watches(node) || !joined.peer_statuses.is_up(node);
        let news = News {
            state_version: joined.replicas.with_status_log(StatusLog::state_version),
            fitness: joined.healing.fitness(),
            conditions: joined.own_conditions(),
        };
        let is_full_round =
            self.schedule.tick(news) || self.rounds.is_urgent(now) || others.iter().copied().all(is_watched);
        if is_full_round {
            self.rounds.tick(&others, now);
        }
        others.retain(|node| !self.in_flight.contains(node));
        let mut polls = Vec::new();
        for node in others {
            let poll = self.next_poll(node, false);
            let has_announced_news = joined.peer_statuses.take_announcement(node);
            if is_full_round || poll.with_offsets || poll.has_news || has_announced_news || is_watched(node) {
                self.in_flight.insert(node);
                polls.push(poll);
            } else {
                joined.peer_statuses.skip_poll(node);
            }
        }
        polls
    }

    fn next_poll(&mut self, node: NodeId, is_follow_up: bool) -> Poll {
        Poll { node, with_offsets: self.rounds.take(node), has_news: self.schedule.take_news_for(node), is_follow_up }
    }

    /// Records the result of a poll, and returns the one that follows it without waiting for a tick.
    fn finish(&mut self, joined: &JoinedNode, polled: Polled) -> Option<Poll> {
        let Polled { poll: Poll { node, with_offsets, .. }, has_timed_out, received } = polled;
        if received.is_none() {
            if !joined.detector.watches(node) {
                joined.detector.doubt(node);
            }
            joined.stop_if_removed();
        }
        match received {
            Some(Received::Whole) => self.rounds.record_out_of_turn(Instant::now()),
            Some(Received::Changes { count, .. }) if with_offsets => {
                self.rounds.record(node, Some(count), Instant::now())
            }
            None if with_offsets => self.rounds.record(node, None, Instant::now()),
            Some(Received::Changes { .. }) | None => {}
        }
        if !has_timed_out {
            self.late.remove(&node);
        } else if !self.late.insert(node) {
            // A firewall may drop this connection alone, which the pings would not notice.
            self.late.remove(&node);
            joined.rpc.discard(node);
        }
        if matches!(received, Some(Received::Changes { has_new_states: true, .. })) && joined.detector.watches(node) {
            return Some(self.next_poll(node, true));
        }
        self.in_flight.remove(&node);
        None
    }
}

async fn poll(joined: &JoinedNode, poll: Poll) -> Polled {
    if poll.is_follow_up {
        tokio::time::sleep(FOLLOW_UP_INTERVAL).await;
    }
    let timeout = joined.delays.extended(CALL_TIMEOUT);
    let mut received = None;
    let ask = async {
        let Ok(client) = joined.rpc.get(poll.node).await else { return };
        let take_status = async { received = ask_status(joined, poll, &client).await };
        // Together, so that both share one write and one wake-up.
        join(ask_report(joined, poll, &client), take_status).await;
    };
    let has_timed_out = tokio::time::timeout(timeout, ask).await.is_err();
    if has_timed_out {
        joined.healing.record_round_trip(poll.node, timeout);
    }
    Polled { poll, has_timed_out, received }
}

async fn ask_status(joined: &JoinedNode, poll: Poll, client: &PeerCalls) -> Option<Received> {
    let Poll { node, with_offsets, has_news, .. } = poll;
    let requested = Instant::now();
    let context = within(joined.delays.extended(CALL_TIMEOUT));
    let known = joined.peer_statuses.version(node, with_offsets);
    if client.version < CHANGES_SINCE {
        joined.transport.follower_reads.record_report(node, true);
        let response = client.status(context, known).await.inspect_err(|error| client.discard_after(error));
        joined.peer_statuses.take_whole(node, requested, response.ok()?.ok()?);
        return Some(Received::Whole);
    }
    let has_follower_reads = joined.transport.follower_reads.are_recent_here();
    let request = StatusRequest { from: joined.identity.node, known, with_offsets, has_news, has_follower_reads };
    let response = client.status_changes(context, request).await.inspect_err(|error| client.discard_after(error));
    let changes = response.ok()?.ok()?;
    let count = matches!(changes.removed, Removed::Listed(_)).then_some(changes.status.replicas.len());
    let has_new_states = joined.peer_statuses.take(node, requested, changes, with_offsets);
    Some(count.map_or(Received::Whole, |count| Received::Changes { count, has_new_states }))
}

impl JoinedNode {
    /// Returns the statuses that have changed since the caller's version.
    pub(crate) fn status_changes(&self, request: StatusRequest) -> StatusChanges {
        self.transport.follower_reads.record_report(request.from, request.has_follower_reads);
        if request.has_news {
            self.peer_statuses.announce(request.from);
        }
        let state = self.metadata.state();
        let wants_offsets = |partition| {
            request.with_offsets || state.assignments(partition).any(|replica| replica.node == request.from)
        };
        self.replicas.with_status_log(|log| {
            let (replicas, removed) = log.since(request.known, wants_offsets);
            StatusChanges { version: log.version(), status: self.status_message(replicas), removed }
        })
    }

    /// Returns all statuses for an older build, unless it already has this version.
    pub(crate) fn versioned_status(&self, known: Option<u64>) -> VersionedStatus {
        let low_on_disk = self.space.is_low();
        let (version, replicas) = self.replicas.with_status_log(|log| (log.version(), log.replicas().clone()));
        let version = version << 1 | u64::from(low_on_disk);
        let status = || StatusMessage { low_on_disk, ..self.status_message(replicas.iter().cloned().collect()) };
        VersionedStatus { version, status: (known != Some(version)).then(status) }
    }

    fn status_message(&self, replicas: Vec<ReplicaStatus>) -> StatusMessage {
        let mut message = StatusMessage {
            node: self.identity.node,
            low_on_disk: self.space.is_low(),
            levels: self.replicas.environment().levels,
            replicas,
        };
        message.shorten();
        message
    }
}
