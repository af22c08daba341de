//! What a login is checked against: pure functions of the metadata.

use quorate_cluster_config::{LoginName, PASSWORD, ScramHash, Verifier};
use quorate_metadata::{Identity, MetadataState};
use quorate_protocol::scram::decoy;

/// Whether clients may do anything without a login.
pub fn allows_anonymous(state: &MetadataState) -> bool {
    state.rights(&Identity::Anonymous).is_some_and(|rights| rights.are_any())
}

/// The verifier for the name that a client gave. For a name that nobody has, one that no secret fits.
pub(super) fn verifier(state: &MetadataState, name: &str, hash: ScramHash) -> Verifier {
    let login = LoginName::parse(name).ok();
    let found = login.as_ref().and_then(|login| state.credential(login)?.verifier(hash));
    found.cloned().unwrap_or_else(|| {
        // `anna` and `anna/password` are the same.
        let name = login.map_or_else(|| name.to_owned(), |login| login.to_string());
        decoy(hash, secret_of_nodes(state), &name)
    })
}

/// A hash function with which a secret can be checked that is sent as it is. Passwords that Kafka's tools have set may have one only.
pub(super) fn any_hash(state: &MetadataState, name: &str) -> ScramHash {
    let login = LoginName::parse(name).ok();
    let verifier = login.as_ref().and_then(|login| state.credential(login)?.verifiers.first());
    verifier.map_or(ScramHash::Sha256, |verifier| verifier.hash)
}

/// A secret that all nodes have and keep for long. Strangers see what is made of it, so it should not follow from a password: they could
/// try passwords against that without any delay.
///
/// It is the key of the certificate authority. Without one, it is what the oldest token is checked with, or else the oldest password.
pub(super) fn secret_of_nodes(state: &MetadataState) -> &[u8] {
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
