//! The certificate authorities (CAs) for client certificates, loaded from `tls.client_ca`.

use std::path::PathBuf;

use parking_lot::Mutex;
use quorate_cluster_config::{Name, TlsConfig};
use quorate_protocol::tls::{ClientAuthorities, ClientCertificate};

use super::{describe::subject, files::CertificatesError};

/// The CA file and its contents when it was last loaded.
#[derive(Debug)]
pub(super) struct ClientCaFile {
    path: PathBuf,
    last: Mutex<Option<(Vec<u8>, ClientAuthorities)>>,
}

impl ClientCaFile {
    /// Returns the configured file, if any.
    pub(super) fn of(config: &TlsConfig) -> Option<Self> {
        Some(Self { path: config.client_ca.clone()?, last: Mutex::new(None) })
    }

    /// Reads the file and returns true if it has changed. If it is invalid, the previous CAs stay in effect. Blocks.
    pub(super) fn read(&self) -> Result<bool, CertificatesError> {
        let failed = |why: String| CertificatesError::ClientCa { path: self.path.clone(), why };
        let text = std::fs::read(&self.path).map_err(|error| failed(error.to_string()))?;
        if self.last.lock().as_ref().is_some_and(|(last, _)| *last == text) {
            return Ok(false);
        }
        let authorities = ClientAuthorities::from_pem(&text).map_err(|problem| failed(problem.to_string()))?;
        *self.last.lock() = Some((text, authorities));
        Ok(true)
    }

    /// Returns the CAs that are in effect.
    pub(super) fn authorities(&self) -> Option<ClientAuthorities> {
        self.last.lock().as_ref().map(|(_, authorities)| authorities.clone())
    }

    /// Returns the user named in a certificate that one of the CAs signed, or the reason why there is none.
    pub(super) fn user(&self, shown: &ClientCertificate) -> Result<Name, String> {
        self.authorities().ok_or("tls.client_ca is not loaded")?.verify(shown)?;
        subject(shown.der())
            .ok_or_else(|| "its subject must have exactly one common name (CN) that is a valid user name".to_owned())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{ClusterId, NodeConfig};
    use quorate_protocol::tls::CertificateRequest;

    use super::*;
    use crate::certificates::{Certificates, make_authority};

    #[test]
    fn a_file_that_cannot_be_used_leaves_the_former_authorities() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("clients.pem");
        let file = ClientCaFile::of(&TlsConfig { client_ca: Some(path.clone()), ..TlsConfig::default() }).unwrap();
        assert!(file.read().unwrap_err().to_string().contains("tls.client_ca"));
        let authority = make_authority(ClusterId(7), 1, 0).unwrap();
        std::fs::write(&path, pem::encode(&pem::Pem::new("CERTIFICATE", authority.certificate))).unwrap();
        assert_eq!((file.read().unwrap(), file.read().unwrap()), (true, false));
        std::fs::write(&path, "nothing").unwrap();
        assert!(file.read().is_err() && file.last.lock().is_some());
    }

    #[test]
    fn browsers_are_asked_only_for_certificates_that_can_log_in() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("clients.pem");
        let mut config = NodeConfig::new("data");
        let request =
            |config: &_, has_registered| Certificates::new(config).unwrap().request_for_browsers(has_registered);
        assert!(matches!(request(&config, false), CertificateRequest::None));
        let authority = make_authority(ClusterId(7), 1, 0).unwrap();
        std::fs::write(&path, pem::encode(&pem::Pem::new("CERTIFICATE", authority.certificate))).unwrap();
        config.tls.client_ca = Some(path);
        assert!(matches!(request(&config, false), CertificateRequest::SignedBy(_)));
        assert!(matches!(request(&config, true), CertificateRequest::Any));
    }
}
