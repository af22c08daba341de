//! Decides which process acts as a node: the one that responds at the node's known address, for as long as it does.
//!
//! A new process is therefore rejected only on proof that another one is running. It is accepted on a timeout, so a
//! copy is not detected while the original is down or unreachable.

use std::time::Duration;

use quorate_cluster_config::{Address, NodeId};
use tokio::time::timeout;

use crate::{
    Cluster, log_limit,
    net::Stream,
    peers::{
        Announcement, Dialer, Greeting, HandshakeError, Purpose,
        announcement::{self, ANNOUNCEMENTS_SINCE, Incarnation, Verdict},
        connect,
    },
};

/// The time that the process at a node's known address has to respond. It allows for four round trips of 300 ms, and
/// the verdict still reaches the caller within its handshake timeout.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Receives the announcement that follows the greetings, if any, and responds. Returns the peer's process.
pub(super) async fn receive(
    cluster: &Cluster,
    stream: &mut Stream,
    us: Greeting,
    them: Greeting,
) -> Result<Option<Incarnation>, HandshakeError> {
    let (Some(own), Some(node)) = (us.node, them.node) else { return Ok(None) };
    if !announcement::follows(us, them) {
        // The node was downgraded, or never upgraded. Only the metadata has its address.
        cluster.directory().forget_incarnation(node);
        return Ok(None);
    }
    let (verdict, peer) = match announcement::receive(stream).await? {
        Announcement::Own(peer) if node != own => (judge_peer(cluster, node, &peer).await?, Some(peer)),
        Announcement::Own(claimant) | Announcement::Forwarded(claimant) => (judge_own(cluster, claimant), None),
    };
    announcement::send(stream, &verdict).await?;
    match verdict {
        Verdict::Accepted => Ok(peer),
        Verdict::Duplicate(running_at) => {
            Err(HandshakeError::Duplicate { node: if peer.is_some() { node } else { own }, by: own, running_at })
        }
    }
}

/// Judges a process that claims the ID of this node.
fn judge_own(cluster: &Cluster, claimant: Incarnation) -> Verdict {
    let own = cluster.net.announcement.incarnation();
    if claimant == *own {
        return Verdict::Accepted;
    }
    log_limit::COPY_STARTED.count(&claimant.address);
    cluster.directory().record_copy(claimant.address);
    Verdict::Duplicate(own.address.clone())
}

/// Judges a process that claims the ID of another node, and records it in the directory if it is accepted.
async fn judge_peer(cluster: &Cluster, node: NodeId, peer: &Incarnation) -> Result<Verdict, HandshakeError> {
    let directory = cluster.directory();
    let before = directory.incarnation(node);
    // A node that joined while this one was down is not known yet. The other nodes check it.
    let Some(address) = directory.get(node).filter(|_| before.as_ref() != Some(peer)) else {
        return Ok(Verdict::Accepted);
    };
    if timeout(PROBE_TIMEOUT, has_other_process(cluster, node, &address, peer)).await.unwrap_or(false) {
        return Ok(Verdict::Duplicate(address));
    }
    if !directory.replace_incarnation(node, before.as_ref(), peer) {
        // The peer retries, and is then compared with that process.
        return Err(std::io::Error::other(format!("two processes connected as node {node} at the same time")).into());
    }
    if address != peer.address {
        log_limit::PEER_MOVED.count(format_args!("node {node} from {address} to {}", peer.address));
    }
    Ok(Verdict::Accepted)
}

/// Returns true if a process other than `peer` responds as `node` at this address. That process learns of `peer`.
async fn has_other_process(cluster: &Cluster, node: NodeId, address: &Address, peer: &Incarnation) -> bool {
    let dialer = Dialer { announcement: Announcement::Forwarded(peer.clone()), ..cluster.net.clone() };
    match connect(&dialer, address, cluster.greeting(), Some(node), Purpose::Rpc).await {
        // An older build cannot be the process that sent an announcement.
        Ok((_, them)) => them.node == Some(node) && them.versions.max < ANNOUNCEMENTS_SINCE,
        Err(error) => matches!(error.source, HandshakeError::Duplicate { .. }),
    }
}
