//! Parsing of X.509 certificates.

use std::net::{Ipv4Addr, Ipv6Addr};

use quorate_cluster_config::Name;
use quorate_protocol::Fingerprint;
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, parse_x509_certificate};

const DAY_MS: i64 = 86_400_000;

/// The fields of a certificate that are of interest to operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateSummary {
    /// The name of the issuer.
    pub issuer: String,
    /// The names and addresses for which it is valid.
    pub names: Vec<String>,
    /// The start of the validity period, in milliseconds since the Unix epoch.
    pub(crate) from_ms: i64,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub until_ms: i64,
    /// The fingerprint of the certificate.
    pub fingerprint: Fingerprint,
}

impl CertificateSummary {
    /// Returns the whole days until expiry, negative after it.
    pub(crate) fn days_left(&self, now_ms: i64) -> i64 {
        self.until_ms.saturating_sub(now_ms).div_euclid(DAY_MS)
    }
}

/// Parses a DER certificate. Returns `None` if it is malformed.
pub fn describe(certificate: &[u8]) -> Option<CertificateSummary> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let issuer = parsed.issuer();
    let common = issuer.iter_common_name().next().and_then(|name| name.as_str().ok());
    let validity = parsed.validity();
    Some(CertificateSummary {
        issuer: common.map_or_else(|| issuer.to_string(), str::to_owned),
        names: names(&parsed),
        from_ms: validity.not_before.timestamp().saturating_mul(1_000),
        until_ms: validity.not_after.timestamp().saturating_mul(1_000),
        fingerprint: Fingerprint::of(certificate),
    })
}

/// Returns the user named in a certificate's subject: the common name, if there is exactly one. With several, different
/// software would pick different users.
pub(super) fn subject(certificate: &[u8]) -> Option<Name> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let mut names = parsed.subject().iter_common_name();
    let (name, None) = (names.next()?, names.next()) else { return None };
    Name::parse(name.as_str().ok()?).ok()
}

fn names(parsed: &X509Certificate<'_>) -> Vec<String> {
    let Ok(Some(found)) = parsed.subject_alternative_name() else { return Vec::new() };
    let text = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let four = <[u8; 4]>::try_from(*bytes).map(|bytes| Ipv4Addr::from(bytes).to_string());
            four.or_else(|_| <[u8; 16]>::try_from(*bytes).map(|bytes| Ipv6Addr::from(bytes).to_string())).ok()
        }
        _ => None,
    };
    found.value.general_names.iter().filter_map(text).collect()
}
