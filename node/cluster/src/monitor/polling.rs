//! The task that polls the other nodes for their statuses and reports, and the responses to their polls.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt, future::join, stream::FuturesUnordered};
use quorate_cluster_config::NodeId;
use quorate_raft::every;
use tokio::time::Instant;

use super::offset_rounds::OffsetRounds;
use crate::{
    Member,
    health::peer_status::Reported,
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
/// The interval at which each other node is polled.
const INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for a node's response.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of a poll.
struct Polled {
    node: NodeId,
    with_offsets: bool,
    has_timed_out: bool,
    received: Option<Received>,
}

/// The statuses in a response.
enum Received {
    /// This many have changed.
    Changes(usize),
    /// All of them, as after a restart. An older build always sends all, or none.
    Whole,
}

async fn ask_report(member: &Member, node: NodeId, client: &PeerCalls) {
    let requested = Instant::now();
    let context = within(member.delays.extended(CALL_TIMEOUT));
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
    member.healing.take(node, vitals);
    // Unlike a ping, a report has waited behind the other work of both nodes, as all requests with a timeout do.
    member.delays.record_round_trip(node, requested.elapsed(), Instant::now());
    member.healing.record_round_trip(node, requested.elapsed());
    member.peer_details.take(node, listeners, machine);
    if let Some(report) = report {
        member
            .peer_statuses
            .take_report(node, Reported { requested, received: Instant::now(), report: Arc::new(report) });
    }
}

/// Polls all other nodes for their status and report, twice per second. Stops this node if they report that it was
/// removed.
pub(crate) async fn poll_peers(member: Arc<Member>) {
    // Each node has one poll in flight, so one that hangs does not delay the polls of the others.
    let (mut ticks, mut polls, mut polled) = (every(INTERVAL), FuturesUnordered::new(), BTreeSet::new());
    // The nodes whose last poll has timed out.
    let mut late = BTreeSet::new();
    let mut rounds = OffsetRounds::new(Instant::now());
    loop {
        tokio::select! {
            biased;
            Some(ended) = polls.next() => {
                let Polled { node, with_offsets, has_timed_out, received } = ended;
                match received {
                    Some(Received::Whole) => rounds.record_out_of_turn(Instant::now()),
                    Some(Received::Changes(count)) if with_offsets => rounds.record(node, Some(count), Instant::now()),
                    None if with_offsets => rounds.record(node, None, Instant::now()),
                    Some(Received::Changes(_)) | None => {}
                }
                polled.remove(&node);
                if !has_timed_out {
                    late.remove(&node);
                } else if !late.insert(node) {
                    // A firewall may drop this connection alone, which the pings would not notice.
                    late.remove(&node);
                    member.rpc.discard(node);
                }
            }
            _ = ticks.tick() => {
                let mut others = member.directory.nodes();
                others.retain(|node| *node != member.identity.node);
                rounds.tick(&others, Instant::now());
                others.retain(|node| polled.insert(*node));
                polls.extend(others.into_iter().map(|node| poll(&member, node, rounds.take(node))));
            }
        }
        member.stop_if_removed();
    }
}

async fn poll(member: &Member, node: NodeId, with_offsets: bool) -> Polled {
    let timeout = member.delays.extended(CALL_TIMEOUT);
    let mut received = None;
    let ask = async {
        let Ok(client) = member.rpc.get(node).await else { return };
        let take_status = async { received = ask_status(member, node, &client, with_offsets).await };
        // Together, so that both share one write and one wake-up.
        join(ask_report(member, node, &client), take_status).await;
    };
    let has_timed_out = tokio::time::timeout(timeout, ask).await.is_err();
    if has_timed_out {
        member.healing.record_round_trip(node, timeout);
    }
    Polled { node, with_offsets, has_timed_out, received }
}

async fn ask_status(member: &Member, node: NodeId, client: &PeerCalls, with_offsets: bool) -> Option<Received> {
    let requested = Instant::now();
    let context = within(member.delays.extended(CALL_TIMEOUT));
    let known = member.peer_statuses.version(node, with_offsets);
    if client.version < CHANGES_SINCE {
        let response = client.status(context, known).await.inspect_err(|error| client.discard_after(error));
        member.peer_statuses.take_whole(node, requested, response.ok()?.ok()?);
        return Some(Received::Whole);
    }
    let request = StatusRequest { from: member.identity.node, known, with_offsets };
    let response = client.status_changes(context, request).await.inspect_err(|error| client.discard_after(error));
    let changes = response.ok()?.ok()?;
    let received = match changes.removed {
        Removed::Listed(_) => Received::Changes(changes.status.replicas.len()),
        Removed::AllOthers => Received::Whole,
    };
    member.peer_statuses.take(node, requested, changes, with_offsets);
    Some(received)
}

impl Member {
    /// Returns the statuses that have changed since the caller's version.
    pub(crate) fn status_changes(&self, request: StatusRequest) -> StatusChanges {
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
