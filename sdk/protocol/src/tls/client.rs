//! The client side of TLS.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use quorate_cluster_config::Address;
use rustls::{
    ClientConfig, RootCertStore, SupportedProtocolVersion,
    pki_types::{CertificateDer, ServerName},
    sign::SingleCertAndKey,
    version::{TLS12, TLS13},
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use super::{
    CertificateProblem, NODE_NAME, NodeCertificate, TlsError, binding, client_key,
    pem_file::certificates,
    pinned::Pinned,
    provider,
    trust::{Tls, Trust},
    verifier::PolicyVerifier,
};

/// The client's end of a TLS connection.
pub type ClientStream<S> = tokio_rustls::client::TlsStream<S>;

type Versions = &'static [&'static SupportedProtocolVersion];

static NODE_VERSIONS: Versions = &[&TLS13];
static EXTERNAL_VERSIONS: Versions = &[&TLS13, &TLS12];

/// Establishes TLS connections to nodes. Sessions are resumed as long as the trusted CAs do not change.
#[derive(Debug)]
pub struct TlsClient {
    tls: Tls,
    own: Option<OwnFiles>,
    last: Mutex<Option<Made>>,
}

/// The files of the client certificate and its key.
#[derive(Clone, Debug)]
struct OwnFiles {
    certificate: PathBuf,
    key: PathBuf,
}

/// A cached configuration and the inputs it was built from.
#[derive(Debug)]
struct Made {
    versions: Versions,
    authorities: Vec<CertificateDer<'static>>,
    own: Option<NodeCertificate>,
    config: Arc<ClientConfig>,
}

impl TlsClient {
    /// Accepts nodes as `tls` says.
    #[must_use]
    pub fn new(tls: Tls) -> Self {
        Self { tls, own: None, last: Mutex::new(None) }
    }

    /// Presents the client certificate in this PEM file, with the key in the other, to nodes that request one. Both
    /// files are read for each new connection.
    #[must_use]
    pub fn showing(self, certificate: PathBuf, key: PathBuf) -> Self {
        Self { own: Some(OwnFiles { certificate, key }), ..self }
    }

    /// Returns the client certificate's file, if any.
    #[must_use]
    pub fn shown(&self) -> Option<&Path> {
        self.own.as_ref().map(|own| own.certificate.as_path())
    }

