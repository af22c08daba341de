//! Reads the certificate of a node from the files that its settings name.

use std::{io, path::PathBuf};

use parking_lot::Mutex;
use quorate_cluster_config::TlsConfig;
use quorate_protocol::tls::{CertificateProblem, NodeCertificate, TlsError};

/// The two files, and what was in them when they were last read.
#[derive(Debug)]
pub(crate) struct CertificateFiles {
    certificate: PathBuf,
    key: PathBuf,
    /// Without the key: nobody needs it in memory a second time.
    last: Mutex<Option<(Vec<u8>, [u8; 32])>>,
}

/// Why a node cannot offer TLS as its settings say.
#[derive(Debug, thiserror::Error)]
pub enum CertificatesError {
    /// One of them cannot be read.
    #[error("{path} cannot be read: {source}; check tls.cert and tls.key", path = .path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },
    /// Their contents cannot be used.
    #[error("{certificate} and {key} cannot be used as certificate and key: {problem}", certificate = .certificate.display(), key = .key.display())]
    Problem {
        /// The file of `tls.cert`.
        certificate: PathBuf,
        /// The file of `tls.key`.
        key: PathBuf,
        /// What is wrong.
        problem: CertificateProblem,
    },
    /// The authorities of clients cannot be used.
    #[error("{path} cannot be used as the file of tls.client_ca: {why}", path = .path.display())]
    ClientCa {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// See [`TlsError`].
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl CertificateFiles {
    /// The files that the settings name, if any.
    pub(super) fn of(config: &TlsConfig) -> Option<Self> {
        let (certificate, key) = (config.cert.clone()?, config.key.clone()?);
        Some(Self { certificate, key, last: Mutex::new(None) })
    }

    /// Reads the files; `None` if they are as they were when they were last used. Compares their contents, since tools replace files
    /// in many ways. Blocks.
    pub(super) fn read_changed(&self) -> Result<Option<NodeCertificate>, CertificatesError> {
        let read = |path: &PathBuf| {
            std::fs::read(path).map_err(|source| CertificatesError::Read { path: path.clone(), source })
        };
        let (certificate, key) = (read(&self.certificate)?, read(&self.key)?);
        let found = (certificate, *quorate_protocol::Fingerprint::of(&key).as_bytes());
        let mut last = self.last.lock();
        if last.as_ref() == Some(&found) {
            return Ok(None);
        }
        let problem = |problem| CertificatesError::Problem {
            certificate: self.certificate.clone(),
            key: self.key.clone(),
            problem,
        };
        let read = NodeCertificate::from_pem(&found.0, &key).map_err(problem)?;
        *last = Some(found);
        Ok(Some(read))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    fn pair() -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(vec!["node1".to_owned()]).unwrap().self_signed(&key).unwrap();
        let text = |kind: &str, der: Vec<u8>| pem::encode(&pem::Pem::new(kind, der));
        (text("CERTIFICATE", certificate.der().to_vec()), text("PRIVATE KEY", key.serialize_der()))
    }

    #[test]
    fn renewed_files_are_used_once_both_are_there() {
        let directory = tempfile::tempdir().unwrap();
        let (certificate, key) = (directory.path().join("node.pem"), directory.path().join("node.key"));
        let files = CertificateFiles::of(&TlsConfig {
            cert: Some(certificate.clone()),
            key: Some(key.clone()),
            ..TlsConfig::default()
        })
        .unwrap();
        assert!(matches!(files.read_changed(), Err(CertificatesError::Read { .. })));
        let (first, second) = (pair(), pair());
        std::fs::write(&certificate, &first.0).unwrap();
        std::fs::write(&key, &first.1).unwrap();
        assert!(files.read_changed().unwrap().is_some());
        assert!(files.read_changed().unwrap().is_none(), "nothing has changed");
        std::fs::write(&certificate, &second.0).unwrap();
        let half = files.read_changed().unwrap_err().to_string();
        assert!(half.ends_with("the key does not belong to the first certificate"), "{half}");
        std::fs::write(&key, &second.1).unwrap();
        assert!(files.read_changed().unwrap().is_some());
    }
}
