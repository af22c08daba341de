//! The certificate that this node shows to clients with TLS.
//!
//! It comes from the files that `tls.cert` and `tls.key` name. Without them the node signs one by itself, with the authority in its
//! copy of the metadata: for that it needs no other node.
//!
//! * `authority.rs` makes authorities and certificates, `names.rs` decides for which names;
//! * `key.rs` makes keys; `files.rs` reads the two files; `describe.rs` tells what a certificate says;
//! * `client_ca.rs` has the authorities whose certificates clients may log in with;
//! * `keeper.rs` has the background loops; `condition.rs` says when an operator is needed.

pub(crate) mod authority;
mod client_ca;
pub(crate) mod describe;
pub(crate) mod files;
mod key;
pub(crate) mod names;

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_cluster_config::{Name, NodeConfig};
use quorate_protocol::tls::{ClientCertificate, NodeCertificate, ShownCertificate, TlsServer};

use self::{client_ca::ClientCaFile, files::CertificateFiles};

pub use authority::make_authority;
pub use authority::make_successor;
pub use describe::CertificateSummary;
pub use describe::describe;
pub use files::CertificatesError;
pub(crate) use key::new_key;
pub use names::names;

/// What HTTP clients may ask for: the port speaks nothing newer.
const HTTP_PROTOCOLS: &[&str] = &["http/1.1"];

/// The certificate of this node, and the two ports that show it.
#[derive(Debug)]
pub struct Certificates {
    shown: Arc<ShownCertificate>,
    described: Mutex<Option<CertificateSummary>>,
    /// Where the certificate comes from, if the cluster does not make it.
    files: Option<CertificateFiles>,
    /// The authorities that sign for clients.
    client_ca: Option<ClientCaFile>,
    pub client_port: TlsServer,
    pub http_port: TlsServer,
}

impl Certificates {
    /// Reads the files, if the settings name any.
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

    /// Shows the certificate in the files, if it is another one by now. Blocks.
    pub(crate) fn renew(&self) -> Result<(), CertificatesError> {
        let Some(files) = &self.files else { return Ok(()) };
        if let Some(certificate) = files.read_changed()? {
            tracing::info!(fingerprint = %certificate.fingerprint(), "shows clients a new certificate");
            self.show(certificate);
        }
        Ok(())
    }

    /// Takes up the authorities that sign for clients, if they are others by now. Blocks.
    pub(crate) fn renew_client_authorities(&self) -> Result<(), CertificatesError> {
        if let Some(file) = &self.client_ca
            && file.read()?
        {
            tracing::info!("takes certificates of clients from the authorities in tls.client_ca");
        }
        Ok(())
    }

    /// The user whom the certificate of a client names, if an authority for clients has signed it.
    pub fn user(&self, shown: &ClientCertificate) -> Option<Name> {
        self.client_ca.as_ref()?.user(shown)
    }

    /// Shows this certificate to new connections.
    pub(crate) fn show(&self, certificate: NodeCertificate) {
        *self.described.lock() = certificate.chain().next().and_then(describe);
        self.shown.set(certificate);
    }

    /// What the present certificate says; `None` if there is none.
    pub fn described(&self) -> Option<CertificateSummary> {
        self.described.lock().clone()
    }

    /// Whether the certificate comes from files.
    pub fn are_from_files(&self) -> bool {
        self.files.is_some()
    }
}
