//! In-memory TLS handshake tests, with certificates generated for each test.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::{io, sync::Arc};

use quorate_cluster_config::Address;
use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair};
use rustls::{
    ClientConfig, HandshakeKind, NamedGroup,
    pki_types::ServerName,
    server::danger::ClientCertVerifier,
    version::{TLS12, TLS13},
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio_rustls::TlsConnector;

use super::{pinned::Pinned, verifier::PolicyVerifier, *};

struct Authority {
    certificate: Vec<u8>,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap().der().to_vec();
        Self { certificate, issuer: Issuer::new(params, key) }
    }

    /// A certificate for a node with these names.
    fn sign(&self, names: &[&str]) -> NodeCertificate {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &self.issuer).unwrap();
        let chain = [certificate.der().to_vec(), self.certificate.clone()];
        NodeCertificate::from_der(chain, key.serialize_der()).unwrap()
    }

    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.certificate)
    }
}

fn server(shown: Option<NodeCertificate>) -> TlsServer {
    let certificate = Arc::new(ShownCertificate::default());
    if let Some(shown) = shown {
        certificate.set(shown);
    }
    TlsServer::new(certificate, &[]).unwrap()
}

fn address() -> Address {
    Address::parse("node1.example:7101").unwrap()
}

type Both =
    (Result<(ClientStream<DuplexStream>, [u8; 32]), TlsError>, io::Result<(ServerStream<DuplexStream>, [u8; 32])>);

async fn shake_hands(client: &TlsClient, server: &TlsServer) -> Both {
    let (near, far) = duplex(4 << 10);
    // Each side drops its end when it fails, which ends the wait of the other.
    let address = address();
    tokio::join!(client.connect(&address, near), server.accept(far))
}

/// Returns the handshake result for a client with these settings and a node with this certificate.
async fn outcome(tls: Tls, shown: Option<NodeCertificate>) -> Result<(), TlsError> {
    shake_hands(&TlsClient::new(tls), &server(shown)).await.0.map(|_| ())
}

#[tokio::test]
async fn both_ends_have_the_same_binding_and_another_one_in_each_connection() {
    let authority = Authority::new("ours");
    let client = TlsClient::new(Tls::pinned(authority.fingerprint()));
    let server = server(Some(authority.sign(&[NODE_NAME])));
    let mut bindings = Vec::new();
    for kind in [HandshakeKind::Full, HandshakeKind::Resumed] {
        let (near, far) = shake_hands(&client, &server).await;
        let (mut near, ours) = near.unwrap();
        let (mut far, theirs) = far.unwrap();
        assert_eq!(ours, theirs);
        assert_eq!(near.get_ref().1.handshake_kind(), Some(kind));
        far.write_all(b"hello").await.unwrap();
        far.flush().await.unwrap();
        let mut read = [0; 5];
        near.read_exact(&mut read).await.unwrap();
        assert_eq!(&read, b"hello");
        bindings.push(ours);
    }
    assert_ne!(bindings[0], bindings[1]);
}

