//! Background tasks for certificates: every node renews its own, and the metadata leader creates the certificate
//! authority (CA) once.

use std::{sync::Arc, time::Duration};

use quorate_metadata::{MetadataCommand, MetadataReply};
use quorate_protocol::Condition;
use quorate_raft::{WallClock, every};
use tokio::time::Instant;

use crate::{
    JoinedNode,
    certificates::{
        Certificates,
        authority::{make_authority, sign},
        describe::CertificateSummary,
        files::CertificatesError,
        names::names,
    },
    metadata::leader_ticks::LeaderTicks,
};

/// The interval at which files and certificates are checked.
const INTERVAL: Duration = Duration::from_secs(60);
/// The interval at which the metadata leader checks whether a CA exists.
const AUTHORITY_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for storing the CA in the metadata.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);
/// A certificate that the node issued itself is renewed when fewer than this many of its 90 days remain.
const RENEWED_WITH_DAYS_LEFT: i64 = 60;

/// Configured files that are reloaded periodically.
#[derive(Clone, Copy, Debug)]
struct WatchedFiles {
    /// The condition that the node reports if it cannot use them.
    kind: &'static str,
    /// The description of the behavior until they are fixed.
    meanwhile: &'static str,
    read: fn(&Certificates) -> Result<(), CertificatesError>,
}

const FILES: WatchedFiles = WatchedFiles {
    kind: "certificate_files",
    meanwhile: "the node keeps its previous certificate for clients",
    read: Certificates::renew,
};
const CLIENT_CA: WatchedFiles = WatchedFiles {
    kind: "client_ca_file",
    meanwhile: "the node keeps its previous CAs for client certificates",
    read: Certificates::renew_client_authorities,
};

/// Creates the cluster's CA once all nodes support it. Acts only on the metadata leader.
pub(crate) async fn keep_authority(joined: Arc<JoinedNode>) {
    // The first tick follows immediately, because the operator of a new cluster may be waiting for its CA.
    until_allowed(&joined).await;
    let mut ticks = LeaderTicks::new(AUTHORITY_INTERVAL);
    loop {
        ticks.tick(&joined).await;
        if joined.metadata.state().authority().is_some() {
            return;
        }
        match make_authority(joined.identity.cluster, 1, joined.clock.now_ms()) {
            Ok(authority) => {
                let command = MetadataCommand::SetAuthority { revision: 0, authority: Some(authority) };
                match joined.execute(&command, Instant::now() + STORE_TIMEOUT).await {
                    Ok((MetadataReply::AuthoritySet, _)) => {
                        tracing::info!("created the cluster's certificate authority")
                    }
                    // Another leader may have created one first. The next tick checks.
                    other => tracing::debug!(?other, "the cluster's certificate authority was not stored"),
                }
            }
            Err(error) => {
                tracing::warn!(%error, "the cluster's certificate authority could not be created");
                tokio::time::sleep(INTERVAL).await;
            }
        }
    }
}

/// Waits until the metadata level supports a CA.
async fn until_allowed(joined: &JoinedNode) {
    let mut applied = joined.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        if joined.metadata.state().allows_authority().is_ok() || applied.changed().await.is_err() {
            return;
        }
    }
}

/// Keeps the certificate of this node up to date.
pub(crate) async fn keep_certificate(joined: Arc<JoinedNode>) {
    if joined.certificates.are_from_files() { follow(&joined, FILES).await } else { keep_signed(&joined).await }
}

/// Reloads the CAs for client certificates, if any are configured.
pub(crate) async fn keep_client_authorities(joined: Arc<JoinedNode>) {
    if joined.config.tls.client_ca.is_some() {
        follow(&joined, CLIENT_CA).await;
    }
}

/// Reloads changed files. If they are invalid, the previous contents stay in effect and the node reports a condition.
async fn follow(joined: &Arc<JoinedNode>, WatchedFiles { kind, meanwhile, read }: WatchedFiles) {
    let mut ticks = every(INTERVAL);
    let mut last_error = None;
    loop {
        ticks.tick().await;
        let certificates = joined.certificates.clone();
        let Ok(outcome) = tokio::task::spawn_blocking(move || read(&certificates)).await else { return };
        let now = outcome.err().map(|error| error.to_string());
        if now != last_error {
            if let Some(why) = &now {
                tracing::warn!(why, "{meanwhile}");
            }
            let condition = now.as_ref().map(|why| Condition {
                node: joined.identity.node,
                kind: kind.to_owned(),
                unhealthy: false,
                message: format!("{meanwhile}: {why}"),
            });
            joined.task_conditions.set(kind, condition);
            last_error = now;
        }
    }
}

/// Issues a certificate at startup, when the CA changes, and before the current certificate expires.
async fn keep_signed(joined: &Arc<JoinedNode>) {
    let names = names(&joined.config);
    let mut applied = joined.metadata.applied_end();
    let mut signed = 0;
    loop {
        applied.borrow_and_update();
        let row = joined.metadata.state().authority().cloned();
        let now_ms = joined.clock.now_ms();
        if let Some(row) = &row
            && let Some(authority) = &row.authority
            && (row.revision != signed || is_due(joined.certificates.described().as_ref(), now_ms))
        {
            match sign(authority, names.clone(), now_ms) {
                Ok(certificate) => {
                    tracing::info!(fingerprint = %certificate.fingerprint(), "signed a certificate for clients");
                    joined.certificates.show(certificate);
                    signed = row.revision;
                }
                Err(error) => {
                    tracing::warn!(%error, "the certificate for clients could not be renewed");
                    tokio::time::sleep(INTERVAL).await;
                }
            }
        }
        tokio::select! {
            changed = applied.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(INTERVAL) => {}
        }
    }
}

/// Returns true if a self-issued certificate needs renewal. That includes one that is not yet valid, because the clock
/// was wrong.
fn is_due(described: Option<&CertificateSummary>, now_ms: i64) -> bool {
    described.is_none_or(|shown| now_ms < shown.from_ms || shown.days_left(now_ms) < RENEWED_WITH_DAYS_LEFT)
}

#[cfg(test)]
mod tests {
    use quorate_protocol::Fingerprint;

    use super::*;

    #[test]
    fn a_certificate_is_renewed_after_a_third_of_its_time_and_after_a_wrong_clock() {
        const DAY_MS: i64 = 86_400_000;
        let from_ms = 1_000 * DAY_MS;
        let until_ms = 1_090 * DAY_MS;
        let fingerprint = Fingerprint::from_bytes([0; 32]);
        let shown = CertificateSummary { issuer: String::new(), names: Vec::new(), from_ms, until_ms, fingerprint };
        let due = |day: i64| is_due(Some(&shown), day * DAY_MS);
        assert_eq!([999, 1_000, 1_030, 1_031, 1_091].map(due), [true, false, false, true, true]);
        assert!(is_due(None, 0));
    }
}
