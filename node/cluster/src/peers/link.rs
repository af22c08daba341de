//! Connections to other nodes. The protocols above this layer work the same with and without TLS.

use std::{io, sync::Arc};

use quorate_cluster_config::{Address, NodeId};
use quorate_protocol::ConnectAttempt;
use tokio::time::timeout;

use super::{
    announcement::{self, Announcement, Verdict},
    handshake::{self, ConnectError, DEADLINE, Greeting, HandshakeError, Purpose},
    keyring::Keyring,
    trust::{ConnectMode, Expected, connect_modes},
};
use crate::net::{CONNECT_TIMEOUT, Net, Stream};

pub(crate) use quorate_protocol::tls::Secured;

/// A connection to another node, after the handshake.
pub struct PeerLink {
    /// The byte stream, positioned after the handshake.
    pub stream: Stream,
    /// The TLS identity of the peer, or `None` without TLS.
    pub(crate) secured: Option<Secured>,
}

/// Opens connections to other nodes.
#[derive(Clone, Debug)]
pub struct Dialer {
    /// The network to connect through.
    pub net: Arc<dyn Net>,
    /// The key of this node and the trusted peer keys.
    pub keyring: Arc<Keyring>,
    /// The announcement for each handshake with a node of the same cluster.
    pub announcement: Announcement,
}

/// Connects to a peer, with or without TLS as the cluster requires, and performs the handshake.
pub async fn connect(
    dialer: &Dialer,
    address: &Address,
    us: Greeting,
    to: Option<NodeId>,
    purpose: Purpose,
) -> Result<(PeerLink, Greeting), ConnectError> {
    let modes = connect_modes(&dialer.keyring.trusted(), to);
    let mut last = HandshakeError::NoKey;
    let attempt = ConnectAttempt::begin(address);
    for mode in modes {
        match dialer.dial(address, mode, us, to, purpose).await {
            Err(error) if error.source.allows_fallback(mode) => last = error.source,
            connected => return connected.inspect(|(_, them)| settle(attempt, *them)),
        }
    }
    Err(ConnectError { address: address.clone(), source: last })
}

/// Connects to an address with TLS and accepts any key. The caller must authenticate the peer.
pub(crate) async fn connect_with_tls(
    dialer: &Dialer,
    address: &Address,
    us: Greeting,
    purpose: Purpose,
) -> Result<(PeerLink, Greeting), ConnectError> {
    let attempt = ConnectAttempt::begin(address);
    dialer
        .dial(address, ConnectMode::Tls(Expected::Any), us, None, purpose)
        .await
        .inspect(|(_, them)| settle(attempt, *them))
}

/// Connects to a node with TLS, if its key is known.
pub(super) async fn connect_by_key(
    dialer: &Dialer,
    address: &Address,
    us: Greeting,
    to: NodeId,
    purpose: Purpose,
) -> Result<(PeerLink, Greeting), ConnectError> {
    let key = dialer.keyring.trusted().keys.get(&to).copied();
    let key = key.ok_or_else(|| ConnectError { address: address.clone(), source: HandshakeError::NoKey })?;
    dialer.dial(address, ConnectMode::Tls(Expected::Key(key)), us, Some(to), purpose).await
}

/// Keeps using an address only if a member of a cluster is there. The name of a whole cluster may also lead a joining
/// node to itself.
fn settle(attempt: ConnectAttempt, them: Greeting) {
    if them.node.is_some() {
        attempt.succeed();
    }
}

impl Dialer {
    async fn dial(
        &self,
        address: &Address,
        mode: ConnectMode,
        us: Greeting,
        to: Option<NodeId>,
        purpose: Purpose,
    ) -> Result<(PeerLink, Greeting), ConnectError> {
        let failed = |source| ConnectError { address: address.clone(), source };
        let late =
            |_| Err(io::Error::new(io::ErrorKind::TimedOut, format!("no connection within {CONNECT_TIMEOUT:?}")));
        let connected = timeout(CONNECT_TIMEOUT, self.net.connect(address)).await.unwrap_or_else(late);
        let stream = connected.map_err(|error| failed(HandshakeError::Unreachable(error)))?;
        let mut link = self.secure(stream, mode).await.map_err(failed)?;
        let greeted = handshake::greet(&mut link.stream, us, to, purpose).await;
        let them = greeted.map_err(|error| failed(self.explain(error, link.secured)))?;
        let owner = link.secured.and_then(|secured| self.keyring.trusted().owner(secured.peer_key));
        // A peer without an ID makes no claim that could be checked.
        if owner.zip(them.node).is_some_and(|(owner, node)| node != owner) {
            return Err(failed(HandshakeError::OtherNode(them.node)));
        }
        self.announce(&mut link.stream, us, them).await.map_err(failed)?;
        Ok((link, them))
    }

    async fn announce(&self, stream: &mut Stream, us: Greeting, them: Greeting) -> Result<(), HandshakeError> {
        let (Some(own), Some(by), true) = (us.node, them.node, announcement::follows(us, them)) else { return Ok(()) };
        announcement::send(stream, &self.announcement).await?;
        let node = if matches!(self.announcement, Announcement::Own(_)) { own } else { by };
        match announcement::receive(stream).await? {
            Verdict::Accepted => Ok(()),
            Verdict::Duplicate(running_at) => Err(HandshakeError::Duplicate { node, by, running_at }),
        }
    }

    /// Classifies a handshake error. Untrusted peers get no response, so a closed connection is the only sign of
    /// rejection.
    fn explain(&self, error: HandshakeError, secured: Option<Secured>) -> HandshakeError {
        match error {
            HandshakeError::Io(error) if secured.is_some() => HandshakeError::TurnedAway(self.keyring.own(), error),
            error => error,
        }
    }

    async fn secure(&self, stream: Stream, mode: ConnectMode) -> Result<PeerLink, HandshakeError> {
        let ConnectMode::Tls(expected) = mode else { return Ok(PeerLink { stream, secured: None }) };
        let connecting = timeout(DEADLINE, self.keyring.tls().connect(stream));
        let (stream, secured) = connecting.await.map_err(|_| HandshakeError::Timeout)??;
        match expected.fits(secured.peer_key, &self.keyring.trusted()) {
            true => Ok(PeerLink { stream: Box::new(stream), secured: Some(secured) }),
            false => Err(HandshakeError::WrongKey(secured.peer_key)),
        }
    }
}

impl HandshakeError {
    /// Returns true if another connection mode may succeed: this connection was closed, or reached a different peer.
    fn allows_fallback(&self, mode: ConnectMode) -> bool {
        match self {
            Self::Io(_) | Self::TurnedAway(..) | Self::WrongKey(_) => true,
            // A middlebox may silently drop traffic that it does not recognize.
            Self::Timeout => mode != ConnectMode::Plain,
            _ => false,
        }
    }
}
