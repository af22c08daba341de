//! The server side of TLS.

use std::{io, sync::Arc};

use parking_lot::RwLock;
use rustls::{
    NamedGroup, ServerConfig,
    crypto::ring::Ticketer,
    server::{Acceptor, ClientHello, ProducesTickets, ResolvesServerCert},
    sign::CertifiedKey,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::LazyConfigAcceptor;

use super::{
    CertificateRequest, NodeCertificate, TlsError, binding, client_certificate::AnyClient,
    handshake_limiter::HandshakeLimiter, node_provider,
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
    /// The tickets of sessions in which no certificate was requested. They must not resume once one is requested.
    anonymous_tickets: Arc<dyn ProducesTickets>,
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
        let protocols: Vec<_> = protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
        let config = |for_rare| {
            let certificate = certificate.clone();
            let ticketer = ticketer.clone();
            config(for_rare, CertificateRequest::Any, certificate, ticketer, protocols.clone()).map_err(failed)
        };
        let anonymous_tickets = Ticketer::new().map_err(failed)?;
        Ok(Self { config: config(false)?, rare: config(true)?, anonymous_tickets, turns: HandshakeLimiter::new() })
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
        self.accept_with(stream, CertificateRequest::Any).await
    }

    /// Like [`accept`](Self::accept), but asks only for these client certificates.
    ///
    /// # Errors
    /// The same as for [`accept`](Self::accept).
    pub async fn accept_with<S>(
        &self,
        stream: S,
        request: CertificateRequest,
    ) -> io::Result<(ServerStream<S>, [u8; 32])>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let hello = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let is_rare =
            hello.client_hello().named_groups().is_some_and(|groups| !groups.iter().any(|group| FAST.contains(group)));
        let usual = if is_rare { &self.rare } else { &self.config };
        let config = if matches!(request, CertificateRequest::Any) {
            usual.clone()
        } else {
            let is_anonymous = matches!(request, CertificateRequest::None);
            let ticketer = if is_anonymous { &self.anonymous_tickets } else { &usual.ticketer };
            config(is_rare, request, usual.cert_resolver.clone(), ticketer.clone(), usual.alpn_protocols.clone())
                .map_err(io::Error::other)?
        };
        // This signs the response to the hello. What is left to do is little, or waits for the client.
        let stream = self.turns.work(|| hello.into_stream(config.clone())).await?.await?;
        let binding = binding(stream.get_ref().1)?;
        Ok((stream, binding))
    }
}

fn config(
    for_rare: bool,
    request: CertificateRequest,
    certificate: Arc<dyn ResolvesServerCert>,
    ticketer: Arc<dyn ProducesTickets>,
    protocols: Vec<Vec<u8>>,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let builder = ServerConfig::builder_with_provider(node_provider(for_rare)).with_safe_default_protocol_versions()?;
    let builder = builder.with_client_cert_verifier(Arc::new(AnyClient::new(request)));
    let mut config = builder.with_cert_resolver(certificate);
    // Without it, two connections of TLS 1.2 could be made to have the same binding (RFC 7627).
    config.require_ems = true;
    config.ticketer = ticketer;
    config.alpn_protocols = protocols;
    Ok(Arc::new(config))
}
