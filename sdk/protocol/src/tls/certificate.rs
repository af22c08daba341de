//! The certificate chain and private key of a node or client.

use std::sync::Arc;

use rustls::{
    CertificateError, Error, InconsistentKeys,
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer},
    sign::CertifiedKey,
};

use super::{Fingerprint, pem_file, provider};

/// A certificate chain and its private key.
#[derive(Clone, Debug)]
pub struct NodeCertificate(Arc<CertifiedKey>);

/// The reason a certificate or key cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateProblem {
    /// No certificate was found.
    #[error("no certificate found: the file must be in PEM format, with CA certificates last")]
    NoCertificate,
    /// No private key was found.
    #[error("no readable private key found: the key must be in PEM format and not password-protected")]
    NoKey,
    /// The key does not match the certificate.
    #[error("the key does not match the first certificate")]
    Unmatched,
    /// The certificate uses the obsolete X.509 version 1.
    #[error(
        "the certificate is X.509 version 1, which `openssl x509 -req` creates without -extfile: reissue it with \
         extensions, such as \
         basicConstraints=CA:FALSE"
    )]
    Outdated,
    /// The certificate or the key cannot be used.
    #[error("the certificate or its key cannot be used: {0}")]
    Unusable(String),
}

impl CertificateProblem {
    pub(super) fn of(error: Error) -> Self {
        match error {
            Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => Self::Unmatched,
            Error::NoCertificatesPresented => Self::NoCertificate,
            // rustls has no error of its own for it, only the name in the library after it.
            Error::InvalidCertificate(CertificateError::Other(other))
                if other.to_string() == "UnsupportedCertVersion" =>
            {
                Self::Outdated
            }
            error => Self::Unusable(error.to_string()),
        }
    }
}

impl NodeCertificate {
    /// Takes a chain, the node's own certificate first, and a key in PKCS #8, all in DER.
    ///
    /// # Errors
    /// Fails if the key does not belong to the first certificate, or one of the two cannot be used.
    pub fn from_der(chain: impl IntoIterator<Item = Vec<u8>>, key: Vec<u8>) -> Result<Self, CertificateProblem> {
        let chain = chain.into_iter().map(CertificateDer::from).collect();
        Self::new(chain, PrivatePkcs8KeyDer::from(key).into())
    }

    /// Reads the contents of two PEM files: the chain, the node's own certificate first, and the private key.
    ///
    /// # Errors
    /// Fails if one of them holds nothing usable, or they do not belong together.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, CertificateProblem> {
        Self::new(pem_file::certificates(chain)?, pem_file::private_key(key)?)
    }

    fn new(chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Result<Self, CertificateProblem> {
        let made = CertifiedKey::from_der(chain, key.clone_key(), &provider());
        made.map(|key| Self(Arc::new(key))).map_err(|error| match error {
            // The provider's only error for a key that it cannot load.
            Error::General(_) => CertificateProblem::Unusable(super::key_problem::explain(&key)),
            error => CertificateProblem::of(error),
        })
    }

    /// The certificates in DER, the node's own first.
    pub fn chain(&self) -> impl Iterator<Item = &[u8]> {
        self.0.cert.iter().map(AsRef::as_ref)
    }

    /// The fingerprint of the node's own certificate.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(self.chain().next().unwrap_or_default())
    }

    pub(super) fn key(&self) -> Arc<CertifiedKey> {
        self.0.clone()
    }
}
