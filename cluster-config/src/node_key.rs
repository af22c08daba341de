//! The fingerprint that identifies a node to its peers.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The SHA-256 hash of a node's public key (the DER-encoded SubjectPublicKeyInfo). Displayed as `sha256:` followed by
/// 64 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeKey(pub [u8; 32]);

impl fmt::Display for NodeKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("sha256:")?;
        self.0.iter().try_for_each(|byte| write!(formatter, "{byte:02x}"))
    }
}
