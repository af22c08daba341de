//! The fingerprint that identifies a client certificate.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::NodeKey;

/// The SHA-256 hash of the public key in a client certificate (the DER-encoded SubjectPublicKeyInfo). Displayed as
/// `sha256:` followed by 64 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClientKey(pub [u8; 32]);

impl fmt::Display for ClientKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        NodeKey(self.0).fmt(formatter)
    }
}
