//! Forwarded clients: HTTP clients on whose behalf a node of the cluster sends requests.
//!
//! The forwarding node opens connections per client: in memory for its own partitions, and through the peer port for
//! those of other nodes. A connection starts with a [`ForwardedClient`] header and then uses the native client
//! protocol. Permissions, quotas, auditing and revocation therefore work as for any other client. Nodes trust each
//! other about the client's identity, as they do for commands.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use quorate_cluster_config::limits::METADATA_WAIT_MAX;
use quorate_metadata::Identity;
use quorate_node_broker::{
    Broker,
    auth::login_mark,
    caller::{Caller, Channel},
    session::{ClientListener, ClientSession},
};
use quorate_node_cluster::{JoinedNode, log_limit, net::Stream};
use quorate_protocol::{HandshakeError, Verdict, answer_hello, hear_hello};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use crate::{listener, native::log};

/// The timeout for receiving the header, and for the handshake that rejects a client.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// The header that identifies a forwarded client. It is encoded with bincode and prefixed with its size as a big-endian
/// u16.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ForwardedClient {
    pub(crate) who: Identity,
    /// The [`login_mark`] at the time of authentication. The login may since have been replaced by one with the same
    /// name.
    pub(crate) key: Option<[u8; 32]>,
    /// The client's address.
    pub(crate) from: SocketAddr,
    /// True if the connection between the client and the forwarding node is encrypted.
    pub(crate) is_encrypted: bool,
    /// The metadata index that the forwarding node had applied. The receiving node may not have the user yet.
    pub(crate) metadata_index: u64,
}

impl ForwardedClient {
    pub(crate) async fn send(&self, stream: &mut Stream) -> io::Result<()> {
        let message = bincode::serialize(self).map_err(io::Error::other)?;
        let size = u16::try_from(message.len()).map_err(io::Error::other)?;
        stream.write_all(&[&size.to_be_bytes(), &message[..]].concat()).await?;
        stream.flush().await
    }

    async fn receive(stream: &mut Stream) -> io::Result<Self> {
        let mut message = vec![0; usize::from(stream.read_u16().await?)];
        stream.read_exact(&mut message).await?;
        bincode::deserialize(&message).map_err(io::Error::other)
    }

    /// Returns true if this node also accepts the client.
    async fn is_accepted(&self, joined: &JoinedNode) -> bool {
        match &self.who {
            // The owner connects only through the admin socket in the data directory.
            Identity::Owner => false,
            Identity::User(login) => {
                joined.metadata.wait_applied(self.metadata_index, METADATA_WAIT_MAX).await;
                self.key.is_some() && login_mark(joined, login) == self.key
            }
            Identity::Certified(_) => {
                joined.metadata.wait_applied(self.metadata_index, METADATA_WAIT_MAX).await;
                joined.metadata.state().rights(&self.who).is_some()
            }
            // Exposing the HTTP port to other machines, for example for metrics, must not expose the client port.
            Identity::Anonymous => {
                self.from.ip().to_canonical().is_loopback() || joined.config.exposed_to_clients().is_some()
            }
        }
    }
}

/// Serves a client forwarded by another node.
pub(crate) async fn serve_forwarded(broker: Arc<Broker>, mut stream: Stream) {
    match timeout(HEADER_TIMEOUT, ForwardedClient::receive(&mut stream)).await {
        Ok(Ok(client)) => client.serve(broker, stream).await,
        Ok(Err(error)) => {
            log_limit::CLOSED_PEER.count(format_args!("cannot read the header of a forwarded client: {error}"))
        }
        Err(_) => log_limit::CLOSED_PEER.count("timed out waiting for the header of a forwarded client"),
    }
}

impl ForwardedClient {
    /// Serves the client at the other end of a stream.
    pub(crate) async fn serve(self, broker: Arc<Broker>, mut stream: Stream) {
        let Some(joined) = broker.cluster.joined() else { return };
        if !self.is_accepted(joined).await {
            // The login is no longer valid, or was never valid on this node.
            broker.audit.count_unauthenticated("connect", self.from.ip());
            if let Err(error) = reject(&mut stream).await {
                log::rejected_client(&error);
            }
            return;
        }
        let from = self.from;
        let is_encrypted = self.is_encrypted;
        // No login follows, so the channel binding is unused.
        let channel = if is_encrypted { Channel::Tls { binding: [0; 32] } } else { Channel::Plain };
        let connections = broker.forwarded_connections.clone();
        let slot = match connections.try_reserve(from.into()) {
            Some(slot) => Some(slot),
            None => connections.evict_idle(from.into()).await,
        };
        let session = ClientSession::new(broker, ClientListener::First, Caller { from, channel, who: self.who });
        listener::receive(session, stream, connections, slot).await;
    }
}

async fn reject(stream: &mut Stream) -> Result<(), HandshakeError> {
    let rejecting = async {
        let hello = hear_hello(stream).await?;
        answer_hello(stream, hello, Verdict::LoginNeeded).await
    };
    timeout(HEADER_TIMEOUT, rejecting).await.map_err(|_| HandshakeError::Timeout(HEADER_TIMEOUT))?.map(drop)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::LoginName;

    use super::*;

    #[tokio::test]
    async fn the_header_round_trips_without_consuming_later_bytes() {
        let client = ForwardedClient {
            who: Identity::User(LoginName::parse("anna/ci").unwrap()),
            key: Some([7; 32]),
            from: "[2001:db8::1]:50000".parse().unwrap(),
            is_encrypted: true,
            metadata_index: 42,
        };
        let (near, far) = tokio::io::duplex(1 << 10);
        let mut near: Stream = Box::new(near);
        let mut far: Stream = Box::new(far);
        client.send(&mut near).await.unwrap();
        near.write_all(b"QRTC").await.unwrap();
        assert_eq!(ForwardedClient::receive(&mut far).await.unwrap(), client);
        let mut next = [0; 4];
        far.read_exact(&mut next).await.unwrap();
        assert_eq!(&next, b"QRTC");
    }
}
