//! The background loops: every node keeps its certificate fresh, and the metadata leader makes the authority once.

use std::{sync::Arc, time::Duration};

use quorate_metadata::{MetadataCommand, MetadataReply};
use quorate_protocol::Condition;
use quorate_raft::WallClock;
use tokio::time::Instant;

use crate::{
    Member,
    certificates::{
        Certificates,
        authority::{make_authority, sign},
        describe::CertificateSummary,
        files::CertificatesError,
        names::names,
    },
    metadata::leader_ticks::LeaderTicks,
    timer::every,
};

/// How often files are compared and certificates looked at.
const INTERVAL: Duration = Duration::from_secs(60);
/// How often the metadata leader looks whether there is an authority yet.
const AUTHORITY_INTERVAL: Duration = Duration::from_secs(1);
/// How long the metadata may take to note the authority.
const NOTE_TIMEOUT: Duration = Duration::from_secs(5);
/// A certificate that the node signs itself is renewed when so much of its 90 days is left.
const RENEWED_WITH_DAYS_LEFT: i64 = 60;

/// Files that the settings name, and that are read anew from time to time.
#[derive(Clone, Copy, Debug)]
struct Followed {
    /// The condition of a node that cannot use them.
    kind: &'static str,
    /// What holds until then.
    meanwhile: &'static str,
    read: fn(&Certificates) -> Result<(), CertificatesError>,
}

const FILES: Followed = Followed {
    kind: "certificate_files",
    meanwhile: "its certificate for clients stays as it was",
    read: Certificates::renew,
};
const CLIENT_CA: Followed = Followed {
    kind: "client_ca_file",
    meanwhile: "it takes certificates of clients as before",
    read: Certificates::renew_client_authorities,
};

/// Makes the cluster's authority once all nodes understand that. Runs on the metadata leader.
pub(crate) async fn keep_authority(member: Arc<Member>) {
    // The first tick comes at once after that: whoever starts a cluster may wait for its authority.
    until_allowed(&member).await;
    let mut ticks = LeaderTicks::new(AUTHORITY_INTERVAL);
    loop {
        ticks.tick(&member).await;
        if member.metadata.state().authority().is_some() {
            return;
        }
        match make_authority(member.identity.cluster, 1, member.clock.now_ms()) {
            Ok(authority) => {
                let command = MetadataCommand::SetAuthority { revision: 0, authority: Some(authority) };
                match member.execute(&command, Instant::now() + NOTE_TIMEOUT).await {
                    Ok((MetadataReply::AuthoritySet, _)) => tracing::info!("made the cluster's certificate authority"),
                    // Another leader may have been faster. The next turn finds out.
                    other => tracing::debug!(?other, "the cluster's certificate authority was not noted"),
                }
            }
            Err(error) => {
                tracing::warn!(%error, "the cluster's certificate authority could not be made");
                tokio::time::sleep(INTERVAL).await;
            }
        }
    }
}

/// Returns once the cluster may have an authority.
async fn until_allowed(member: &Member) {
    let mut applied = member.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        if member.metadata.state().allows_authority().is_ok() || applied.changed().await.is_err() {
            return;
        }
    }
}

/// Keeps the certificate of this node fresh.
pub(crate) async fn keep_certificate(member: Arc<Member>) {
    if member.certificates.are_from_files() { follow(&member, FILES).await } else { keep_signed(&member).await }
}

/// Keeps up with the authorities that sign for clients, if the settings name any.
pub(crate) async fn keep_client_authorities(member: Arc<Member>) {
    if member.config.tls.client_ca.is_some() {
        follow(&member, CLIENT_CA).await;
    }
}

/// Takes up renewed files. If they cannot be used, what was in them before counts, and the node says so.
async fn follow(member: &Arc<Member>, Followed { kind, meanwhile, read }: Followed) {
    let mut ticks = every(INTERVAL);
    let mut complaint = None;
    loop {
        ticks.tick().await;
        let certificates = member.certificates.clone();
        let Ok(outcome) = tokio::task::spawn_blocking(move || read(&certificates)).await else { return };
        let now = outcome.err().map(|error| error.to_string());
        if now != complaint {
            if let Some(why) = &now {
                tracing::warn!(why, "{meanwhile}");
            }
            let condition = now.as_ref().map(|why| Condition {
                node: member.identity.node,
                kind: kind.to_owned(),
                unhealthy: false,
                message: format!("{meanwhile}: {why}"),
            });
            member.noted.set(kind, condition);
            complaint = now;
        }
    }
}

/// Signs a certificate at the start, for a new authority, and before the last one expires.
async fn keep_signed(member: &Arc<Member>) {
    let names = names(&member.config);
    let mut applied = member.metadata.applied_end();
    let mut signed = 0;
    loop {
        applied.borrow_and_update();
        let row = member.metadata.state().authority().cloned();
        let now_ms = member.clock.now_ms();
        if let Some(row) = &row
            && let Some(authority) = &row.authority
            && (row.revision != signed || is_due(member.certificates.described().as_ref(), now_ms))
        {
            match sign(authority, names.clone(), now_ms) {
                Ok(certificate) => {
                    tracing::info!(fingerprint = %certificate.fingerprint(), "signed a certificate for clients");
                    member.certificates.show(certificate);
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

/// Whether a node renews a certificate that it has signed. Also if it is one of the future: then the clock was wrong.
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
        let (from_ms, until_ms) = (1_000 * DAY_MS, 1_090 * DAY_MS);
        let fingerprint = Fingerprint::from_bytes([0; 32]);
        let shown = CertificateSummary { issuer: String::new(), names: Vec::new(), from_ms, until_ms, fingerprint };
        let due = |day: i64| is_due(Some(&shown), day * DAY_MS);
        assert_eq!([999, 1_000, 1_030, 1_031, 1_091].map(due), [true, false, false, true, true]);
        assert!(is_due(None, 0));
    }
}
