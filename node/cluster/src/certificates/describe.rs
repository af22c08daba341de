//! What a certificate says.

use std::net::{Ipv4Addr, Ipv6Addr};

use quorate_cluster_config::Name;
use quorate_protocol::Fingerprint;
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, parse_x509_certificate};

const DAY_MS: i64 = 86_400_000;

/// What a certificate says that people want to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateSummary {
    /// Who signed it.
    pub issuer: String,
    /// The names and addresses for which it is valid.
    pub names: Vec<String>,
    /// The beginning of its validity, milliseconds since 1970.
    pub(crate) from_ms: i64,
    /// The end of its validity.
    pub until_ms: i64,
    pub fingerprint: Fingerprint,
}

impl CertificateSummary {
    /// Whole days until it expires, less than 0 after that.
    pub(crate) fn days_left(&self, now_ms: i64) -> i64 {
        self.until_ms.saturating_sub(now_ms).div_euclid(DAY_MS)
    }
}

/// Reads a certificate in DER; `None` if it is none.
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

/// The user whom a certificate names in its subject: the common name, if it has one and no more. With two of them, it would depend on the
/// program whose certificate it is.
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
