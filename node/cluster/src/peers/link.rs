//! Connections to other nodes, with TLS or without: both look the same to whatever is said on them.

use std::{io, sync::Arc};

use quorate_cluster_config::{Address, NodeId};
use tokio::time::timeout;

use super::{
    handshake::{self, ConnectError, DEADLINE, Greeting, HandshakeError, Purpose},
    keyring::Keyring,
    trust::{Expected, Way, ways},
};
use crate::net::{CONNECT_TIMEOUT, Net, Stream};

pub(crate) use quorate_protocol::tls::Secured;

/// A connection to another node, after the handshake.
pub struct PeerLink {
    pub stream: Stream,
    /// What TLS proves about the other side; `None` without TLS.
    pub(crate) secured: Option<Secured>,
}

/// Opens connections to other nodes.
#[derive(Clone, Debug)]
pub struct Dialer {
    pub net: Arc<dyn Net>,
    pub keyring: Arc<Keyring>,
}

/// Connects to a peer as the cluster wants it, and shakes hands.
pub async fn connect(
    dialer: &Dialer,
    address: &Address,
    us: Greeting,
    to: Option<NodeId>,
    purpose: Purpose,
) -> Result<(PeerLink, Greeting), ConnectError> {
    let ways = ways(&dialer.keyring.trusted(), to);
    let mut last = HandshakeError::NoKey;
    for way in ways {
        match dialer.go(address, way, us, to, purpose).await {
            Err(error) if error.source.may_be_the_way(way) => last = error.source,
            connected => return connected,
        }
    }
    Err(ConnectError { address: address.clone(), source: last })
}

/// Connects with TLS to whoever listens at an address, whatever its key is. The caller has to find out whether it is the right one.
pub(crate) async fn connect_with_tls(
    dialer: &Dialer,
    address: &Address,
    us: Greeting,
    purpose: Purpose,
) -> Result<(PeerLink, Greeting), ConnectError> {
    dialer.go(address, Way::Tls(Expected::Any), us, None, purpose).await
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
    dialer.go(address, Way::Tls(Expected::Key(key)), us, Some(to), purpose).await
}

impl Dialer {
    async fn go(
        &self,
        address: &Address,
        way: Way,
        us: Greeting,
        to: Option<NodeId>,
        purpose: Purpose,
    ) -> Result<(PeerLink, Greeting), ConnectError> {
        let failed = |source| ConnectError { address: address.clone(), source };
        let late =
            |_| Err(io::Error::new(io::ErrorKind::TimedOut, format!("no connection within {CONNECT_TIMEOUT:?}")));
        let connected = timeout(CONNECT_TIMEOUT, self.net.connect(address)).await.unwrap_or_else(late);
        let stream = connected.map_err(|error| failed(HandshakeError::Unreachable(error)))?;
        let mut link = self.secure(stream, way).await.map_err(failed)?;
        let greeted = handshake::greet(&mut link.stream, us, to, purpose).await;
        let them = greeted.map_err(|error| failed(self.explain(error, link.secured)))?;
        let owner = link.secured.and_then(|secured| self.keyring.trusted().owner(secured.peer_key));
        match (owner, them.node) {
            (Some(owner), Some(node)) if node != owner => Err(failed(HandshakeError::OtherNode(them.node))),
            // One that has no id yet claims to be nobody.
            _ => Ok((link, them)),
        }
    }

    /// A node gives strangers no answer, so only the way in which the connection ended tells why.
    fn explain(&self, error: HandshakeError, secured: Option<Secured>) -> HandshakeError {
        match error {
            HandshakeError::Io(error) if secured.is_some() => HandshakeError::TurnedAway(self.keyring.own(), error),
            error => error,
        }
    }

    async fn secure(&self, stream: Stream, way: Way) -> Result<PeerLink, HandshakeError> {
        let Way::Tls(expected) = way else { return Ok(PeerLink { stream, secured: None }) };
        let connecting = timeout(DEADLINE, self.keyring.tls().connect(stream));
        let (stream, secured) = connecting.await.map_err(|_| HandshakeError::Timeout)??;
        match expected.fits(secured.peer_key, &self.keyring.trusted()) {
            true => Ok(PeerLink { stream: Box::new(stream), secured: Some(secured) }),
            false => Err(HandshakeError::WrongKey(secured.peer_key)),
        }
    }
}

impl HandshakeError {
    /// Whether another way to the same node may do: this one was closed, or leads to somebody else.
    fn may_be_the_way(&self, way: Way) -> bool {
        match self {
            Self::Io(_) | Self::TurnedAway(..) | Self::WrongKey(_) => true,
            // Something in between may swallow what it does not know.
            Self::Timeout => way != Way::Plain,
            _ => false,
        }
    }
}
