//! Hashes derived from a credential: a key for signing sessions, and a fingerprint for detecting changes.

use quorate_cluster_config::{LoginName, Verifier};
use quorate_node_cluster::JoinedNode;
use quorate_raft::WallClock;
use ring::digest;

use super::lookup::cluster_secret;

/// Domain separation labels for these hashes.
const SESSION: &[u8] = b"Quorate session 1";
const MARK: &[u8] = b"Quorate login 1";

/// Returns the key for signing the sessions of a login. Only the nodes know it, and it is the same on all of them. It
/// changes with the login's secret. Returns `None` if the login was revoked or has expired, or if it is a certificate,
/// which has no secret.
///
/// The verifiers alone would not be sufficient. They are derived from the password and from public salts, so every
/// forged session would be a password guess.
pub fn session_key(joined: &JoinedNode, login: &LoginName) -> Option<[u8; 32]> {
    let state = joined.metadata.state();
    let credential = state.credential(login).filter(|credential| !credential.is_expired(joined.clock.now_ms()))?;
    (!credential.verifiers.is_empty()).then(|| hash(SESSION, &credential.verifiers, cluster_secret(&state)))
}

/// Returns a fingerprint that distinguishes a login from a later one with the same name. It is not secret. Returns
/// `None` if the login was revoked or has expired.
pub fn login_mark(joined: &JoinedNode, login: &LoginName) -> Option<[u8; 32]> {
    let state = joined.metadata.state();
    let credential = state.credential(login).filter(|credential| !credential.is_expired(joined.clock.now_ms()))?;
    let certificate = state.client_key(login).map_or(&[][..], |key| &key.0);
    Some(hash(MARK, &credential.verifiers, certificate))
}

fn hash(label: &[u8], verifiers: &[Verifier], extra: &[u8]) -> [u8; 32] {
    let mut hashed = digest::Context::new(&digest::SHA256);
    hashed.update(label);
    hashed.update(extra);
    for verifier in verifiers {
        // No length prefix is needed: the hash function determines each size.
        hashed.update(&verifier.salt);
        hashed.update(&verifier.stored_key);
        hashed.update(&verifier.server_key);
    }
    let mut key = [0; 32];
    key.copy_from_slice(hashed.finish().as_ref());
    key
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::ScramHash;
    use quorate_protocol::scram::verifier;

    use super::*;

    #[test]
    fn another_secret_gives_another_key() {
        let verifiers = ["hush", "hush", "other"].map(|secret| verifier(ScramHash::Sha256, secret, 4_096));
        let key = |verifiers| hash(SESSION, verifiers, &[]);
        assert_eq!(key(&verifiers[..1]), key(&verifiers[..1]));
        assert_ne!(key(&verifiers[..1]), key(&verifiers[1..2]), "the same secret was set again");
        assert_ne!(key(&verifiers[..1]), key(&verifiers[2..]));
        assert_ne!(key(&verifiers[..1]), hash(MARK, &verifiers[..1], &[]), "a fingerprint cannot be used for signing");
        assert_ne!(hash(MARK, &[], &[1; 32]), hash(MARK, &[], &[2; 32]), "another certificate");
    }
}
