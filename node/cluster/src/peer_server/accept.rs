//! Authentication of incoming connections on the peer port, and the events that end their access.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{NodeId, NodeKey};
use quorate_protocol::tls::is_tls;
use tokio::{io::AsyncReadExt, time::timeout};

use super::incarnations;
use crate::{
    Cluster, JoinedNode,
    net::{Prefixed, Stream},
    peer_keys::discovery,
    peers::{
        Greeting, HandshakeError, Secured,
        announcement::Incarnation,
        handshake::{self, Caller, DEADLINE},
        link::PeerLink,
        trust::{PeerAccess, authorize},
    },
};

/// The timeout for asking the other nodes about an unknown key, with mutual TLS.
const KEY_LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval for checking whether this node has become part of a cluster.
const MEMBER_POLL: Duration = Duration::from_millis(200);

/// Identifies the connecting peer. With mutual TLS, a plaintext connection is closed after its first bytes. Untrusted
/// peers never receive a handshake response.
pub(super) async fn receive(
    cluster: &Cluster,
    mut stream: Stream,
) -> Result<(PeerLink, Caller, Option<Incarnation>), HandshakeError> {
    let keyring = cluster.keyring();
    let mut first = [0; 4];
    timeout(DEADLINE, stream.read_exact(&mut first)).await.map_err(|_| HandshakeError::Timeout)??;
    let (mut link, prefix) = if is_tls(first[0]) {
        let accepting = timeout(DEADLINE, keyring.tls().accept(Prefixed::new(first, stream)));
        let (stream, secured) = accepting.await.map_err(|_| HandshakeError::Timeout)??;
        if keyring.trusted().is_sealed() && keyring.trusted().owner(secured.peer_key).is_none() {
            drop(timeout(KEY_LOOKUP_TIMEOUT, discovery::learn(cluster)).await);
        }
        (PeerLink { stream: Box::new(stream), secured: Some(secured) }, &[][..])
    } else if keyring.trusted().is_sealed() {
        return Err(HandshakeError::Plain);
    } else {
        (PeerLink { stream, secured: None }, &first[..])
    };
    let key = link.secured.map(|secured| secured.peer_key);
    let authorize = |who: &Greeting| access(cluster, key, who);
    let us = cluster.greeting();
    let caller = handshake::respond(&mut link.stream, prefix, us, authorize).await?;
    let process = incarnations::receive(cluster, &mut link.stream, us, caller.who).await?;
    Ok((link, caller, process))
}

fn access(cluster: &Cluster, key: Option<NodeKey>, who: &Greeting) -> PeerAccess {
    let is_shunned = |node| cluster.joined().is_some_and(|joined| joined.metadata.state().is_shunned(node));
    let trusted = cluster.keyring().trusted();
    match authorize(&trusted, key, who.node, is_shunned, cluster.accepts_unknown_keys()) {
        // A peer that guesses the ID of a removed node must not learn the cluster ID.
        PeerAccess::Removed if trusted.is_sealed() && who.cluster != cluster.greeting().cluster => {
            PeerAccess::Untrusted
        }
        access => access,
    }
}

/// Waits until a change of the trusted keys revokes the access of the peer.
pub(super) async fn until_untrusted(cluster: &Cluster, secured: Option<Secured>, who: &Greeting) {
    let mut changes = cluster.keyring().changes();
    let key = secured.map(|secured| secured.peer_key);
    loop {
        changes.borrow_and_update();
        if access(cluster, key, who) == PeerAccess::Untrusted {
            return;
        }
        if changes.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Waits until this node is a running part of its cluster. Other nodes may connect earlier.
async fn until_joined(cluster: &Cluster) -> &Arc<JoinedNode> {
    loop {
        match cluster.joined() {
            Some(joined) => break joined,
            None => tokio::time::sleep(MEMBER_POLL).await,
        }
    }
}

/// Completes if this node turns out not to be the expected one, because it lost its data and rejoined under a new ID.
pub(super) async fn until_another(cluster: &Cluster, meant: Option<NodeId>) {
    let us = until_joined(cluster).await.identity.node;
    if meant.is_none_or(|meant| meant == us) {
        std::future::pending().await
    }
}

/// Completes when the peer is removed from the cluster.
pub(super) async fn until_shunned(cluster: &Cluster, node: Option<NodeId>) {
    let Some(node) = node else { return std::future::pending().await };
    let joined = until_joined(cluster).await;
    let mut applied = joined.metadata.applied_end();
    while !joined.metadata.state().is_shunned(node) {
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Completes when another process is accepted in place of the peer.
pub(super) async fn until_replaced(cluster: &Cluster, peer: Option<(NodeId, Incarnation)>) {
    let Some((node, process)) = peer else { return std::future::pending().await };
    cluster.directory().until_replaced(node, &process).await;
}
