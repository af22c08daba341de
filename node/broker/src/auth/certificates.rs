//! Authentication by client certificate.

use std::net::IpAddr;

use quorate_cluster_config::Name;
use quorate_metadata::{Identity, MetadataState};
use quorate_node_cluster::Member;
use quorate_protocol::tls::ClientCertificate;
use quorate_raft::WallClock;

use super::Logins;

impl Logins {
    /// Returns the identity that a certificate authenticates. An unknown certificate is ignored: many applications
    /// present theirs whenever it is requested, and then log in or need no login.
    pub fn identify_certificate(&self, member: &Member, from: IpAddr, presented: &ClientCertificate) -> Identity {
        let state = member.metadata.state();
        let known = by_key(&state, presented, member.clock.now_ms());
        let known = known.or_else(|| by_name(&state, || member.certificates.user(presented)));
        let identity = known.unwrap_or(Identity::Anonymous);
        if identity != Identity::Anonymous {
            self.audit.logged_in(from, identity.clone());
        }
        identity
    }
}

/// Returns `None` for an unknown key. A key that has expired or was revoked is not accepted on the strength of its CA
/// either.
fn by_key(state: &MetadataState, presented: &ClientCertificate, now_ms: i64) -> Option<Identity> {
    let key = presented.key();
    let Some(login) = state.login_of_key(&key) else { return state.knows_key(&key).then_some(Identity::Anonymous) };
    let is_valid = state.credential(login).is_some_and(|credential| !credential.is_expired(now_ms));
    Some(if is_valid { Identity::User(login.clone()) } else { Identity::Anonymous })
}

/// Authenticates by the name that a trusted CA has signed. This is disabled while older nodes, which do not support
/// such identities, are in the cluster.
fn by_name(state: &MetadataState, user: impl FnOnce() -> Option<Name>) -> Option<Identity> {
    let identity = Identity::Certified(state.allows_certificates().then(user).flatten()?);
    state.rights(&identity).is_some().then_some(identity)
}