    /// Performs the TLS handshake on a stream to `address`. Also returns the 32-byte channel binding (`tls-exporter`,
    /// RFC 9266).
    ///
    /// # Errors
    /// See [`TlsError`]. The caller sets the deadline.
    pub async fn connect<S>(&self, address: &Address, stream: S) -> Result<(ClientStream<S>, [u8; 32]), TlsError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let config = self.config(NODE_VERSIONS).await?;
        let host = address.host();
        // Container host names are not always valid certificate names.
        let name = ServerName::try_from(host.to_owned()).or_else(|_| ServerName::try_from(NODE_NAME));
        let name = name.map_err(|error| TlsError::Other(error.to_string()))?;
        let failed = |error| TlsError::of_handshake(&error, &self.tls, host);
        let stream = TlsConnector::from(config).connect(name, stream).await.map_err(failed)?;
        let binding = binding(stream.get_ref().1).map_err(failed)?;
        Ok((stream, binding))
    }

    /// Performs the TLS handshake with a server that is not a node. It also allows TLS 1.2, and has no channel binding.
    ///
    /// # Errors
    /// The error of the stream if that fails, or else one that wraps a [`TlsError`]. The caller sets the deadline.
    pub async fn connect_external<S>(&self, address: &Address, stream: S) -> io::Result<ClientStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let config = self.config(EXTERNAL_VERSIONS).await.map_err(io::Error::other)?;
        let name = ServerName::try_from(address.host().to_owned());
        let name = name.map_err(|error| io::Error::other(TlsError::Other(error.to_string())))?;
        TlsConnector::from(config).connect(name, stream).await.map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => io::Error::other(TlsError::of_handshake(&error, &self.tls, address.host())),
            _ => error,
        })
    }

    async fn config(&self, versions: Versions) -> Result<Arc<ClientConfig>, TlsError> {
        let tls = self.tls.clone();
        let own = self.own.clone();
        // Reread the files, so that a renewed CA or certificate needs no restart.
        let read = move || Ok((authorities(&tls)?, own.as_ref().map(OwnFiles::read).transpose()?));
        let read = tokio::task::spawn_blocking(read).await;
        let (authorities, own) = read.map_err(|error| TlsError::Other(error.to_string()))??;
        let mut last = self.last.lock();
        // A key belongs to one certificate.
        let is_own = |made: &Made| {
            made.own.iter().flat_map(NodeCertificate::chain).eq(own.iter().flat_map(NodeCertificate::chain))
        };
        let is_same = |made: &&Made| made.versions == versions && made.authorities == authorities && is_own(made);
        if let Some(made) = last.as_ref().filter(is_same) {
            return Ok(made.config.clone());
        }
        let config = Arc::new(self.make(versions, &authorities, own.as_ref())?);
        *last = Some(Made { versions, authorities, own, config: config.clone() });
        Ok(config)
    }

    fn make(
        &self,
        versions: Versions,
        authorities: &[CertificateDer<'static>],
        own: Option<&NodeCertificate>,
    ) -> Result<ClientConfig, TlsError> {
        let failed = |error: rustls::Error| TlsError::Other(error.to_string());
        let builder = ClientConfig::builder_with_provider(provider());
        let builder = builder.with_protocol_versions(versions).map_err(failed)?;
        let config = match &self.tls.0 {
            Trust::Pinned(fingerprint) => {
                builder.dangerous().with_custom_certificate_verifier(Arc::new(PolicyVerifier::by(Pinned(*fingerprint))))
            }
            Trust::CaFile(path) => {
                let mut roots = RootCertStore::empty();
                let add = |authority: &CertificateDer<'static>| roots.add(authority.clone());
                authorities.iter().try_for_each(add).map_err(|error| unusable(path, &error))?;
                builder.with_root_certificates(roots)
            }
            Trust::System => {
                let mut roots = RootCertStore::empty();
                // Some trust stores contain CA certificates that can no longer be parsed.
                roots.add_parsable_certificates(authorities.iter().cloned());
                builder.with_root_certificates(roots)
            }
        };
        Ok(match own {
            Some(own) => config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own.key()))),
            None => config.with_no_client_auth(),
        })
    }
}

/// Checks that the certificate and key in these PEM files can be used as a client certificate. Blocks.
///
/// # Errors
/// The error names the file that cannot be used, and the reason.
pub fn check_certificate(certificate: &Path, key: &Path) -> Result<(), TlsError> {
    OwnFiles { certificate: certificate.to_owned(), key: key.to_owned() }.read().map(|_| ())
}

impl OwnFiles {
    /// Blocks.
    fn read(&self) -> Result<NodeCertificate, TlsError> {
        let failed = |path: &Path, why: String| TlsError::OwnCertificate { path: path.to_owned(), why };
        let read = |path: &Path| std::fs::read(path).map_err(|error| failed(path, error.to_string()));
        let certificate = read(&self.certificate)?;
        let key = read(&self.key)?;
        NodeCertificate::from_pem(&certificate, &key).map_err(|problem| {
            let is_of_certificate = problem == CertificateProblem::Unmatched
                || client_key(&certificate).is_err_and(|alone| alone == problem);
            let path = if is_of_certificate { &self.certificate } else { &self.key };
            failed(path, problem.to_string())
        })
    }
}

/// Loads the CAs that a client trusts, other than a pinned certificate. Blocks.
fn authorities(tls: &Tls) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    match &tls.0 {
        Trust::Pinned(_) => Ok(Vec::new()),
        Trust::CaFile(path) => {
            let text = std::fs::read(path).map_err(|error| unusable(path, &error))?;
            certificates(&text).map_err(|problem| match problem {
                CertificateProblem::Unusable(why) => unusable(path, &why),
                _ => unusable(path, &"it contains no certificate, or a corrupt one"),
            })
        }
        Trust::System => {
            let found = rustls_native_certs::load_native_certs().certs;
            if found.is_empty() { Err(TlsError::NoSystemAuthorities) } else { Ok(found) }
        }
    }
}

fn unusable(path: &Path, why: &impl ToString) -> TlsError {
    TlsError::CaFile { path: path.to_owned(), why: why.to_string() }
}
