//! The task that pings the other nodes and feeds the failure detector.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_cluster_config::NodeId;
use quorate_raft::every;
use tokio::time::Instant;

use crate::{Member, health::failure_detector::PingOutcome};

/// The interval between pings to a node.
const PING_INTERVAL: Duration = Duration::from_millis(150);
/// The interval between pings to a node that refuses them and is not suspected yet.
const REFUSED_PAUSE: Duration = Duration::from_millis(40);
/// A ping that fails within this time counts as refused; a later failure counts as no response.
const REFUSED_WITHIN: Duration = Duration::from_millis(100);
/// The timeout for a ping response.
const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// A gap of this length between two iterations means that this node itself was stalled. It then suspects no other node.
const STALLED_AFTER: Duration = Duration::from_millis(400);
/// Pings all other nodes, and updates the failure detector from the responses.
pub(crate) async fn ping_peers(member: Arc<Member>) {
    let mut ticks = every(PING_INTERVAL);
    let mut last_update = Instant::now();
    loop {
        let in_time = tokio::select! {
            due = ticks.tick() => {
                // The first tick lies in the past.
                member.delays.record_lateness(due.max(last_update).elapsed());
                true
            }
            () = member.detector.ping_now.notified() => false,
        };
        let now = Instant::now();
        let stalled = now.duration_since(last_update) >= STALLED_AFTER;
        last_update = now;
        let nodes: BTreeSet<NodeId> =
            member.directory.nodes().into_iter().filter(|node| *node != member.identity.node).collect();
        if stalled {
            tracing::debug!("this node was stalled; ignoring missed pings");
        }
        let changed = member.detector.update(&nodes, now, stalled);
        member.delays.update(&nodes, &member.detector.suspects());
        // New suspects are sent to the other nodes immediately.
        for (node, heard) in member.detector.to_ping(member.identity.node, now, in_time || changed) {
            tokio::spawn(ping(member.clone(), node, heard));
        }
    }
}

async fn ping(member: Arc<Member>, node: NodeId, heard: bool) {
    let suspects: Vec<NodeId> = member.detector.suspects().iter().copied().collect();
    let timeout = member.delays.extended(PING_TIMEOUT);
    let ask = async {
        let client = member.rpc.get(node).await.ok()?;
        let sent = Instant::now();
        let response = client.ping(crate::peers::within(timeout), member.identity.node, suspects, heard).await;
        match response {
            Ok(_) => member.record_round_trip(node, sent.elapsed()),
            Err(_) => client.discard(),
        }
        response.ok()
    };
    let began = Instant::now();
    let outcome = match tokio::time::timeout(timeout, ask).await {
        Ok(Some(suspects)) => PingOutcome::Suspects(suspects),
        Ok(None) if began.elapsed() < REFUSED_WITHIN => PingOutcome::Refused,
        Ok(None) | Err(_) => PingOutcome::None,
    };
    let is_refused = outcome == PingOutcome::Refused;
    if outcome == PingOutcome::None {
        member.healing.record_round_trip(node, began.elapsed());
    }
    member.detector.record_outcome(node, outcome, Instant::now());
    // Until the node is suspected, it is pinged more often.
    if is_refused && !member.detector.suspects().contains(&node) {
        tokio::time::sleep(REFUSED_PAUSE).await;
        member.detector.ping_now.notify_one();
    }
}