#[tokio::test]
async fn a_client_is_known_by_the_key_of_its_certificate_and_by_who_has_signed_it() {
    let ours = Authority::new("ours");
    let theirs = Authority::new("theirs");
    let others = Authority::new("others");
    let directory = tempfile::tempdir().unwrap();
    let certificate = directory.path().join("anna.pem");
    let key = directory.path().join("anna.key");
    let mut keys = Vec::new();
    let tls = || Tls::pinned(ours.fingerprint());
    let client = TlsClient::new(tls()).showing(certificate.clone(), key.clone());
    let server = server(Some(ours.sign(&[NODE_NAME])));
    // A renewed certificate is shown without a restart, and a session that is resumed knows its client.
    for is_renewed in [true, false, true] {
        if is_renewed {
            let new = KeyPair::generate().unwrap();
            let signed =
                CertificateParams::new(vec!["anna".to_owned()]).unwrap().signed_by(&new, &theirs.issuer).unwrap();
            std::fs::write(&certificate, pem::encode(&pem::Pem::new("CERTIFICATE", signed.der().to_vec()))).unwrap();
            std::fs::write(&key, pem::encode(&pem::Pem::new("PRIVATE KEY", new.serialize_der()))).unwrap();
        }
        let (near, far) = shake_hands(&client, &server).await;
        let mut near = near.unwrap().0;
        let (mut far, _) = far.unwrap();
        let shown = ClientCertificate::of(&far).unwrap();
        assert_eq!(shown.key(), client_key(&std::fs::read(&certificate).unwrap()).unwrap());
        keys.push(shown.key());
        let have_signed =
            |authority| ClientAuthorities::from_pem(pem(authority).as_bytes()).unwrap().have_signed(&shown);
        assert_eq!([&theirs, &others].map(have_signed), [true, false]);
        let reason = ClientAuthorities::from_pem(pem(&others).as_bytes()).unwrap().verify(&shown).unwrap_err();
        assert!(reason.starts_with("no CA in tls.client_ca signed it"), "{reason}");
        // The ticket comes with the first bytes.
        far.write_all(b"hello").await.unwrap();
        far.flush().await.unwrap();
        near.read_exact(&mut [0; 5]).await.unwrap();
    }
    assert!(keys[0] == keys[1] && keys[1] != keys[2]);
    let (_near, far) = shake_hands(&TlsClient::new(tls()), &server).await;
    assert_eq!(ClientCertificate::of(&far.unwrap().0), None);

    // A session without a certificate request is not resumed once there is one.
    let client = TlsClient::new(tls()).showing(certificate, key);
    let signed_by = CertificateRequest::SignedBy(ClientAuthorities::from_pem(pem(&theirs).as_bytes()).unwrap());
    assert_eq!(client_certificate::AnyClient::new(signed_by.clone()).root_hint_subjects().len(), 1);
    for (request, is_shown) in [(CertificateRequest::None, false), (signed_by, true)] {
        let (near, far) = duplex(4 << 10);
        let address = address();
        let (near, far) = tokio::join!(client.connect(&address, near), server.accept_with(far, request));
        let mut near = near.unwrap().0;
        let mut far = far.unwrap().0;
        assert_eq!(ClientCertificate::of(&far).is_some(), is_shown);
        far.write_all(b"hello").await.unwrap();
        far.flush().await.unwrap();
        near.read_exact(&mut [0; 5]).await.unwrap();
    }
}

#[tokio::test]
async fn a_client_with_tls_1_2_has_the_binding_too() {
    let authority = Authority::new("ours");
    let (near, far) = duplex(4 << 10);
    let config = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS12]).unwrap();
    let verifier = Arc::new(PolicyVerifier::by(Pinned(authority.fingerprint())));
    let config = config.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    let server = server(Some(authority.sign(&[NODE_NAME])));
    let connector = TlsConnector::from(Arc::new(config));
    let (near, far) = tokio::join!(connector.connect(ServerName::try_from("old").unwrap(), near), server.accept(far));
    assert_eq!(binding(near.unwrap().get_ref().1).unwrap(), far.unwrap().1);
}

#[tokio::test]
async fn nodes_take_a_slow_exchange_of_keys_only_if_a_client_knows_no_other() {
    let authority = Authority::new("ours");
    let server = server(Some(authority.sign(&[NODE_NAME])));
    for (known, expected) in [(provider(), NamedGroup::X25519), (node_provider(true), NamedGroup::secp384r1)] {
        for versions in [&[&TLS12], &[&TLS13]] {
            let config = ClientConfig::builder_with_provider(known.clone()).with_protocol_versions(versions).unwrap();
            let verifier = Arc::new(PolicyVerifier::by(Pinned(authority.fingerprint())));
            let config = config.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
            let (near, far) = duplex(4 << 10);
            let connector = TlsConnector::from(Arc::new(config));
            let connecting = connector.connect(ServerName::try_from("any").unwrap(), near);
            let near = tokio::join!(connecting, server.accept(far)).0.unwrap();
            assert_eq!(near.get_ref().1.negotiated_key_exchange_group().unwrap().name(), expected);
        }
    }
}

#[tokio::test]
async fn a_pinned_authority_of_a_cluster_is_enough_and_one_of_many_servers_is_not() {
    let ours = Authority::new("ours");
    let company = Authority::new("company");
    let pinned = Tls::pinned(ours.fingerprint());
    assert_eq!(outcome(pinned.clone(), Some(ours.sign(&["elsewhere", NODE_NAME]))).await, Ok(()));
    let refused = outcome(pinned, Some(company.sign(&["node1.example", NODE_NAME]))).await.unwrap_err();
    assert!(refused.to_string().contains("no certificate in its chain has the fingerprint sha256:"), "{refused}");
    let pinned = Tls::pinned(company.fingerprint());
    assert_eq!(outcome(pinned.clone(), Some(company.sign(&["node1.example"]))).await, Ok(()));
    let refused = outcome(pinned, Some(company.sign(&["mail.example"]))).await.unwrap_err();
    assert!(refused.to_string().contains("it is not valid for node1.example"), "{refused}");
}

