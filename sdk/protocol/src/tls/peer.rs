//! Mutual TLS between nodes: each side presents a key, and the caller decides whether to trust it.
//!
//! The certificates only carry the keys. Their issuer, names and validity period are ignored, so neither a wrong clock
//! nor an expired certificate prevents nodes from connecting.

use std::{io, sync::Arc};

use quorate_cluster_config::NodeKey;
use ring::digest::{SHA256, digest};
use rustls::{
    ClientConfig, ConnectionCommon, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        ParsedCertificate,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::SingleCertAndKey,
    version::TLS13,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{
    ClientStream, NODE_NAME, NodeCertificate, ServerStream, TlsError, node_provider, provider,
    verifier::{CertificatePolicy, PolicyVerifier},
};

/// The exporter label for channel binding between nodes.
const BINDING_LABEL: &[u8] = b"EXPORTER-Quorate-Peers";

/// The result of a TLS handshake between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Secured {
    /// The key that the other side has proved to have. Whether it belongs to a node of the cluster is another question.
    pub peer_key: NodeKey,
    /// The channel binding. A proof that includes it cannot be relayed by a man in the middle.
    pub binding: [u8; 32],
}

/// Puts TLS 1.3 on connections between nodes.
#[derive(Clone, Debug)]
pub struct PeerTls {
    own_key: NodeKey,
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
}

impl PeerTls {
    /// Shows the key of this certificate, on both sides.
    ///
    /// # Errors
    /// Fails if the certificate holds no key that can be read.
    pub fn new(certificate: &NodeCertificate) -> Result<Self, TlsError> {
        let failed = |error: Error| TlsError::Other(error.to_string());
        let own_key = key_of(certificate.chain().next().unwrap_or_default()).map_err(failed)?;
        let shown = Arc::new(SingleCertAndKey::from(certificate.key()));
        let any_key = Arc::new(PolicyVerifier::by(AnyKey));
        let client = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]);
        let client = client.map_err(failed)?.dangerous().with_custom_certificate_verifier(any_key.clone());
        let mut client = client.with_client_cert_resolver(shown.clone());
        // Connections between nodes are few and last long.
        client.resumption = Resumption::disabled();
        client.enable_sni = false;
        let server = ServerConfig::builder_with_provider(node_provider(false)).with_protocol_versions(&[&TLS13]);
        let mut server = server.map_err(failed)?.with_client_cert_verifier(any_key).with_cert_resolver(shown);
        server.send_tls13_tickets = 0;
        Ok(Self { own_key, client: Arc::new(client), server: Arc::new(server) })
    }

    /// The key that this node presents.
    #[must_use]
    pub fn own_key(&self) -> NodeKey {
        self.own_key
    }

    /// Performs the handshake as the side that connected. The caller sets the deadline, and decides about the key.
    ///
    /// # Errors
    /// Fails if the other side does not speak TLS or has no key.
    pub async fn connect<S>(&self, stream: S) -> io::Result<(ClientStream<S>, Secured)>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        // Needed for the type, and not sent.
        let name = ServerName::try_from(NODE_NAME).map_err(io::Error::other)?;
        let stream = TlsConnector::from(self.client.clone()).connect(name, stream).await?;
        let secured = secured(stream.get_ref().1)?;
        Ok((stream, secured))
    }

    /// Performs the handshake as the side that listens. The caller sets the deadline, and decides about the key.
    ///
    /// # Errors
    /// Fails if the other side does not speak TLS or has no key.
    pub async fn accept<S>(&self, stream: S) -> io::Result<(ServerStream<S>, Secured)>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let stream = TlsAcceptor::from(self.server.clone()).accept(stream).await?;
        let secured = secured(stream.get_ref().1)?;
        Ok((stream, secured))
    }
}

fn secured<Data>(connection: &ConnectionCommon<Data>) -> io::Result<Secured> {
    let shown = connection.peer_certificates().and_then(<[_]>::first);
    let shown = shown.ok_or_else(|| io::Error::other("the peer did not present a key"))?;
    let peer_key = key_of(shown).map_err(io::Error::other)?;
    let binding = connection.export_keying_material([0; 32], BINDING_LABEL, None).map_err(io::Error::other)?;
    Ok(Secured { peer_key, binding })
}

/// The SHA-256 of the public key in a certificate.
pub(super) fn key_of(certificate: &[u8]) -> Result<NodeKey, Error> {
    let certificate = CertificateDer::from(certificate);
    let public_key = ParsedCertificate::try_from(&certificate)?.subject_public_key_info();
    let mut key = [0; 32];
    key.copy_from_slice(digest(&SHA256, &public_key).as_ref());
    Ok(NodeKey(key))
}

/// Accepts any key. Possession of the private key is still verified.
#[derive(Debug)]
pub(super) struct AnyKey;

impl CertificatePolicy for AnyKey {
    fn judge(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: UnixTime,
    ) -> Result<(), Error> {
        Ok(())
    }
}

impl ClientCertVerifier for PolicyVerifier<AnyKey> {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        ServerCertVerifier::verify_tls12_signature(self, message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        ServerCertVerifier::verify_tls13_signature(self, message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ServerCertVerifier::supported_verify_schemes(self)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use rcgen::{CertificateParams, KeyPair};
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    use super::*;

    fn node() -> PeerTls {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::default().self_signed(&key).unwrap();
        let shown = NodeCertificate::from_der([certificate.der().to_vec()], key.serialize_der()).unwrap();
        PeerTls::new(&shown).unwrap()
    }

    #[tokio::test]
    async fn both_sides_prove_their_keys_and_have_the_same_bytes_in_each_connection_others() {
        let one = node();
        let other = node();
        let mut bindings = Vec::new();
        for _ in 0..2 {
            let (near, far) = duplex(4 << 10);
            let (near, far) = tokio::join!(one.connect(near), other.accept(far));
            let (mut near, ours) = near.unwrap();
            let (mut far, theirs) = far.unwrap();
            assert_eq!((ours.peer_key, theirs.peer_key), (other.own_key(), one.own_key()));
            assert_eq!(ours.binding, theirs.binding);
            bindings.push(ours.binding);
            // Nothing is sent unprompted, not even a ticket: unauthenticated peers receive no data.
            near.write_all(b"hello").await.unwrap();
            near.flush().await.unwrap();
            let mut read = [0; 5];
            far.read_exact(&mut read).await.unwrap();
            assert_eq!(&read, b"hello");
        }
        assert_ne!(bindings[0], bindings[1]);
        assert_ne!(one.own_key(), other.own_key());
    }

    #[tokio::test]
    async fn who_shows_no_key_or_speaks_no_tls_is_refused() {
        let node = node();
        let config = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).unwrap();
        let config = config.dangerous().with_custom_certificate_verifier(Arc::new(PolicyVerifier::by(AnyKey)));
        let connector = TlsConnector::from(Arc::new(config.with_no_client_auth()));
        let (near, far) = duplex(4 << 10);
        let name = ServerName::try_from(NODE_NAME).unwrap();
        let (near, far) = tokio::join!(connector.connect(name, near), node.accept(far));
        assert!(far.is_err());
        // With TLS 1.3 a client learns of that only when it reads.
        assert!(near.unwrap().read_u8().await.is_err());

        let (mut near, far): (DuplexStream, _) = duplex(4 << 10);
        let plain = async {
            near.write_all(&[b'Q'; 64]).await.unwrap();
            drop(near);
        };
        assert!(tokio::join!(node.accept(far), plain).0.is_err());
    }
}
