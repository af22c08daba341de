//! The server side of TLS.

use std::{io, sync::Arc};

use parking_lot::RwLock;
use rustls::{
    NamedGroup, ServerConfig,
    crypto::ring::Ticketer,
    server::{Acceptor, ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::LazyConfigAcceptor;

use super::{
    NodeCertificate, TlsError, binding, client_certificate::AnyClient, handshake_limiter::HandshakeLimiter,
    node_provider,
};

/// The exchanges of keys that nodes prefer.
const FAST: [NamedGroup; 2] = [NamedGroup::X25519, NamedGroup::secp256r1];

/// The node's end of a TLS connection.
pub type ServerStream<S> = tokio_rustls::server::TlsStream<S>;

/// The certificate that a node presents to new connections. Until it is set, TLS connections are rejected.
#[derive(Debug, Default)]
pub struct ShownCertificate(RwLock<Option<NodeCertificate>>);

impl ShownCertificate {
    /// Presents this certificate from now on. Existing connections are not affected.
    pub fn set(&self, certificate: NodeCertificate) {
        *self.0.write() = Some(certificate);
    }

    /// The certificate that is currently presented.
    #[must_use]
    pub fn get(&self) -> Option<NodeCertificate> {
        self.0.read().clone()
    }
}

impl ResolvesServerCert for ShownCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.get().map(|certificate| certificate.key())
    }
}

/// Takes TLS connections on one port: TLS 1.3, and 1.2 for Kafka's clients.
#[derive(Debug)]
pub struct TlsServer {
    config: Arc<ServerConfig>,
    /// For clients that know only a slow exchange of keys.
    rare: Arc<ServerConfig>,
    turns: HandshakeLimiter,
}

/// Returns true if a connection that begins with this byte wants TLS. None of the protocols inside it begins so.
#[must_use]
pub fn is_tls(first: u8) -> bool {
    first == 0x16
}

impl TlsServer {
    /// `protocols` are the names that clients may ask for (ALPN). Without any, what they ask for is ignored.
    ///
    /// # Errors
    /// Fails if the operating system gives no random numbers.
    pub fn new(certificate: Arc<ShownCertificate>, protocols: &[&str]) -> Result<Self, TlsError> {
        let failed = |error: rustls::Error| TlsError::Other(error.to_string());
        // Clients keep the sessions themselves, so that any number of them can resume.
        let ticketer = Ticketer::new().map_err(failed)?;
        let config = |for_rare| {
            let builder = ServerConfig::builder_with_provider(node_provider(for_rare));
            let builder = builder.with_safe_default_protocol_versions().map_err(failed)?;
            let builder = builder.with_client_cert_verifier(Arc::new(AnyClient::new()));
            let mut config = builder.with_cert_resolver(certificate.clone());
            // Without it, two connections of TLS 1.2 could be made to have the same binding (RFC 7627).
            config.require_ems = true;
            config.ticketer = ticketer.clone();
            config.alpn_protocols = protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
            Ok(Arc::new(config))
        };
        Ok(Self { config: config(false)?, rare: config(true)?, turns: HandshakeLimiter::new() })
    }

    /// Performs the TLS handshake with a client. Also returns the 32-byte channel binding (`tls-exporter`, RFC 9266).
    /// [`ClientCertificate::of`](super::ClientCertificate::of) returns the certificate that the client presented.
    ///
    /// # Errors
    /// Fails if the client aborts, or requires parameters that this node does not support. The caller sets the
    /// deadline.
    pub async fn accept<S>(&self, stream: S) -> io::Result<(ServerStream<S>, [u8; 32])>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let hello = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let is_rare =
            hello.client_hello().named_groups().is_some_and(|groups| !groups.iter().any(|group| FAST.contains(group)));
        let config = if is_rare { &self.rare } else { &self.config };
        // This signs the response to the hello. What is left to do is little, or waits for the client.
        let stream = self.turns.work(|| hello.into_stream(config.clone())).await?.await?;
        let binding = binding(stream.get_ref().1)?;
        Ok((stream, binding))
    }
}