#[tokio::test]
async fn a_pinned_certificate_of_a_node_is_accepted_whatever_it_says() {
    let company = Authority::new("company");
    let shown = company.sign(&["mail.example"]);
    assert_eq!(outcome(Tls::pinned(shown.fingerprint()), Some(shown)).await, Ok(()));
}

#[tokio::test]
async fn a_file_of_authorities_is_reread_for_each_connection() {
    let old = Authority::new("old");
    let new = Authority::new("new");
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("ca.pem");
    let client = TlsClient::new(Tls::ca_file(&path));
    let server = server(Some(new.sign(&["node1.example"])));
    let missing = shake_hands(&client, &server).await.0.map(|_| ()).unwrap_err();
    assert!(matches!(missing, TlsError::CaFile { .. }), "{missing}");
    std::fs::write(&path, pem(&old)).unwrap();
    let refused = shake_hands(&client, &server).await.0.map(|_| ()).unwrap_err();
    assert!(
        refused.to_string().contains("it is not signed by a CA in") && refused.to_string().contains("ca.pem"),
        "{refused}"
    );
    std::fs::write(&path, pem(&old) + &pem(&new)).unwrap();
    shake_hands(&client, &server).await.0.unwrap();
}

#[tokio::test]
async fn the_certificate_of_an_authority_is_refused_for_a_node_with_the_way_out() {
    let mut params = CertificateParams::new(vec!["node1.example".to_owned()]).unwrap();
    let key = KeyPair::generate().unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let certificate = params.self_signed(&key).unwrap().der().to_vec();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, pem::encode(&pem::Pem::new("CERTIFICATE", certificate.clone()))).unwrap();
    let shown = NodeCertificate::from_der([certificate], key.serialize_der()).unwrap();
    let refused = outcome(Tls::ca_file(file.path()), Some(shown)).await.unwrap_err();
    assert!(refused.to_string().contains("basicConstraints=CA:FALSE"), "{refused}");
}

fn pem(authority: &Authority) -> String {
    pem::encode(&pem::Pem::new("CERTIFICATE", authority.certificate.clone()))
}

#[tokio::test]
async fn clients_are_told_that_a_node_has_no_certificate_yet_or_does_not_know_tls() {
    let tls = Tls::pinned(Authority::new("ours").fingerprint());
    assert_eq!(outcome(tls.clone(), None).await, Err(TlsError::NoCertificate));
    let (near, mut far) = duplex(4 << 10);
    // Behave like an older node: read sixteen bytes and close the connection.
    let older = async move { far.read_exact(&mut [0; 16]).await.map(|_| drop(far)) };
    let client = TlsClient::new(tls);
    let address = address();
    let (refused, _) = tokio::join!(client.connect(&address, near), older);
    assert_eq!(refused.map(|_| ()), Err(TlsError::NotTls));
}

/// A self-signed certificate and its key, in PEM with CRLF line endings.
fn pem_pair() -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec!["node1".to_owned()]).unwrap().self_signed(&key).unwrap();
    let encode = |label: &str, der: Vec<u8>| pem::encode(&pem::Pem::new(label, der));
    (encode("CERTIFICATE", certificate.der().to_vec()), encode("PRIVATE KEY", key.serialize_der()))
}

