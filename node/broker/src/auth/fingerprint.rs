//! What stands for the secret of a login, where others must not know it or where only its changes matter.

use quorate_cluster_config::{LoginName, Verifier};
use quorate_node_cluster::Member;
use quorate_raft::WallClock;
use ring::digest;

use super::lookup::secret_of_nodes;

/// Separate these hashes from each other, and from all others of the same texts.
const SESSION: &[u8] = b"Quorate session 1";
const MARK: &[u8] = b"Quorate login 1";

/// Bytes that only the nodes know, the same at all of them, for signing sessions. They change with the secret of the login, and there are
/// none once it was revoked or has expired. A certificate has no secret, so it has no sessions either.
///
/// The verifiers alone would not do. They follow from the password and from salts that everybody is told, so each session that somebody
/// makes up would be a guess at the password.
pub fn session_key(member: &Member, login: &LoginName) -> Option<[u8; 32]> {
    let state = member.metadata.state();
    let credential = state.credential(login).filter(|credential| !credential.is_expired(member.clock.now_ms()))?;
    (!credential.verifiers.is_empty()).then(|| hash(SESSION, &credential.verifiers, secret_of_nodes(&state)))
}

/// Tells a login from a later one of the same name. It is no secret, and there is none once the login was revoked or has expired.
pub fn login_mark(member: &Member, login: &LoginName) -> Option<[u8; 32]> {
    let state = member.metadata.state();
    let credential = state.credential(login).filter(|credential| !credential.is_expired(member.clock.now_ms()))?;
    let certificate = state.client_key(login).map_or(&[][..], |key| &key.0);
    Some(hash(MARK, &credential.verifiers, certificate))
}

fn hash(label: &[u8], verifiers: &[Verifier], further: &[u8]) -> [u8; 32] {
    let mut hashed = digest::Context::new(&digest::SHA256);
    hashed.update(label);
    hashed.update(further);
    for verifier in verifiers {
        // Each has the size that its hash function gives it.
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
        assert_ne!(key(&verifiers[..1]), key(&verifiers[1..2]), "the same secret was set anew");
        assert_ne!(key(&verifiers[..1]), key(&verifiers[2..]));
        assert_ne!(key(&verifiers[..1]), hash(MARK, &verifiers[..1], &[]), "nobody can sign with a mark");
        assert_ne!(hash(MARK, &[], &[1; 32]), hash(MARK, &[], &[2; 32]), "another certificate");
    }
}
