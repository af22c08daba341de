//! The condition that warns of the expiry of a node's certificate.

use quorate_protocol::Condition;
use quorate_raft::WallClock;
use time::OffsetDateTime;

use crate::{JoinedNode, certificates::describe::CertificateSummary};

/// A node warns this many days before its certificate expires, or in the last third of the validity period if that is
/// shorter. Nodes renew the certificates that they sign much earlier.
const DAYS_LEFT_MIN: i64 = 21;
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

/// Returns the condition of a node whose certificate has expired, or soon will.
pub(crate) fn condition(joined: &JoinedNode) -> Option<Condition> {
    let certificates = &joined.certificates;
    let (unhealthy, message) =
        expiring(&certificates.described()?, certificates.are_from_files(), joined.clock.now_ms())?;
    Some(Condition { node: joined.identity.node, kind: "certificate".to_owned(), unhealthy, message })
}

/// Returns whether the certificate has already expired, and the message. The message omits the number of days left,
/// which would change every day.
fn expiring(described: &CertificateSummary, from_files: bool, now_ms: i64) -> Option<(bool, String)> {
    let left = described.days_left(now_ms);
    let lasts = (described.until_ms - described.from_ms) / DAY_MS;
    if left >= DAYS_LEFT_MIN.min(lasts / 3) {
        return None;
    }
    let day = OffsetDateTime::from_unix_timestamp(described.until_ms / 1_000).ok()?.date();
    let expires = if left < 0 { "expired" } else { "expires" };
    let advice = match from_files {
        true => "replace the files named by tls.cert and tls.key",
        false => "the node could not renew it, see its log for the cause",
    };
    Some((left < 0, format!("its server certificate {expires} on {day}; {advice}")))
}

#[cfg(test)]
mod tests {
    use quorate_protocol::Fingerprint;

    use super::*;

    #[test]
    fn a_certificate_is_mentioned_before_it_expires_and_keeps_clients_away_after_that() {
        let until_ms = 20_000 * DAY_MS;
        let fingerprint = Fingerprint::from_bytes([0; 32]);
        let described =
            CertificateSummary { issuer: String::new(), names: Vec::new(), from_ms: 0, until_ms, fingerprint };
        let at = |days_before: i64| expiring(&described, true, until_ms - days_before * DAY_MS);
        assert_eq!(at(21), None);
        let soon = "its server certificate expires on 2024-10-04; replace the files named by tls.cert and tls.key";
        assert_eq!(at(20), Some((false, soon.to_owned())));
        let short = CertificateSummary { from_ms: until_ms - 9 * DAY_MS, ..described.clone() };
        let short = |days_before: i64| expiring(&short, true, until_ms - days_before * DAY_MS).is_some();
        assert_eq!([4, 3, 2].map(short), [false, false, true]);
        assert!(at(-1).is_some_and(|(unhealthy, message)| unhealthy && message.contains("certificate expired on")));
    }
}
