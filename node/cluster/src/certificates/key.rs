//! Key generation.

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};

/// Generates a P-256 key, the fastest type to verify. With the library's default, P-384, a client takes ten times as
/// long to connect, and a leader failure can make a thousand clients connect simultaneously.
pub(crate) fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}
