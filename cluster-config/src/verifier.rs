//! Verifiers: the stored form of passwords, tokens and invitations.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The hash function of a SCRAM login.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ScramHash {
    /// `SCRAM-SHA-256`.
    Sha256,
    /// `SCRAM-SHA-512`.
    Sha512,
}

/// The stored form of a secret: enough to verify a SCRAM login (RFC 5802), but not to log in. It allows offline
/// guessing of the secret, so it is never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verifier {
    /// The hash function used to derive the keys.
    pub hash: ScramHash,
    /// Random bytes, different for each verifier.
    pub salt: Vec<u8>,
    /// The PBKDF2 iteration count.
    pub iterations: u32,
    /// The hash of the key that a client proves it has.
    pub stored_key: Vec<u8>,
    /// The key with which a node proves that it knows the verifier.
    pub server_key: Vec<u8>,
}

impl fmt::Debug for Verifier {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Verifier").field("hash", &self.hash).finish_non_exhaustive()
    }
}

/// The stored form of an invitation: enough to verify it, but not to use it. It is never printed.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvitationVerifier {
    /// The hash of the key that an invited node proves it has. It identifies the invitation in the metadata.
    pub stored_key: [u8; 32],
    /// The key with which the cluster proves to the node that it issued the invitation.
    pub cluster_key: [u8; 32],
}

impl fmt::Debug for InvitationVerifier {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("InvitationVerifier")
    }
}
