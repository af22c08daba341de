//! TLS to the servers of another system, with the choices that its own clients offer, such as those of Kafka.
//!
//! The caller reads the files, so the certificates are fixed for the life of an [`ExternalTls`].

use std::{io, sync::Arc};

use quorate_cluster_config::Address;
use rustls::{
    CertificateError, ClientConfig, Error, RootCertStore,
    client::{verify_server_cert_signed_by_trust_anchor, verify_server_name},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
    sign::SingleCertAndKey,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use super::{
    CertificateProblem, ClientStream, NodeCertificate, TlsError,
    pem_file::certificates,
    provider,
    verifier::{CertificatePolicy, PolicyVerifier},
};

/// A set of trusted certificates: CAs, or the certificates of servers themselves.
#[derive(Clone, Debug, Default)]
pub struct TrustStore(Vec<CertificateDer<'static>>);

impl TrustStore {
    /// Loads the system trust store. Blocks.
    ///
    /// # Errors
    /// Fails if it is empty.
    pub fn system() -> Result<Self, TlsError> {
        let found = rustls_native_certs::load_native_certs().certs;
        if found.is_empty() { Err(TlsError::NoSystemAuthorities) } else { Ok(Self(found)) }
    }

    /// Adds the certificates in the contents of a PEM file.
    ///
    /// # Errors
    /// Fails if there are none, or one of them is damaged.
    pub fn add_pem(&mut self, pem: &[u8]) -> Result<(), CertificateProblem> {
        self.0.extend(certificates(pem)?);
        Ok(())
    }
}

/// The checks that a server's certificate must pass.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ServerCheck {
    /// It is trusted, and valid for the server's address.
    IssuerAndName(TrustStore),
    /// It is trusted, whichever server it names.
    Issuer(TrustStore),
    /// Any certificate is accepted, which does not protect against a man in the middle.
    None,
}

/// Establishes TLS 1.2 and 1.3 connections to servers that are not nodes.
#[derive(Clone, Debug)]
pub struct ExternalTls(Arc<ClientConfig>);

impl ExternalTls {
    /// Creates a client that presents the certificate `own` to servers that request one.
    ///
    /// # Errors
    /// Fails if the crypto provider supports neither version.
    pub fn new(check: ServerCheck, own: Option<&NodeCertificate>) -> Result<Self, TlsError> {
        let mut roots = RootCertStore::empty();
        if let ServerCheck::IssuerAndName(trusted) | ServerCheck::Issuer(trusted) = &check {
            // Some trust stores contain CA certificates that can no longer be parsed.
            roots.add_parsable_certificates(trusted.0.iter().cloned());
        }
        let verifier = Arc::new(PolicyVerifier::by(Policy { check, roots }));
        let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let builder = builder.map_err(|error| TlsError::Other(error.to_string()))?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        Ok(Self(Arc::new(match own {
            Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own.key()))),
            None => builder.with_no_client_auth(),
        })))
    }

    /// Performs the TLS handshake on a stream to `address`. The caller sets the deadline.
    ///
    /// # Errors
    /// The error of the stream if that fails, or else one of the kind `InvalidData` with the reason as a clause.
    pub async fn connect<S>(&self, address: &Address, stream: S) -> io::Result<ClientStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
        let name = ServerName::try_from(address.host().to_owned()).map_err(|error| invalid(error.to_string()))?;
        TlsConnector::from(self.0.clone()).connect(name, stream).await.map_err(|error| {
            let reason = error.get_ref().and_then(|inner| inner.downcast_ref()).map(explain);
            reason.map_or(error, invalid)
        })
    }
}

fn explain(error: &Error) -> String {
    use CertificateError as Problem;
    let reason = match error {
        Error::InvalidMessage(_) => "it did not respond with TLS",
        Error::InvalidCertificate(Problem::UnknownIssuer | Problem::BadSignature) => {
            "its certificate is not signed by a trusted CA"
        }
        Error::InvalidCertificate(Problem::NotValidForName | Problem::NotValidForNameContext { .. }) => {
            "this host is not among the subject alternative names of its certificate"
        }
        Error::InvalidCertificate(Problem::Expired | Problem::ExpiredContext { .. }) => {
            "its certificate has expired, or this machine's clock is wrong"
        }
        _ if CertificateProblem::of(error.clone()) == CertificateProblem::Outdated => {
            "its certificate is X.509 version 1, and must be reissued with extensions"
        }
        _ => return error.to_string(),
    };
    reason.to_owned()
}

#[derive(Debug)]
struct Policy {
    check: ServerCheck,
    roots: RootCertStore,
}

impl CertificatePolicy for Policy {
    fn judge(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let (ServerCheck::IssuerAndName(trusted) | ServerCheck::Issuer(trusted)) = &self.check else { return Ok(()) };
        let certificate = ParsedCertificate::try_from(end_entity)?;
        // As in Java, a certificate that is itself in the store needs no issuer. Self-signed ones are often CAs.
        if !trusted.0.iter().any(|known| known.as_ref() == end_entity.as_ref()) {
            let algorithms = provider().signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, algorithms)?;
        }
        match self.check {
            ServerCheck::IssuerAndName(_) => verify_server_name(&certificate, server_name),
            _ => Ok(()),
        }
    }
}
