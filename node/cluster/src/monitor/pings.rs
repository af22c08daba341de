//! The task that pings the other nodes and feeds the failure detector.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_cluster_config::NodeId;
use tokio::time::Instant;

use crate::{Member, health::failure_detector::Answer, timer::every};

/// Between two pings to a node.
const PING_INTERVAL: Duration = Duration::from_millis(150);
/// Between two pings to a node that refuses them and is not suspected yet.
const REFUSED_PAUSE: Duration = Duration::from_millis(40);
/// A ping that fails this soon was refused; a ping that fails later had no answer.
const REFUSED_WITHIN: Duration = Duration::from_millis(100);
/// How long an answer may take.
const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// If the last look was so long ago, this node itself was asleep: then it suspects no other node.
const ASLEEP: Duration = Duration::from_millis(400);
/// Pings all other nodes, and looks who answers.
pub(crate) async fn watch_nodes(member: Arc<Member>) {
    let mut ticks = every(PING_INTERVAL);
    let mut looked = Instant::now();
    loop {
        let in_time = tokio::select! {
            _ = ticks.tick() => true,
            () = member.detector.hurry.notified() => false,
        };
        let now = Instant::now();
        let asleep = now.duration_since(looked) >= ASLEEP;
        looked = now;
        let nodes: BTreeSet<NodeId> =
            member.directory.nodes().into_iter().filter(|node| *node != member.identity.node).collect();
        if asleep {
            tracing::debug!("this node was asleep; it suspects no other node for that");
        }
        let changed = member.detector.look(&nodes, now, asleep);
        // The others are told at once of new suspects.
        for (node, heard) in member.detector.to_ping(member.identity.node, now, in_time || changed) {
            tokio::spawn(ping(member.clone(), node, heard));
        }
    }
}

async fn ping(member: Arc<Member>, node: NodeId, heard: bool) {
    let suspects: Vec<NodeId> = member.detector.suspects().iter().copied().collect();
    let ask = async {
        let client = member.rpc.get(node).await.ok()?;
        match client.ping(crate::peers::within(PING_TIMEOUT), member.identity.node, suspects, heard).await {
            Ok(suspects) => Some(suspects),
            Err(_) => {
                member.rpc.forget(node).await;
                None
            }
        }
    };
    let began = Instant::now();
    let answer = match tokio::time::timeout(PING_TIMEOUT, ask).await {
        Ok(Some(suspects)) => Answer::Suspects(suspects),
        Ok(None) if began.elapsed() < REFUSED_WITHIN => Answer::Refused,
        Ok(None) | Err(_) => Answer::None,
    };
    let is_refused = answer == Answer::Refused;
    member.detector.answered(node, answer, Instant::now());
    // Until the node is suspected, it is pinged more often.
    if is_refused && !member.detector.suspects().contains(&node) {
        tokio::time::sleep(REFUSED_PAUSE).await;
        member.detector.hurry.notify_one();
    }
}