#[test]
fn pem_files_are_read_however_they_were_saved() {
    let (certificate, key) = pem_pair();
    assert!(certificate.contains("\r\n"));
    let encodings: [fn(&str) -> Vec<u8>; 4] = [
        |text| format!("\u{feff}{text}").into_bytes(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
        |text| [&b"friendlyName: caf\xe9\n"[..], text.as_bytes()].concat(),
    ];
    for save in encodings {
        let authority = save(&pem(&Authority::new("ours")));
        let chain = [save(&certificate), authority.clone()].concat();
        assert_eq!(NodeCertificate::from_pem(&chain, &save(&key)).unwrap().chain().count(), 2);
        assert_eq!(client_key(&chain).unwrap(), client_key(certificate.as_bytes()).unwrap());
        ClientAuthorities::from_pem(&authority).unwrap();
    }
}

#[test]
fn a_file_in_another_format_is_named_with_the_command_that_converts_it() {
    let (certificate, key) = pem_pair();
    let der = |text: &str| pem::parse(text).unwrap().into_contents();
    let directory = tempfile::tempdir().unwrap();
    let paths = [directory.path().join("anna.pem"), directory.path().join("anna.key")];
    for (bad, contents, command) in [
        (0, der(&certificate), "`openssl x509 -inform DER"),
        (1, der(&key), "`openssl pkey -inform DER"),
        (0, b"\x30\x82\x03\xc6\x02\x01\x03\x30".to_vec(), "`openssl pkcs12 -in OLD -nokeys"),
        (1, b"\x30\x82\x03\xc6\x02\x01\x03\x30".to_vec(), "`openssl pkcs12 -in OLD -nocerts -nodes"),
        (1, b"\xfe\xed\xfe\xed\0\0\0\x02".to_vec(), "`keytool -importkeystore"),
        (1, key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY").into_bytes(), "`openssl pkey -in OLD"),
    ] {
        std::fs::write(&paths[0], &certificate).unwrap();
        std::fs::write(&paths[1], &key).unwrap();
        std::fs::write(&paths[bad], contents).unwrap();
        let error = check_certificate(&paths[0], &paths[1]).unwrap_err().to_string();
        assert!(error.starts_with(paths[bad].to_str().unwrap()) && error.contains(command), "{error}");
    }
}

#[test]
fn a_pair_of_files_is_refused_unless_it_belongs_together() {
    let one = KeyPair::generate().unwrap();
    let other = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec!["node1".to_owned()]).unwrap().self_signed(&one).unwrap();
    let certificate = pem::encode(&pem::Pem::new("CERTIFICATE", certificate.der().to_vec()));
    let key = |key: &KeyPair| pem::encode(&pem::Pem::new("PRIVATE KEY", key.serialize_der()));
    let read = |chain: &str, key: &str| NodeCertificate::from_pem(chain.as_bytes(), key.as_bytes()).map(|_| ());
    assert_eq!(read(&certificate, &key(&one)), Ok(()));
    assert_eq!(read(&certificate, &key(&other)), Err(CertificateProblem::Unmatched));
    assert_eq!(read(&key(&one), &key(&one)), Err(CertificateProblem::NoCertificate));
    assert_eq!(read(&certificate, &certificate), Err(CertificateProblem::NoKey));
    assert_eq!(read(&certificate[..certificate.len() / 2], &key(&one)), Err(CertificateProblem::NoCertificate));
}

#[tokio::test]
async fn an_external_server_passes_only_the_checks_that_its_certificate_meets() {
    let authority = Authority::new("ours");
    let own = authority.sign(&["node1.example"]);
    let store = |der: &[u8]| {
        let mut store = TrustStore::default();
        store.add_pem(pem::encode(&pem::Pem::new("CERTIFICATE", der)).as_bytes()).unwrap();
        store
    };
    let ours = store(&authority.certificate);
    let theirs = store(&Authority::new("theirs").certificate);
    let itself = store(own.chain().next().unwrap());
    let server = server(Some(own));
    for (check, host, problem) in [
        (ServerCheck::IssuerAndName(ours.clone()), "node1.example:1", None),
        (ServerCheck::IssuerAndName(ours.clone()), "other.example:1", Some("alternative names")),
        (ServerCheck::IssuerAndName(theirs.clone()), "node1.example:1", Some("trusted CA")),
        (ServerCheck::IssuerAndName(itself.clone()), "node1.example:1", None),
        (ServerCheck::IssuerAndName(itself), "other.example:1", Some("alternative names")),
        (ServerCheck::Issuer(ours), "other.example:1", None),
        (ServerCheck::Issuer(theirs), "node1.example:1", Some("trusted CA")),
        (ServerCheck::None, "other.example:1", None),
    ] {
        let (near, far) = duplex(1 << 16);
        let client = ExternalTls::new(check, None).unwrap();
        let address = Address::parse(host).unwrap();
        let (connected, _) = tokio::join!(client.connect(&address, near), server.accept(far));
        match (connected, problem) {
            (Ok(_), None) => {}
            (Err(error), Some(problem)) => assert!(error.to_string().contains(problem), "{error}"),
            (connected, _) => panic!("{host}: expected {problem:?}, found {:?}", connected.err()),
        }
    }
}
