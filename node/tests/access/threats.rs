//! A man in the middle between a client and a node, and a user who tries to make a node connect to another address.

use std::{sync::Arc, time::Duration};

use quorate::{Address, ErrorCode, Fingerprint, Tls};
use quorate_protocol::{
    HandshakeError, connect_client_as, connect_tcp,
    scram::ScramError,
    tls::{NodeCertificate, ShownCertificate, TlsClient, TlsServer},
};
use quorate_testing::{Cluster, Credentials, require_login};
use rcgen::{CertificateParams, KeyPair};
use tokio::{io::copy_bidirectional, net::TcpListener, time::timeout};

use crate::secured_cluster::{Closed, PATIENCE};

async fn listen() -> (TcpListener, Address) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = Address::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    (listener, address)
}

/// Starts a proxy that terminates TLS with its own certificate and forwards all bytes to a node over TLS.
async fn proxy(node: Address, authority: Fingerprint) -> (Address, Fingerprint) {
    let key = KeyPair::generate().unwrap();
    let made = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().self_signed(&key).unwrap();
    let certificate = NodeCertificate::from_der([made.der().to_vec()], key.serialize_der()).unwrap();
    let fingerprint = certificate.fingerprint();
    let shown = Arc::new(ShownCertificate::default());
    shown.set(certificate);
    let server = TlsServer::new(shown, &[]).unwrap();
    let client = TlsClient::new(Tls::pinned(authority));
    let (listener, address) = listen().await;
    tokio::spawn(async move {
        loop {
            let (tcp, _) = listener.accept().await.unwrap();
            let Ok((mut near, _)) = server.accept(tcp).await else { continue };
            let (mut far, _) = client.connect(&node, connect_tcp(&node, PATIENCE).await.unwrap()).await.unwrap();
            drop(copy_bidirectional(&mut near, &mut far).await);
        }
    });
    (address, fingerprint)
}

/// Logs in to any server that presents the trusted certificate. Returns `None` if it presents a different one.
async fn log_in(at: &Address, trusted: Fingerprint, credentials: &Credentials) -> Option<Result<u16, HandshakeError>> {
    let tcp = connect_tcp(at, PATIENCE).await.unwrap();
    let (mut stream, binding) = TlsClient::new(Tls::pinned(trusted)).connect(at, tcp).await.ok()?;
    let Credentials { login, secret, .. } = credentials;
    let name = login.to_string();
    Some(connect_client_as(&mut stream, (&name, secret), Some(&binding), PATIENCE).await)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_with_a_certificate_of_its_own_gets_no_login() {
    let cluster = Cluster::start(1).await.unwrap();
    let node = Address::parse(&cluster.servers()).unwrap();
    let credentials = require_login(&node.to_string()).await.unwrap();
    let direct = log_in(&node, credentials.authority, &credentials).await;
    assert!(matches!(direct, Some(Ok(_))), "{direct:?}");

    let (between, its_certificate) = proxy(node, credentials.authority).await;
    let wary = log_in(&between, credentials.authority, &credentials).await;
    assert!(wary.is_none(), "{wary:?}");
    // This simulates a certificate that a CA issued by mistake.
    let trusting = log_in(&between, its_certificate, &credentials).await;
    assert!(matches!(trusting, Some(Err(HandshakeError::Login(ScramError::Binding)))), "{trusting:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_administrator_makes_a_node_connect_to_an_address() {
    let closed = Closed::start(1).await;
    let (listener, address) = listen().await;
    let bob = closed.client("bob", &["monitor", "manage */*", "manage group:*"]).await;
    let refused = bob.add_node(&address).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::NotAuthorized), "{refused}");
    let unasked = timeout(Duration::from_millis(300), listener.accept()).await;
    assert!(unasked.is_err(), "{unasked:?}");

    tokio::select! {
        biased;
        accepted = listener.accept() => assert!(accepted.is_ok(), "{accepted:?}"),
        answer = closed.admin.add_node(&address) => panic!("the node has not connected: {answer:?}"),
    }
}
