//! Credential lookups, as pure functions of the metadata.

use quorate_cluster_config::{LoginName, PASSWORD, ScramHash, Verifier};
use quorate_metadata::{Identity, MetadataState};
use quorate_protocol::scram::decoy;

/// Returns true if unauthenticated clients have at least one permission.
pub(crate) fn allows_anonymous(state: &MetadataState) -> bool {
    state.rights(&Identity::Anonymous).is_some_and(|rights| rights.are_any())
}

/// Returns as much of a login name as exists: the user with the token, only the user, or nothing.
pub(super) fn account(state: &MetadataState, name: &str) -> Option<String> {
    let login = LoginName::parse(name).ok()?;
    match state.credential(&login) {
        Some(_) => Some(login.to_string()),
        None => state.user(&login.user).map(|user| user.name.to_string()),
    }
}

/// Returns the verifier for a login name. For an unknown name, returns a decoy that matches no secret.
pub(super) fn verifier(state: &MetadataState, name: &str, hash: ScramHash) -> Verifier {
    let login = LoginName::parse(name).ok();
    let found = login.as_ref().and_then(|login| state.credential(login)?.verifier(hash));
    found.cloned().unwrap_or_else(|| {
        // `anna` and `anna/password` are the same.
        let name = login.map_or_else(|| name.to_owned(), |login| login.to_string());
        decoy(hash, cluster_secret(state), &name)
    })
}

/// Returns a hash function for verifying a plaintext secret. A password set with Kafka's tools may support only one.
pub(super) fn any_hash(state: &MetadataState, name: &str) -> ScramHash {
    let login = LoginName::parse(name).ok();
    let verifier = login.as_ref().and_then(|login| state.credential(login)?.verifiers.first());
    verifier.map_or(ScramHash::Sha256, |verifier| verifier.hash)
}

/// Returns a long-lived secret that all nodes share. Unauthenticated clients see values derived from it, so it should
/// not depend on a password: that would allow offline guessing.
///
/// It is the key of the certificate authority. Without one, it is the server key of the oldest token, or else of the
/// oldest password.
pub(super) fn cluster_secret(state: &MetadataState) -> &[u8] {
    if let Some(authority) = state.authority().and_then(|row| row.authority.as_ref()) {
        return &authority.key;
    }
    let credentials =
        state.users().flat_map(|user| user.credentials.iter().map(move |credential| (credential, &user.name)));
    // Certificates have no secret.
    let credentials = credentials.filter(|(credential, _)| !credential.verifiers.is_empty());
    let oldest = credentials.min_by_key(|(credential, user)| {
        (credential.name.as_str() == PASSWORD, credential.created_at_ms, *user, &credential.name)
    });
    oldest.and_then(|(credential, _)| credential.verifiers.first()).map_or(&[][..], |verifier| &verifier.server_key)
}
