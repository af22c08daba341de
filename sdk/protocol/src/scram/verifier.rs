//! SCRAM verifiers: the form in which the cluster stores secrets.

use quorate_cluster_config::{ScramHash, Verifier};
use subtle::ConstantTimeEq;

use super::{
    ITERATIONS_CHOSEN, ITERATIONS_GENERATED,
    primitives::{Keys, hash, mac},
};

const SALT_BYTES: usize = 16;

/// Computes the verifier of a secret. An iteration count below [`ITERATIONS_GENERATED`] is raised to it, because
/// clients reject lower counts. Takes several milliseconds, so async code must run it on a blocking thread.
#[must_use]
pub fn verifier(hash: ScramHash, secret: &str, iterations: u32) -> Verifier {
    of_salt(hash, secret, &rand::random::<[u8; SALT_BYTES]>(), iterations.max(ITERATIONS_GENERATED))
}

pub(super) fn of_salt(algorithm: ScramHash, secret: &str, salt: &[u8], iterations: u32) -> Verifier {
    of_keys(algorithm, &Keys::derive(algorithm, secret, salt, iterations), salt, iterations)
}

/// Computes the verifier of a secret that the client has already hashed, as Kafka's tools do (`SaltedPassword` in RFC
/// 5802).
#[must_use]
pub fn verifier_of_salted(algorithm: ScramHash, salted: &[u8], salt: &[u8], iterations: u32) -> Verifier {
    of_keys(algorithm, &Keys::of_salted(algorithm, salted), salt, iterations)
}

fn of_keys(algorithm: ScramHash, keys: &Keys, salt: &[u8], iterations: u32) -> Verifier {
    Verifier {
        hash: algorithm,
        salt: salt.to_vec(),
        iterations,
        stored_key: hash(algorithm, &keys.client),
        server_key: keys.server.to_vec(),
    }
}

/// Returns true if a plain-text secret matches the verifier. Takes several milliseconds, like [`verifier`].
#[must_use]
pub fn is_secret_of(secret: &str, verifier: &Verifier) -> bool {
    let keys = Keys::derive(verifier.hash, secret, &verifier.salt, verifier.iterations);
    hash(verifier.hash, &keys.client).ct_eq(&verifier.stored_key).into()
}

/// Returns a verifier that matches no secret, for an unknown name. A name always gets the same salt, like an existing
/// name, so responses do not reveal which users exist. `key` is secret and identical on all nodes.
#[must_use]
pub fn decoy(algorithm: ScramHash, key: &[u8], name: &str) -> Verifier {
    let made_up = |what: &str| mac(algorithm, key, format!("{what} {name}").as_bytes());
    let salt = made_up("salt");
    // Some that exist were chosen, and others generated. Tokens are all generated.
    let was_chosen = !name.contains('/') && made_up("iterations").first().is_some_and(|byte| byte % 2 == 0);
    Verifier {
        hash: algorithm,
        salt: salt[..SALT_BYTES].to_vec(),
        iterations: if was_chosen { ITERATIONS_CHOSEN } else { ITERATIONS_GENERATED },
        // No preimage of this hash is known.
        stored_key: made_up("stored key").to_vec(),
        server_key: made_up("server key").to_vec(),
    }
}
