//! Creation of certificate authorities (CAs) and of the certificates that they sign.

use quorate_cluster_config::ClusterId;
use quorate_metadata::{Authority, FormerAuthority};
use quorate_protocol::tls::{CertificateProblem, NodeCertificate};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use time::{OffsetDateTime, error::ComponentRange};

use super::key::new_key;

/// The lifetime of a CA. It is long because the expiry of a CA takes operators by surprise.
const AUTHORITY_DAYS: i64 = 20 * 365;
/// The start of 2026. A machine without a clock battery boots in 1970, and a CA cannot be renewed like a certificate.
const PRESENT_MS: i64 = 1_767_225_600_000;
/// The lifetime of a node certificate.
const CERTIFICATE_DAYS: i64 = 90;
/// Certificates are backdated by this much, for clients whose clocks are behind.
const SLACK_DAYS: i64 = 1;

/// An error while creating a certificate.
#[derive(Debug, thiserror::Error)]
pub enum MakeError {
    #[error("cannot create a certificate: {0}")]
    Make(#[from] rcgen::Error),
    #[error("cannot create a certificate at the current clock time: {0}")]
    Time(#[from] ComponentRange),
    #[error(transparent)]
    Problem(#[from] CertificateProblem),
}

/// Creates the CA of a cluster. Each CA needs a distinct `revision`, which becomes part of its name.
pub fn make_authority(cluster: ClusterId, revision: u64, now_ms: i64) -> Result<Authority, MakeError> {
    let key = new_key()?;
    let certificate = authority_params(cluster, revision, now_ms)?.self_signed(&key)?;
    Ok(Authority { certificate: certificate.der().to_vec(), key: key.serialize_der(), former: None })
}

/// Creates a CA to replace `former`, cross-signed by it.
pub fn make_successor(
    cluster: ClusterId,
    revision: u64,
    now_ms: i64,
    former: &Authority,
) -> Result<Authority, MakeError> {
    let authority = make_authority(cluster, revision, now_ms)?;
    let mut params = authority_params(cluster, revision, now_ms)?;
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::try_from(authority.key.as_slice())?;
    let successor = params.signed_by(&key, &issuer(former)?)?.der().to_vec();
    let former = Some(FormerAuthority { certificate: former.certificate.clone(), successor });
    Ok(Authority { former, ..authority })
}

fn authority_params(cluster: ClusterId, revision: u64, now_ms: i64) -> Result<CertificateParams, MakeError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = named(format!("Quorate cluster {cluster} CA {revision}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    // A fixed date in the past, so that a client with a wrong clock does not see the CA as not yet valid.
    params.not_before = date_time_ymd(2020, 1, 1);
    params.not_after = after(now_ms.max(PRESENT_MS), AUTHORITY_DAYS)?;
    Ok(params)
}

/// Issues a node certificate for these names. The chain includes the CA certificates, so that clients can pin one of
/// them.
pub(crate) fn sign(authority: &Authority, names: Vec<String>, now_ms: i64) -> Result<NodeCertificate, MakeError> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = named("Quorate node".to_owned());
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    params.not_before = after(now_ms, -SLACK_DAYS)?;
    params.not_after = after(now_ms, CERTIFICATE_DAYS)?;
    let key = new_key()?;
    let certificate = params.signed_by(&key, &issuer(authority)?)?.der().to_vec();
    let mut chain = vec![certificate];
    if let Some(former) = &authority.former {
        // These precede the new CA's own certificate, because clients that trust only the former CA use the first
        // match.
        chain.extend([former.successor.clone(), former.certificate.clone()]);
    }
    chain.push(authority.certificate.clone());
    Ok(NodeCertificate::from_der(chain, key.serialize_der())?)
}

fn issuer(authority: &Authority) -> Result<Issuer<'static, KeyPair>, MakeError> {
    let key = KeyPair::try_from(authority.key.as_slice())?;
    Ok(Issuer::from_ca_cert_der(&authority.certificate.as_slice().into(), key)?)
}

fn named(name: String) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name);
    names
}

fn after(now_ms: i64, days: i64) -> Result<OffsetDateTime, ComponentRange> {
    OffsetDateTime::from_unix_timestamp((now_ms / 1_000).saturating_add(days * 86_400))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{sync::Arc, time::SystemTime};

    use quorate_cluster_config::Address;
    use quorate_protocol::tls::{Fingerprint, ShownCertificate, Tls, TlsClient, TlsError, TlsServer};

    use super::*;
    use crate::certificates::describe;

    const CLUSTER: ClusterId = ClusterId(7);

    fn now_ms() -> i64 {
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_millis().try_into().unwrap()
    }

    /// Connects a client to a node whose certificate is signed by this CA.
    async fn connect(tls: Tls, authority: &Authority) -> Result<(), TlsError> {
        let names = crate::certificates::names::names(&quorate_cluster_config::NodeConfig::new("data"));
        let shown = Arc::new(ShownCertificate::default());
        shown.set(sign(authority, names, now_ms()).unwrap());
        let server = TlsServer::new(shown, &[]).unwrap();
        let (near, far) = tokio::io::duplex(4 << 10);
        let client = TlsClient::new(tls);
        let address = Address::parse("localhost:7101").unwrap();
        tokio::join!(client.connect(&address, near), server.accept(far)).0.map(|_| ())
    }

    fn in_file(directory: &tempfile::TempDir, authority: &Authority) -> Tls {
        let path = directory.path().join("ca.pem");
        std::fs::write(&path, pem::encode(&pem::Pem::new("CERTIFICATE", authority.certificate.clone()))).unwrap();
        Tls::ca_file(path)
    }

    #[tokio::test]
    async fn while_an_authority_is_replaced_clients_may_trust_either_one() {
        let directory = tempfile::tempdir().unwrap();
        let old = make_authority(CLUSTER, 1, now_ms()).unwrap();
        let new = make_successor(CLUSTER, 2, now_ms(), &old).unwrap();
        for trusted in [&old, &new] {
            let pinned = Tls::pinned(Fingerprint::of(&trusted.certificate));
            assert_eq!(connect(pinned, &new).await, Ok(()));
            assert_eq!(connect(in_file(&directory, trusted), &new).await, Ok(()));
        }
        // CAs created by earlier builds use a different key type.
        let params = authority_params(CLUSTER, 3, now_ms()).unwrap();
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap().der().to_vec();
        let earlier = Authority { certificate, key: key.serialize_der(), former: None };
        assert_eq!(connect(in_file(&directory, &earlier), &earlier).await, Ok(()));
        let alone = Authority { former: None, ..new.clone() };
        assert_eq!(connect(in_file(&directory, &new), &alone).await, Ok(()));
        let refused = connect(in_file(&directory, &old), &alone).await;
        assert!(matches!(refused, Err(TlsError::Untrusted(_))), "{refused:?}");
    }

    #[test]
    fn a_certificate_says_for_which_names_and_how_long_it_is_valid() {
        let authority = make_authority(CLUSTER, 1, now_ms()).unwrap();
        let names = vec!["node1".to_owned(), "10.0.0.1".to_owned(), "::1".to_owned()];
        let certificate = sign(&authority, names.clone(), now_ms()).unwrap();
        let described = describe(certificate.chain().next().unwrap()).unwrap();
        assert_eq!(described.names, names);
        assert_eq!(described.issuer, "Quorate cluster 00000000000000000000000000000007 CA 1");
        assert_eq!(described.days_left(now_ms() + 1_000), 89, "90 days, of which a second has passed");
        assert_eq!(described.fingerprint, certificate.fingerprint());
        assert_eq!(describe(b"none"), None);
    }
}
