//! The tasks that ping the other nodes and feed the failure detector, and the watchdog of the main runtime.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_cluster_config::NodeId;
use quorate_raft::every;
use tokio::{runtime::Handle, task::JoinSet, time::Instant};

use crate::{JoinedNode, health::failure_detector::PingOutcome};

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
/// The interval at which the main runtime shows that it runs.
const WATCHDOG_INTERVAL: Duration = Duration::from_millis(500);

/// Runs the pings on their own thread, and measures how late the main runtime is.
pub(crate) async fn watch_liveness(joined: Arc<JoinedNode>) {
    let _thread = joined.liveness.start().inspect_err(|error| {
        tracing::warn!(%error, "cannot start the thread for pings; they may be late when this node is busy");
    });
    let mut pings = JoinSet::new();
    pings.spawn_on(ping_peers(joined.clone()), &joined.liveness.runtime().unwrap_or_else(Handle::current));
    let mut ticks = every(WATCHDOG_INTERVAL);
    let mut last = Instant::now();
    loop {
        // The first tick lies in the past.
        let due = ticks.tick().await.max(last);
        last = Instant::now();
        joined.delays.record_lateness(last.duration_since(due));
        joined.liveness.note_progress(last, &joined.delays);
    }
}

/// Pings the watched nodes, and updates the failure detector from the responses.
async fn ping_peers(joined: Arc<JoinedNode>) {
    let mut ticks = every(PING_INTERVAL);
    let mut last_update = Instant::now();
    loop {
        let in_time = tokio::select! {
            _ = ticks.tick() => true,
            () = joined.detector.ping_now.notified() => false,
        };
        let now = Instant::now();
        let stalled = now.duration_since(last_update) >= STALLED_AFTER;
        last_update = now;
        let nodes: BTreeSet<NodeId> =
            joined.directory.nodes().into_iter().filter(|node| *node != joined.identity.node).collect();
        if stalled {
            tracing::debug!("this node was stalled; ignoring missed pings");
        }
        let metadata_leader = joined.metadata.raft().status().leader_node;
        let is_partner = joined.shared_groups.partners(joined.identity.node, metadata_leader, nodes.len() + 1);
        joined.detector.choose_watched(is_partner, now);
        let changed = joined.detector.update(&nodes, now, stalled);
        joined.delays.update(&nodes, &joined.detector.suspects());
        if joined.liveness.hangs(now) {
            continue;
        }
        // New suspects are sent to the other nodes immediately.
        for (node, heard) in joined.detector.to_ping(joined.identity.node, now, in_time || changed) {
            tokio::spawn(ping(joined.clone(), node, heard));
        }
    }
}

async fn ping(joined: Arc<JoinedNode>, node: NodeId, heard: bool) {
    let suspects: Vec<NodeId> = joined.detector.suspects().iter().copied().collect();
    let timeout = joined.delays.extended(PING_TIMEOUT);
    let ask = async {
        let client = joined.transport.pings.get(node).await.ok()?;
        let response = client.ping(crate::peers::within(timeout), joined.identity.node, suspects, heard).await;
        if response.is_err() {
            client.discard();
            joined.rpc.discard(node);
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
    joined.detector.record_outcome(node, outcome, Instant::now());
    // Until the node is suspected, it is pinged more often.
    if is_refused && !joined.detector.suspects().contains(&node) {
        tokio::time::sleep(REFUSED_PAUSE).await;
        joined.detector.ping_now.notify_one();
    }
}
