//! Authentication by client certificate.

use std::net::IpAddr;

use quorate_cluster_config::Name;
use quorate_metadata::{Identity, MetadataState};
use quorate_node_cluster::{JoinedNode, log_limit::Kind};
use quorate_protocol::tls::{ClientCertificate, ServerStream};
use quorate_raft::WallClock;

use super::Logins;

static REJECTED: Kind = Kind::new(|times, reason| {
    tracing::info!(%reason, times, "rejected a client certificate; the client can still log in with a secret");
});

/// Returns the certificate that a client presented in the TLS handshake, if it can be parsed.
pub fn presented_certificate<S>(stream: &ServerStream<S>, from: IpAddr) -> Option<ClientCertificate> {
    let certificate = ClientCertificate::of(stream);
    if certificate.is_none() && ClientCertificate::is_presented(stream) {
        REJECTED.count(format_args!(
            "the certificate from {from} cannot be parsed; it must be X.509 version 3, but `openssl x509 -req` may \
             write version 1 without -extfile"
        ));
    }
    certificate
}

impl Logins {
    /// Returns the identity that a certificate authenticates. An unknown certificate is only logged: many applications
    /// present theirs whenever it is requested, and then log in or need no login.
    pub fn identify_certificate(&self, joined: &JoinedNode, from: IpAddr, presented: &ClientCertificate) -> Identity {
        let state = joined.metadata.state();
        let identity = by_key(&state, presented, joined.clock.now_ms()).unwrap_or_else(|| {
            by_name(&state, joined.certificates.user(presented))
                .map_err(|reason| format!("is not registered as a token, and {reason}"))
        });
        match identity {
            Ok(identity) => {
                self.audit.logged_in(from, identity.clone());
                identity
            }
            Err(reason) => {
                REJECTED.count(format_args!("the certificate from {from} with the key {} {reason}", presented.key()));
                Identity::Anonymous
            }
        }
    }
}

/// Returns `None` for an unknown key. A key that has expired or was revoked is not accepted on the strength of its CA
/// either.
fn by_key(state: &MetadataState, presented: &ClientCertificate, now_ms: i64) -> Option<Result<Identity, String>> {
    let key = presented.key();
    let Some(login) = state.login_of_key(&key) else {
        return state.knows_key(&key).then(|| Err("was revoked".to_owned()));
    };
    Some(match state.credential(login).is_some_and(|credential| !credential.is_expired(now_ms)) {
        true => Ok(Identity::User(login.clone())),
        false => Err(format!("belongs to the expired token {login}")),
    })
}

/// Authenticates by the name that a trusted CA has signed. This is disabled while older nodes, which do not support
/// such identities, are in the cluster.
fn by_name(state: &MetadataState, user: Result<Name, String>) -> Result<Identity, String> {
    let user = user?;
    if !state.allows_certificates() {
        return Err("some nodes must be upgraded to support client certificates".to_owned());
    }
    if state.client_keys_left() == 0 {
        return Err("it may have been revoked, because the cluster has reached its limit of revoked keys".to_owned());
    }
    let identity = Identity::Certified(user.clone());
    state.rights(&identity).map(|_| identity.clone()).ok_or_else(|| format!("the user {user} does not exist"))
}
