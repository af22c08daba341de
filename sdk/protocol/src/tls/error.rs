//! Client-side TLS errors, with human-readable messages.

use std::{io, path::PathBuf};

use rustls::{AlertDescription, CertificateError, Error};

use super::trust::{Tls, Trust};

/// The reason a TLS connection to a node failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// The CA file cannot be used.
    #[error("{path} cannot be used: {why}; it must contain PEM certificates, as printed by `quorate \
        tls ca`", path = .path.display())]
    CaFile {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// The client certificate or its key cannot be used.
    #[error("{path} cannot be used to log in: {why}", path = .path.display())]
    OwnCertificate {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// The system trust store has no CA certificates.
    #[error(
        "the system trust store has no certificate authority; install the ca-certificates package, or specify a CA file"
    )]
    NoSystemAuthorities,
    /// The node has no certificate yet.
    #[error(
        "the node has no TLS certificate yet; one is issued when all nodes of the cluster are up and run a build \
         that supports TLS"
    )]
    NoCertificate,
    /// The other side does not speak TLS.
    #[error("the remote end did not respond with TLS; nodes that run older builds do not support it")]
    NotTls,
    /// The certificate of the node is not accepted.
    #[error("the node's certificate is not trusted: {0}")]
    Untrusted(String),
    /// Anything else.
    #[error("no TLS connection: {0}")]
    Other(String),
}

impl TlsError {
    /// Explains the failure of a handshake with `host`.
    pub(super) fn of_handshake(error: &io::Error, tls: &Tls, host: &str) -> Self {
        let Some(inner) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
            return match error.kind() {
                io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
                    Self::NotTls
                }
                _ => Self::Other(error.to_string()),
            };
        };
        match inner {
            Error::AlertReceived(AlertDescription::AccessDenied) => Self::NoCertificate,
            Error::InvalidMessage(_) => Self::NotTls,
            Error::InvalidCertificate(problem) => Self::Untrusted(untrusted(problem, tls, host)),
            other => Self::Other(other.to_string()),
        }
    }
}

fn untrusted(problem: &CertificateError, tls: &Tls, host: &str) -> String {
    match problem {
        CertificateError::UnknownIssuer => match &tls.0 {
            Trust::Pinned(fingerprint) => format!("no certificate in its chain has the fingerprint {fingerprint}"),
            Trust::CaFile(path) => format!("it is not signed by a CA in {}", path.display()),
            Trust::System => "it is not signed by a CA in the system trust store".to_owned(),
        },
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            format!("it is not valid for {host}; connect to one of its names, which `quorate tls status` lists")
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "it has expired, or this machine's clock is wrong".to_owned()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "it is not valid yet, or this machine's clock is wrong".to_owned()
        }
        // `openssl req -x509` makes such ones. rustls has no error of its own for them, only the name in the library
        // after it.
        CertificateError::Other(other) if other.to_string() == "CaUsedAsEndEntity" => {
            "it is a CA certificate, not a node certificate; pin its fingerprint, or reissue it with \
             basicConstraints=CA:FALSE"
                .to_owned()
        }
        other => Error::InvalidCertificate(other.clone()).to_string(),
    }
}
