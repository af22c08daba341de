//! New keys.

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};

/// Makes a key of the kind that is checked fastest. With P-384, which is the library's own choice, a client takes ten times as long for a
/// connection, and after the death of a leader a thousand clients connect at once.
pub(crate) fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}
