//! Loads the certificate of a node from `tls.cert` and `tls.key`.

use std::{io, path::PathBuf};

use parking_lot::Mutex;
use quorate_cluster_config::TlsConfig;
use quorate_protocol::tls::{CertificateProblem, NodeCertificate, TlsError};

/// The two files and their contents when they were last loaded.
#[derive(Debug)]
pub(crate) struct CertificateFiles {
    certificate: PathBuf,
    key: PathBuf,
    /// The certificate and a hash of the key, to avoid a second copy of the key in memory.
    last: Mutex<Option<(Vec<u8>, [u8; 32])>>,
}

/// An error that prevents a node from serving TLS as configured.
#[derive(Debug, thiserror::Error)]
pub enum CertificatesError {
    /// The certificate or key file cannot be read.
    #[error("{path} cannot be read: {source}; check tls.cert and tls.key", path = .path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The contents of the certificate and key files are invalid.
    #[error("{certificate} and {key} cannot be used as certificate and key: {problem}", certificate = .certificate.display(), key = .key.display())]
    Problem {
        /// The file of `tls.cert`.
        certificate: PathBuf,
        /// The file of `tls.key`.
        key: PathBuf,
        /// The problem with the contents.
        problem: CertificateProblem,
    },
    /// The CA file for client certificates cannot be used.
    #[error("{path} cannot be used as tls.client_ca: {why}", path = .path.display())]
    ClientCa {
        /// The file.
        path: PathBuf,
        /// The reason why it cannot be used.
        why: String,
    },
    /// See [`TlsError`].
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl CertificateFiles {
    /// Returns the configured files, if any.
    pub(super) fn of(config: &TlsConfig) -> Option<Self> {
        let certificate = config.cert.clone()?;
        let key = config.key.clone()?;
        Some(Self { certificate, key, last: Mutex::new(None) })
    }

    /// Reads the files, and returns `None` if they are unchanged since they were last loaded. Compares the contents,
    /// because tools replace files in many different ways. Blocks.
    pub(super) fn read_changed(&self) -> Result<Option<NodeCertificate>, CertificatesError> {
        let read = |path: &PathBuf| {
            std::fs::read(path).map_err(|source| CertificatesError::Read { path: path.clone(), source })
        };
        let certificate = read(&self.certificate)?;
        let key = read(&self.key)?;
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
        let certificate = directory.path().join("node.pem");
        let key = directory.path().join("node.key");
        let files = CertificateFiles::of(&TlsConfig {
            cert: Some(certificate.clone()),
            key: Some(key.clone()),
            ..TlsConfig::default()
        })
        .unwrap();
        assert!(matches!(files.read_changed(), Err(CertificatesError::Read { .. })));
        let first = pair();
        let second = pair();
        std::fs::write(&certificate, &first.0).unwrap();
        std::fs::write(&key, &first.1).unwrap();
        assert!(files.read_changed().unwrap().is_some());
        assert!(files.read_changed().unwrap().is_none(), "nothing has changed");
        std::fs::write(&certificate, &second.0).unwrap();
        let half = files.read_changed().unwrap_err().to_string();
        assert!(half.ends_with("the key does not match the first certificate"), "{half}");
        std::fs::write(&key, &second.1).unwrap();
        assert!(files.read_changed().unwrap().is_some());
    }
}
