//! Who a client is by the certificate that it has shown.

use std::net::IpAddr;

use quorate_cluster_config::Name;
use quorate_metadata::{Identity, MetadataState};
use quorate_node_cluster::Member;
use quorate_protocol::tls::ClientCertificate;
use quorate_raft::WallClock;

use super::Logins;

impl Logins {
    /// The user whom a certificate stands for. With one that nobody knows, the client is as if it had shown none: many programs show theirs
    /// wherever they are asked, and log in afterwards or need no login.
    pub fn identify_certificate(&self, member: &Member, from: IpAddr, shown: &ClientCertificate) -> Identity {
        let state = member.metadata.state();
        let known = by_key(&state, shown, member.clock.now_ms());
        let known = known.or_else(|| by_name(&state, || member.certificates.user(shown)));
        let identity = known.unwrap_or(Identity::Anonymous);
        if identity != Identity::Anonymous {
            self.audit.logged_in(from, identity.clone());
        }
        identity
    }
}

/// `None` for a key that the cluster does not know. One that has expired there or was revoked does not count by its authority either.
fn by_key(state: &MetadataState, shown: &ClientCertificate, now_ms: i64) -> Option<Identity> {
    let key = shown.key();
    let Some(login) = state.login_of_key(&key) else { return state.knows_key(&key).then_some(Identity::Anonymous) };
    let counts = state.credential(login).is_some_and(|credential| !credential.is_expired(now_ms));
    Some(if counts { Identity::User(login.clone()) } else { Identity::Anonymous })
}

/// By the authority that has signed it. Nodes of older builds would not understand what such a client does.
fn by_name(state: &MetadataState, user: impl FnOnce() -> Option<Name>) -> Option<Identity> {
    let identity = Identity::Certified(state.allows_certificates().then(user).flatten()?);
    state.rights(&identity).is_some().then_some(identity)
}
