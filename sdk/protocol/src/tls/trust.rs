//! Certificate fingerprints and the client's trust settings.

use std::{
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
};

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

const ALGORITHM: &str = "sha256:";

/// The SHA-256 fingerprint of a certificate. Its text form is `sha256:` followed by 64 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Fingerprint([u8; 32]);

/// The error for a string that is not a valid fingerprint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a valid fingerprint: expected sha256: followed by 64 hexadecimal digits; see `quorate tls status`"
)]
pub struct FingerprintError(String);

impl Fingerprint {
    /// Computes the fingerprint of a DER-encoded certificate.
    #[must_use]
    pub fn of(certificate: &[u8]) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(digest(&SHA256, certificate).as_ref());
        Self(bytes)
    }

    /// Creates a fingerprint from its bytes.
    #[must_use]
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the fingerprint's bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(ALGORITHM)?;
        self.0.iter().try_for_each(|byte| write!(formatter, "{byte:02x}"))
    }
}

impl FromStr for Fingerprint {
    type Err = FingerprintError;

    /// Also accepts the output format of `openssl x509 -fingerprint -sha256`: uppercase, with colons between the bytes.
    fn from_str(text: &str) -> Result<Self, FingerprintError> {
        let error = || FingerprintError(text.to_owned());
        let digits = text.strip_prefix(ALGORITHM).unwrap_or(text).bytes().filter(|byte| *byte != b':');
        let digits = digits.map(|digit| char::from(digit).to_digit(16).and_then(|digit| u8::try_from(digit).ok()));
        let digits: Vec<u8> = digits.collect::<Option<_>>().ok_or_else(error)?;
        let bytes: Vec<u8> = digits.as_chunks().0.iter().map(|[high, low]| high << 4 | low).collect();
        match (digits.len(), bytes.try_into()) {
            (64, Ok(bytes)) => Ok(Self(bytes)),
            _ => Err(error()),
        }
    }
}

/// A client's TLS configuration, which determines the certificates that it trusts.
///
/// Its text form is a fingerprint, the path of a CA file, or `system`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls(pub(super) Trust);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    Pinned(Fingerprint),
    CaFile(PathBuf),
    System,
}

impl Tls {
    /// Trusts a node that presents the certificate with this fingerprint, either as its own certificate or as the CA
    /// that signed it.
    ///
    /// Certificates issued by the cluster's built-in CA do not need to match the node's address, because only the
    /// cluster's nodes have them. Pinning therefore also works through port forwarding.
    #[must_use]
    pub fn pinned(fingerprint: Fingerprint) -> Self {
        Self(Trust::Pinned(fingerprint))
    }

    /// Trusts a node whose certificate is signed by a CA in this PEM file and matches the node's address. The file is
    /// read for each new connection.
    #[must_use]
    pub fn ca_file(path: impl Into<PathBuf>) -> Self {
        Self(Trust::CaFile(path.into()))
    }

    /// Trusts a node whose certificate is signed by a CA in the system trust store and matches the node's address.
    #[must_use]
    pub fn system() -> Self {
        Self(Trust::System)
    }
}

const SYSTEM: &str = "system";

impl fmt::Display for Tls {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Trust::Pinned(fingerprint) => fingerprint.fmt(formatter),
            Trust::CaFile(path) if path == Path::new(SYSTEM) => write!(formatter, "./{SYSTEM}"),
            Trust::CaFile(path) => path.display().fmt(formatter),
            Trust::System => formatter.write_str(SYSTEM),
        }
    }
}

impl FromStr for Tls {
    type Err = FingerprintError;

    fn from_str(text: &str) -> Result<Self, FingerprintError> {
        match text {
            SYSTEM => Ok(Self::system()),
            // An empty text is no path either.
            "" => Err(FingerprintError(String::new())),
            _ if text.starts_with(ALGORITHM) => text.parse().map(Self::pinned),
            _ => Ok(Self::ca_file(text)),
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_is_read_as_it_is_written_and_as_openssl_writes_it() {
        let fingerprint = Fingerprint(std::array::from_fn(|at| 7 * at as u8));
        let text = fingerprint.to_string();
        assert_eq!(text, "sha256:00070e151c232a31383f464d545b626970777e858c939aa1a8afb6bdc4cbd2d9");
        assert_eq!(text.parse(), Ok(fingerprint));
        let bytes: Vec<String> = fingerprint.0.iter().map(|byte| format!("{byte:02X}")).collect();
        assert_eq!(bytes.join(":").parse(), Ok(fingerprint));
    }

    #[test]
    fn other_texts_are_no_fingerprints() {
        for text in ["", "sha256:", "sha256:00", &"0".repeat(63), &"0".repeat(65), &"g".repeat(64)] {
            assert!(text.parse::<Fingerprint>().is_err(), "{text}");
        }
    }

    #[test]
    fn what_a_client_trusts_is_read_as_it_is_written() {
        let pinned = Tls::pinned(Fingerprint([7; 32]));
        for tls in [pinned, Tls::ca_file("/etc/quorate/ca.pem"), Tls::ca_file("./system"), Tls::system()] {
            assert_eq!(tls.to_string().parse::<Tls>().unwrap(), tls);
        }
        assert!("sha256:12".parse::<Tls>().is_err() && "".parse::<Tls>().is_err());
    }
}
