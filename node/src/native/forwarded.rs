//! Clients whom a node of the cluster has let in: people and programs that speak HTTP to it.
//!
//! That node asks in their names, by a connection for each of them: in memory for its own partitions, and by the peer port for those of
//! other nodes. The connection begins with an [`ForwardedClient`], and then speaks the protocol of the client port. So rights, quotas, the
//! audit and the end of a login are those of all clients. Nodes believe each other who the client is, as they do with commands.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use quorate_cluster_config::limits::METADATA_WAIT_MAX;
use quorate_metadata::Identity;
use quorate_node_broker::{
    Broker,
    auth::login_mark,
    caller::{Caller, Channel},
    session::{ClientListener, ClientSession},
};
use quorate_node_cluster::{Member, log_limit, net::Stream};
use quorate_protocol::{HandshakeError, Verdict, answer_hello, hear_hello};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use super::{listener, log};

/// How long an introduction may take to arrive.
const ARRIVAL_MAX: Duration = Duration::from_secs(5);

/// Who a client is. On the wire it is encoded with bincode, after its size as u16, big-endian.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ForwardedClient {
    pub(crate) who: Identity,
    /// The [`login_mark`] when the login was checked: there may be another one of the same name by now.
    pub(crate) key: Option<[u8; 32]>,
    /// Where the client is.
    pub(crate) from: SocketAddr,
    /// Whether what it says is encrypted on its way to the node that has let it in.
    pub(crate) is_encrypted: bool,
    /// What that node knew of the metadata. This one may not know the user yet.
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

    /// Whether this node serves the client, too.
    async fn counts(&self, member: &Member) -> bool {
        match &self.who {
            // He has the socket in his data directory.
            Identity::Owner => false,
            Identity::User(login) => {
                member.metadata.wait_applied(self.metadata_index, METADATA_WAIT_MAX).await;
                self.key.is_some() && login_mark(member, login) == self.key
            }
            Identity::Certified(_) => {
                member.metadata.wait_applied(self.metadata_index, METADATA_WAIT_MAX).await;
                member.metadata.state().rights(&self.who).is_some()
            }
            // Whoever opened the HTTP port to other machines, for its metrics say, did not open the client port.
            Identity::Anonymous => {
                self.from.ip().to_canonical().is_loopback() || member.config.exposed_to_clients().is_some()
            }
        }
    }
}

/// Serves a client that another node has let in.
pub(crate) async fn serve_forwarded(broker: Arc<Broker>, mut stream: Stream) {
    match timeout(ARRIVAL_MAX, ForwardedClient::receive(&mut stream)).await {
        Ok(Ok(introduction)) => introduction.serve(broker, stream).await,
        Ok(Err(error)) => log_limit::CLOSED_PEER.count(format_args!("it introduced nobody: {error}")),
        Err(_) => log_limit::CLOSED_PEER.count("it has introduced nobody"),
    }
}

impl ForwardedClient {
    /// Serves the client at the other end of a stream.
    pub(crate) async fn serve(self, broker: Arc<Broker>, mut stream: Stream) {
        let Some(member) = broker.cluster.member() else { return };
        if !self.counts(member).await {
            // Its login has ended, or was none here.
            broker.audit.count_unauthenticated("connect", self.from.ip());
            if let Err(error) = refuse(&mut stream).await {
                log::refused_client(&error);
            }
            return;
        }
        let (from, is_encrypted) = (self.from, self.is_encrypted);
        // No login follows that could be bound to the connection.
        let channel = if is_encrypted { Channel::Tls { binding: [0; 32] } } else { Channel::Plain };
        let connections = broker.forwarded_connections.clone();
        let place = match connections.try_reserve(from.into()) {
            Some(place) => Some(place),
            None => connections.evict_idle(from.into()).await,
        };
        let session = ClientSession::new(broker, ClientListener::First, Caller { from, channel, who: self.who });
        listener::receive(session, stream, connections, place).await;
    }
}

async fn refuse(stream: &mut Stream) -> Result<(), HandshakeError> {
    let refusing = async {
        let hello = hear_hello(stream).await?;
        answer_hello(stream, hello, Verdict::LoginNeeded).await
    };
    timeout(ARRIVAL_MAX, refusing).await.map_err(|_| HandshakeError::Timeout(ARRIVAL_MAX))?.map(drop)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::LoginName;

    use super::*;

    #[tokio::test]
    async fn an_introduction_arrives_as_it_was_sent_and_nothing_of_what_follows_is_lost() {
        let introduction = ForwardedClient {
            who: Identity::User(LoginName::parse("anna/ci").unwrap()),
            key: Some([7; 32]),
            from: "[2001:db8::1]:50000".parse().unwrap(),
            is_encrypted: true,
            metadata_index: 42,
        };
        let (near, far) = tokio::io::duplex(1 << 10);
        let (mut near, mut far): (Stream, Stream) = (Box::new(near), Box::new(far));
        introduction.send(&mut near).await.unwrap();
        near.write_all(b"QRTC").await.unwrap();
        assert_eq!(ForwardedClient::receive(&mut far).await.unwrap(), introduction);
        let mut next = [0; 4];
        far.read_exact(&mut next).await.unwrap();
        assert_eq!(&next, b"QRTC");
    }
}
