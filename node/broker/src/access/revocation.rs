//! Detects when a connection must be closed because its credential is no longer valid.

use std::time::Duration;

use quorate_cluster_config::{ClientKey, Verifier};
use quorate_metadata::{Identity, MetadataState};
use quorate_node_cluster::{Cluster, JoinedNode};
use quorate_raft::WallClock;
use tokio::time::{sleep, timeout};

use super::permissions::Access;
use crate::auth::allows_anonymous;

/// The interval between expiry checks for a password, token or certificate.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);
/// The period within which unauthenticated connections are closed after authentication becomes required. Each is closed
/// at a random time, because many clients reconnect immediately and would together starve the authenticated users.
/// Their requests are denied from the start of the period.
const DISCONNECT_SPREAD: Duration = Duration::from_secs(60);
/// The period within which unauthenticated Kafka connections are closed after authentication becomes required. They get
/// no responses in the meantime, and would all time out together after 30 seconds.
pub const KAFKA_LEAVE_MAX: Duration = Duration::from_secs(25);

/// Waits until the client's password, token or certificate is revoked, is replaced or expires, or until an
/// unauthenticated client must log in. Returns the reason. A revoked permission takes effect with the next request and
/// does not close the connection.
pub async fn until_revoked(cluster: &Cluster, access: &Access) -> String {
    loop {
        let login = access.login();
        let identity = access.identity();
        let key = access.named_certificate_key();
        tokio::select! {
            reason = until_invalid(cluster, &identity, key) => return reason,
            () = login => {}
        }
    }
}

/// `key` is the key of a certificate that is authenticated by its name.
async fn until_invalid(cluster: &Cluster, identity: &Identity, key: Option<ClientKey>) -> String {
    let Some(joined) = cluster.joined() else { return std::future::pending().await };
    match (identity, key) {
        (Identity::Owner, _) => std::future::pending().await,
        (Identity::Anonymous, _) => until_login_required(joined, DISCONNECT_SPREAD).await,
        (Identity::Certified(user), Some(key)) => tokio::select! {
            reason = until_credential_invalid(joined, identity) => reason,
            () = until_key_is_known(joined, key) => {
                format!("the name in a certificate of {user} is no longer accepted")
            }
        },
        (Identity::User(_) | Identity::Certified(_), _) => until_credential_invalid(joined, identity).await,
    }
}

/// Waits until a key is registered as a token or revoked. The name in its certificate is then no longer valid.
pub async fn until_key_is_known(joined: &JoinedNode, key: ClientKey) {
    let mut applied = joined.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        if joined.metadata.state().knows_key(&key) {
            return;
        }
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Returns at a random time after unauthenticated clients have lost all permissions.
async fn until_login_required(joined: &JoinedNode, leave_max: Duration) -> String {
    let mut applied = joined.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        if !allows_anonymous(&joined.metadata.state()) {
            leave(leave_max).await;
            // They may have been granted permissions again.
            if !allows_anonymous(&joined.metadata.state()) {
                return "clients must log in".to_owned();
            }
        }
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Sleeps for a random fraction of `leave_max`, so that connections are not closed simultaneously.
pub async fn leave(leave_max: Duration) {
    sleep(leave_max.mul_f64(rand::random())).await;
}

async fn until_credential_invalid(joined: &JoinedNode, identity: &Identity) -> String {
    let presented =
        proof(&joined.metadata.state(), identity).map(|(verifiers, key)| (verifiers.to_vec(), key.copied()));
    let presented = presented.as_ref().map(|(verifiers, key)| (verifiers.as_slice(), key.as_ref()));
    let mut applied = joined.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        let state = joined.metadata.state();
        if presented.is_none() || proof(&state, identity) != presented {
            return format!("the login {} was revoked", name(identity));
        }
        let expires_at_ms = match identity {
            Identity::User(login) => state.credential(login).and_then(|credential| credential.expires_at_ms),
            _ => None,
        };
        drop(state);
        if expires_at_ms.is_some_and(|at| at <= joined.clock.now_ms()) {
            return format!("the login {} has expired", name(identity));
        }
        let changed = applied.changed();
        let is_stopping = match expires_at_ms {
            Some(_) => timeout(EXPIRY_INTERVAL, changed).await.is_ok_and(|changed| changed.is_err()),
            None => changed.await.is_err(),
        };
        if is_stopping {
            return std::future::pending().await;
        }
    }
}

/// Returns the verifiers and key of a client's credential, to detect its replacement by one with the same name. Returns
/// `None` if the credential does not exist.
fn proof<'a>(state: &'a MetadataState, identity: &Identity) -> Option<(&'a [Verifier], Option<&'a ClientKey>)> {
    match identity {
        Identity::User(login) => Some((&state.credential(login)?.verifiers, state.client_key(login))),
        Identity::Certified(_) => state.rights(identity).map(|_| (&[][..], None)),
        Identity::Anonymous | Identity::Owner => None,
    }
}

fn name(identity: &Identity) -> String {
    match identity {
        Identity::User(login) => login.to_string(),
        other => other.user().map(ToString::to_string).unwrap_or_default(),
    }
}
