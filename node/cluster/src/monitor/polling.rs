//! The task that polls the other nodes for their statuses and reports.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt, future::join, stream::FuturesUnordered};
use quorate_cluster_config::NodeId;
use quorate_raft::every;
use tokio::time::Instant;

use crate::{
    Member,
    health::peer_status::Reported,
    peers::{Listeners, PeerCalls, vitals::HEALING_SINCE, within},
};

/// The first peer protocol versions with reports, with listeners, and with machine details.
const REPORTS_SINCE: u16 = 8;
const LISTENERS_SINCE: u16 = 9;
const MACHINE_SINCE: u16 = 12;
/// The interval at which each other node is polled.
const INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for a node's response.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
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
    loop {
        tokio::select! {
            biased;
            Some(ended) = polls.next() => {
                let (node, has_timed_out): (NodeId, bool) = ended;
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
                let others = member.directory.nodes().into_iter().filter(|node| *node != member.identity.node);
                polls.extend(others.filter(|node| polled.insert(*node)).map(|node| poll(&member, node)));
            }
        }
        member.stop_if_removed();
    }
}

/// Returns the node, and whether its poll has timed out.
async fn poll(member: &Member, node: NodeId) -> (NodeId, bool) {
    let timeout = member.delays.extended(CALL_TIMEOUT);
    let ask = async {
        let Ok(client) = member.rpc.get(node).await else { return };
        let requested = Instant::now();
        // Together, so that both share one write and one wake-up.
        let status = client.status(within(timeout), member.peer_statuses.version(node));
        let take_status = async {
            match status.await {
                Ok(Ok(response)) => member.peer_statuses.take(node, requested, response),
                Ok(Err(_)) => {}
                Err(error) => client.discard_after(&error),
            }
        };
        join(ask_report(member, node, &client), take_status).await;
    };
    let has_timed_out = tokio::time::timeout(timeout, ask).await.is_err();
    if has_timed_out {
        member.healing.record_round_trip(node, timeout);
    }
    (node, has_timed_out)
}
