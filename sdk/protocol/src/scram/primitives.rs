//! The cryptographic primitives of SCRAM, named as in RFC 5802, section 3.

use std::num::NonZeroU32;

use quorate_cluster_config::ScramHash;
use ring::{digest, hmac, pbkdf2};
use zeroize::Zeroizing;

/// `H(text)`.
pub(super) fn hash(hash: ScramHash, text: &[u8]) -> Vec<u8> {
    let algorithm = match hash {
        ScramHash::Sha256 => &digest::SHA256,
        ScramHash::Sha512 => &digest::SHA512,
    };
    digest::digest(algorithm, text).as_ref().to_vec()
}

/// `HMAC(key, text)`.
pub(super) fn mac(hash: ScramHash, key: &[u8], text: &[u8]) -> Zeroizing<Vec<u8>> {
    let algorithm = match hash {
        ScramHash::Sha256 => hmac::HMAC_SHA256,
        ScramHash::Sha512 => hmac::HMAC_SHA512,
    };
    Zeroizing::new(hmac::sign(&hmac::Key::new(algorithm, key), text).as_ref().to_vec())
}

/// The two keys that a secret stands for.
pub(super) struct Keys {
    pub(super) client: Zeroizing<Vec<u8>>,
    pub(super) server: Zeroizing<Vec<u8>>,
}

impl Keys {
    /// `SaltedPassword` and what follows from it. Takes a millisecond for some thousand iterations.
    pub(super) fn derive(hash: ScramHash, secret: &str, salt: &[u8], iterations: u32) -> Self {
        let (algorithm, size) = match hash {
            ScramHash::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, digest::SHA256_OUTPUT_LEN),
            ScramHash::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, digest::SHA512_OUTPUT_LEN),
        };
        let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let mut salted = Zeroizing::new(vec![0; size]);
        pbkdf2::derive(algorithm, iterations, salt, secret.as_bytes(), &mut salted);
        Self::of_salted(hash, &salted)
    }

    /// Derives the keys from a `SaltedPassword`.
    pub(super) fn of_salted(hash: ScramHash, salted: &[u8]) -> Self {
        Self { client: mac(hash, salted, b"Client Key"), server: mac(hash, salted, b"Server Key") }
    }
}

/// `left XOR right`, of equal size.
pub(super) fn xor(left: &[u8], right: &[u8]) -> Zeroizing<Vec<u8>> {
    Zeroizing::new(left.iter().zip(right).map(|(left, right)| left ^ right).collect())
}
