//! The certificate that this node presents to TLS clients.
//!
//! It is loaded from `tls.cert` and `tls.key`. Without these settings, the node issues its own certificate with the
//! certificate authority (CA) in its copy of the metadata, which requires no other node.
//!
//! * `authority.rs` creates CAs and certificates, and `names.rs` selects the names that a certificate covers.
//! * `key.rs` generates keys, `files.rs` loads the two files, and `describe.rs` parses certificates.
//! * `client_ca.rs` loads the CAs whose certificates clients can log in with.
//!
//! The background tasks are in `certificate_renewal.rs`, and the expiry warning is in `monitor/certificate_expiry.rs`.

pub(crate) mod authority;
mod client_ca;
pub(crate) mod describe;
pub(crate) mod files;
mod key;
pub(crate) mod names;

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_cluster_config::{Name, NodeConfig};
use quorate_protocol::tls::{CertificateRequest, ClientCertificate, NodeCertificate, ShownCertificate, TlsServer};

use self::{client_ca::ClientCaFile, files::CertificateFiles};

pub use authority::{make_authority, make_successor};
pub use describe::{CertificateSummary, describe};
pub use files::CertificatesError;
pub(crate) use key::new_key;
pub use names::names;

/// The ALPN protocols of the HTTP port, which supports nothing newer than HTTP/1.1.
const HTTP_PROTOCOLS: &[&str] = &["http/1.1"];

/// The certificate of this node, and the TLS servers of the two ports that present it.
#[derive(Debug)]
pub struct Certificates {
    shown: Arc<ShownCertificate>,
    described: Mutex<Option<CertificateSummary>>,
    /// The source of the certificate, unless the cluster issues it.
    files: Option<CertificateFiles>,
    /// The CAs for client certificates.
    client_ca: Option<ClientCaFile>,
    /// The TLS server for the client port.
    pub client_port: TlsServer,
    /// The TLS server for the HTTP port.
    pub http_port: TlsServer,
}

impl Certificates {
    /// Loads the configured certificate files, if any.
    pub fn new(config: &NodeConfig) -> Result<Self, CertificatesError> {
        let shown = Arc::new(ShownCertificate::default());
        let certificates = Self {
            described: Mutex::new(None),
            files: CertificateFiles::of(&config.tls),
            client_ca: ClientCaFile::of(&config.tls),
            client_port: TlsServer::new(shown.clone(), &[])?,
            http_port: TlsServer::new(shown.clone(), HTTP_PROTOCOLS)?,
            shown,
        };
        certificates.renew()?;
        certificates.renew_client_authorities()?;
        Ok(certificates)
    }

    /// Reloads the certificate from its files if they have changed. Blocks.
    pub(crate) fn renew(&self) -> Result<(), CertificatesError> {
        let Some(files) = &self.files else { return Ok(()) };
        if let Some(certificate) = files.read_changed()? {
            tracing::info!(fingerprint = %certificate.fingerprint(), "presenting a new certificate to clients");
            self.show(certificate);
        }
        Ok(())
    }

    /// Reloads the CAs for client certificates if the file has changed. Blocks.
    pub(crate) fn renew_client_authorities(&self) -> Result<(), CertificatesError> {
        if let Some(file) = &self.client_ca
            && file.read()?
        {
            tracing::info!("accepting client certificates signed by the CAs in tls.client_ca");
        }
        Ok(())
    }

    /// Returns the user named in a client certificate that a configured client CA signed, or the reason why there is
    /// none.
    pub fn user(&self, shown: &ClientCertificate) -> Result<Name, String> {
        self.client_ca.as_ref().ok_or("tls.client_ca is not set")?.user(shown)
    }

    /// Returns the narrowest request that covers all certificates with which a client can log in, because a browser
    /// asks its user to choose among those that fit. The issuer of a registered certificate is unknown.
    pub fn request_for_browsers(&self, has_registered: bool) -> CertificateRequest {
        match self.client_ca.as_ref().and_then(ClientCaFile::authorities) {
            _ if has_registered => CertificateRequest::Any,
            Some(authorities) => CertificateRequest::SignedBy(authorities),
            None => CertificateRequest::None,
        }
    }

    /// Presents this certificate on new connections.
    pub(crate) fn show(&self, certificate: NodeCertificate) {
        *self.described.lock() = certificate.chain().next().and_then(describe);
        self.shown.set(certificate);
    }

    /// Returns a summary of the current certificate, or `None` if there is none.
    pub fn described(&self) -> Option<CertificateSummary> {
        self.described.lock().clone()
    }

    /// Returns true if the certificate is loaded from files.
    pub fn are_from_files(&self) -> bool {
        self.files.is_some()
    }
}
