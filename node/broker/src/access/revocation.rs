//! Ends the connections of clients that the cluster does not know any more.

use std::time::Duration;

use quorate_cluster_config::{ClientKey, Verifier};
use quorate_metadata::{Identity, MetadataState};
use quorate_node_cluster::{Cluster, Member};
use quorate_raft::WallClock;
use tokio::time::{sleep, timeout};

use super::permissions::Access;
use crate::auth::allows_anonymous;

/// How often the time is looked at for a client whose password, token or certificate expires.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);
/// Once clients must log in, the connections of the others end within this time, each at another moment: many clients connect again at once,
/// and a node that all of them come to has no time for its users. They may do nothing more from the first moment on.
const LEAVE_MAX: Duration = Duration::from_secs(60);
/// The same for Kafka's clients, which are not answered meanwhile. They give up after 30 seconds, and then all at once.
pub const KAFKA_LEAVE_MAX: Duration = Duration::from_secs(25);

/// Returns once the password, token or certificate of a client was revoked or replaced, or has expired, or if clients must log in and it has
/// not. Rights that were taken count from the next request on, and end nothing.
pub async fn until_revoked(cluster: &Cluster, access: &Access) -> String {
    loop {
        let login = access.login();
        let (identity, key) = (access.identity(), access.key_of_name());
        tokio::select! {
            why = until_gone(cluster, &identity, key) => return why,
            () = login => {}
        }
    }
}

/// `key` is that of a certificate that counts by its name.
async fn until_gone(cluster: &Cluster, identity: &Identity, key: Option<ClientKey>) -> String {
    let Some(member) = cluster.member() else { return std::future::pending().await };
    match (identity, key) {
        (Identity::Owner, _) => std::future::pending().await,
        (Identity::Anonymous, _) => until_shut_out(member, LEAVE_MAX).await,
        (Identity::Certified(user), Some(key)) => tokio::select! {
            why = until_unknown(member, identity) => why,
            () = until_key_is_known(member, key) => format!("a certificate of {user} does not count by its name any more"),
        },
        (Identity::User(_) | Identity::Certified(_), _) => until_unknown(member, identity).await,
    }
}

/// Returns once a key was made that of a token, or was revoked. The name in its certificate counts for nothing from then on.
pub async fn until_key_is_known(member: &Member, key: ClientKey) {
    let mut applied = member.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        if member.metadata.state().knows_key(&key) {
            return;
        }
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Returns at some moment after clients without a login have lost all rights.
async fn until_shut_out(member: &Member, leave_max: Duration) -> String {
    let mut applied = member.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        if !allows_anonymous(&member.metadata.state()) {
            leave(leave_max).await;
            // They may have got some back.
            if !allows_anonymous(&member.metadata.state()) {
                return "clients must log in".to_owned();
            }
        }
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Waits for a part of this time. Chance decides, so that no clock brings connections together.
pub async fn leave(leave_max: Duration) {
    sleep(leave_max.mul_f64(rand::random())).await;
}

async fn until_unknown(member: &Member, identity: &Identity) -> String {
    let shown = proof(&member.metadata.state(), identity).map(|(verifiers, key)| (verifiers.to_vec(), key.copied()));
    let shown = shown.as_ref().map(|(verifiers, key)| (verifiers.as_slice(), key.as_ref()));
    let mut applied = member.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        let state = member.metadata.state();
        if shown.is_none() || proof(&state, identity) != shown {
            return format!("the login {} was revoked", name(identity));
        }
        let expires_at_ms = match identity {
            Identity::User(login) => state.credential(login).and_then(|credential| credential.expires_at_ms),
            _ => None,
        };
        drop(state);
        if expires_at_ms.is_some_and(|at| at <= member.clock.now_ms()) {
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

/// What a client was recognised by: one of the same name may have taken its place. `None` if the cluster does not know it.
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
