//! A connection to the peer port, until it is clear who has come.

use std::time::Duration;

use quorate_cluster_config::NodeKey;
use quorate_protocol::tls::is_tls;
use tokio::{io::AsyncReadExt, time::timeout};

use crate::{
    Cluster,
    net::{Prefixed, Stream},
    peer_keys::discovery,
    peers::{
        Greeting, HandshakeError, Secured,
        handshake::{self, Caller, DEADLINE},
        link::PeerLink,
        trust::{Standing, judge},
    },
};

/// How long a sealed node may ask the others about a key that it does not know.
const ASKING_MAX: Duration = Duration::from_secs(1);

/// Finds out who has connected. Without TLS, a sealed cluster hangs up at the first bytes; strangers get no byte of ours in either case.
pub(super) async fn receive(cluster: &Cluster, mut stream: Stream) -> Result<(PeerLink, Caller), HandshakeError> {
    let keyring = cluster.keyring();
    let mut first = [0; 4];
    timeout(DEADLINE, stream.read_exact(&mut first)).await.map_err(|_| HandshakeError::Timeout)??;
    let (mut link, begun) = if is_tls(first[0]) {
        let accepting = timeout(DEADLINE, keyring.tls().accept(Prefixed::new(first, stream)));
        let (stream, secured) = accepting.await.map_err(|_| HandshakeError::Timeout)??;
        if keyring.trusted().is_sealed() && keyring.trusted().owner(secured.peer_key).is_none() {
            drop(timeout(ASKING_MAX, discovery::learn(cluster)).await);
        }
        (PeerLink { stream: Box::new(stream), secured: Some(secured) }, &[][..])
    } else if keyring.trusted().is_sealed() {
        return Err(HandshakeError::Plain);
    } else {
        (PeerLink { stream, secured: None }, &first[..])
    };
    let key = link.secured.map(|secured| secured.peer_key);
    let judge = |who: &Greeting| standing(cluster, key, who);
    let caller = handshake::answer(&mut link.stream, begun, cluster.greeting(), judge).await?;
    Ok((link, caller))
}

fn standing(cluster: &Cluster, key: Option<NodeKey>, who: &Greeting) -> Standing {
    let is_shunned = |node| cluster.member().is_some_and(|member| member.metadata.state().is_shunned(node));
    let trusted = cluster.keyring().trusted();
    match judge(&trusted, key, who.node, is_shunned, cluster.welcomes_strangers()) {
        // Whoever guesses the id of a removed node must not hear of which cluster this is.
        Standing::Removed if trusted.is_sealed() && who.cluster != cluster.greeting().cluster => Standing::Stranger,
        standing => standing,
    }
}

/// Returns once the keys that this node knows say that the other side must not go on.
pub(super) async fn until_unwelcome(cluster: &Cluster, secured: Option<Secured>, who: &Greeting) {
    let (mut changes, key) = (cluster.keyring().changes(), secured.map(|secured| secured.peer_key));
    loop {
        changes.borrow_and_update();
        if standing(cluster, key, who) == Standing::Stranger {
            return;
        }
        if changes.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}
