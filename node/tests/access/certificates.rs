//! Authentication with client certificates.

use std::{path::Path, time::Duration};

use quorate::{Client, ClientBuilder, Error, ErrorCode, Login, LoginName, Record, Tls, TopicConfig, client_key};
use quorate_cluster_config::{Address, ClientKey};
use quorate_kafka_protocol::{ApiKey, RequestHeader, encode_request, messages::MetadataRequest};
use quorate_node::Stream;
use quorate_protocol::{
    MessageTransport, QuorateApiClient, SecurityRequest, SecurityResponse, connect_client, connect_client_as,
    connect_tcp, tls::TlsClient,
};
use quorate_testing::{Credentials, require_login};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use crate::{
    secured_cluster::{PATIENCE, grants, name},
    support::{NodeBuilder, TestNode, until},
};

/// The headers of a WebSocket upgrade request.
const UPGRADE: &str = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                       Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";

/// A single-node cluster that requires authentication and trusts a client CA.
struct Known {
    address: Address,
    http: Address,
    credentials: Credentials,
    admin: Client,
    authority: Issuer<'static, KeyPair>,
    directory: TempDir,
    _node: TestNode,
}

fn save(path: &Path, kind: &str, der: &[u8]) {
    std::fs::write(path, pem::encode(&pem::Pem::new(kind, der))).unwrap();
}

fn named(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

impl Known {
    async fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut params = named("clients");
        let key = KeyPair::generate().unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = directory.path().join("clients.pem");
        save(&ca, "CERTIFICATE", params.self_signed(&key).unwrap().der());
        let authority = Issuer::new(params, key);

        let node = NodeBuilder::new().with_http().configure(|config| config.tls.client_ca = Some(ca)).start().await;
        let address = node.config.listen.clone();
        let http = node.http_address();
        let credentials = require_login(&address.to_string()).await.unwrap();
        let admin = credentials.servers(&address.to_string()).parse::<ClientBuilder>().unwrap();
        let admin = admin.timeout(PATIENCE).connect().await.unwrap();
        Self { address, http, credentials, admin, authority, directory, _node: node }
    }

    /// Creates a certificate with this common name, either signed by the client CA or self-signed.
    fn certificate(&self, file: &str, common_name: &str, is_signed: bool) -> Login {
        let params = named(common_name);
        let key = KeyPair::generate().unwrap();
        let made = if is_signed { params.signed_by(&key, &self.authority) } else { params.self_signed(&key) };
        save(&self.path(file, "pem"), "CERTIFICATE", made.unwrap().der());
        save(&self.path(file, "key"), "PRIVATE KEY", &key.serialize_der());
        Login::certificate(self.path(file, "pem"), self.path(file, "key"))
    }

    fn path(&self, file: &str, extension: &str) -> std::path::PathBuf {
        self.directory.path().join(format!("{file}.{extension}"))
    }

    fn key(&self, file: &str) -> ClientKey {
        client_key(&std::fs::read(self.path(file, "pem")).unwrap()).unwrap()
    }

    /// Opens a connection that presents a certificate, and returns it with its channel binding.
    async fn showing(&self, file: &str, to: &Address) -> (Stream, [u8; 32]) {
        let tls = TlsClient::new(Tls::pinned(self.credentials.authority));
        let tls = tls.showing(self.path(file, "pem"), self.path(file, "key"));
        let (stream, binding) = tls.connect(to, connect_tcp(to, PATIENCE).await.unwrap()).await.unwrap();
        (Box::new(stream) as Stream, binding)
    }

    /// Opens connections authenticated by a certificate: one per protocol, and a WebSocket.
    async fn served(&self, file: &str) -> Vec<(&'static str, Stream)> {
        let (mut own, _) = self.showing(file, &self.address).await;
        connect_client(&mut own, PATIENCE).await.unwrap();

        let (mut kafka, _) = self.showing(file, &self.address).await;
        let header = RequestHeader { api: ApiKey::Metadata, version: 12, correlation_id: 1, client_id: None };
        kafka.write_all(&encode_request(&header, &MetadataRequest::default()).unwrap().concat()).await.unwrap();
        kafka.flush().await.unwrap();
        timeout(PATIENCE, kafka.read_u32()).await.unwrap().unwrap();

        let follower = self.asked(file, "GET /v1/topics/orders/records?follow", "", b"HTTP/1.1 200").await;
        let socket = self.asked(file, "GET /v1/topics/orders/records", UPGRADE, b"HTTP/1.1 101").await;
        vec![("our protocol", own), ("Kafka's protocol", kafka), ("HTTP", follower), ("WebSocket", socket)]
    }

    /// Opens an HTTP connection and checks the start of the response against `expected`.
    async fn asked(&self, file: &str, line: &str, headers: &str, expected: &[u8]) -> Stream {
        let (mut stream, _) = self.showing(file, &self.http).await;
        stream.write_all(format!("{line} HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n").as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        let mut begun = vec![0; expected.len()];
        timeout(PATIENCE, stream.read_exact(&mut begun)).await.unwrap().unwrap();
        assert_eq!(begun, expected, "{line}: {}", String::from_utf8_lossy(&begun));
        stream
    }

    async fn connect(&self, login: &Login) -> Result<Client, Error> {
        let tls = Tls::pinned(self.credentials.authority);
        let builder = Client::builder().servers(vec![self.address.clone()]).tls(tls).login(login.clone());
        builder.timeout(PATIENCE).connect().await
    }

    /// Returns the identity that the node assigns to a client with this login.
    async fn who(&self, login: &Login) -> String {
        let client = self.connect(login).await.unwrap();
        client.security().await.unwrap().logged_in_as.map(|login| login.to_string()).unwrap_or_default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_is_a_login_with_limits_until_it_is_revoked() {
    let known = Known::start().await;
    known.admin.create_user(&name("bob"), &grants(&["manage shop/*"]), None).await.unwrap();
    let login = known.certificate("laptop", "anybody", false);
    let refused = known.connect(&login).await.err().unwrap();
    assert_eq!(refused.code(), Some(ErrorCode::NotAuthenticated));
    assert!(
        refused.to_string().contains("is not registered with the cluster")
            && refused.to_string().contains("laptop.pem"),
        "{refused}"
    );

    let laptop = LoginName::parse("bob/laptop").unwrap();
    let key = known.key("laptop");
    known.admin.set_certificate(&laptop, key, None, Some(&grants(&["read shop/*"]))).await.unwrap();
    assert_eq!(known.admin.client_keys().await.unwrap().into_iter().collect::<Vec<_>>(), [(laptop.clone(), key)]);
    assert_eq!(known.who(&login).await, "bob/laptop");
    let bob = known.connect(&login).await.unwrap();
    let topic = "shop/orders".parse().unwrap();
    let refused = bob.create_topic(&topic, quorate::TopicConfig::default()).await.unwrap_err();
    assert!(
        refused.code() == Some(ErrorCode::NotAuthorized) && refused.to_string().contains("is limited"),
        "{refused}"
    );

    known.admin.revoke_login(&laptop).await.unwrap();
    until("the revoked login is rejected", async || bob.topics().await.is_err()).await;
    assert_eq!(known.connect(&login).await.err().unwrap().code(), Some(ErrorCode::NotAuthenticated));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_authority_for_clients_vouches_for_users_by_their_names() {
    let known = Known::start().await;
    known.admin.create_user(&name("carla"), &grants(&["read shop/*"]), None).await.unwrap();
    assert_eq!(known.who(&known.certificate("carla", "carla", true)).await, "carla");
    for (file, common_name, is_signed) in [("own", "carla", false), ("bob", "bob", true), ("all", "anonymous", true)] {
        let refused = known.connect(&known.certificate(file, common_name, is_signed)).await.err().unwrap();
        assert_eq!(refused.code(), Some(ErrorCode::NotAuthenticated), "{file}: {refused}");
    }
    let carla = known.connect(&known.certificate("again", "carla", true)).await.unwrap();
    known.admin.delete_user(&name("carla")).await.unwrap();
    until("the deleted user is rejected", async || carla.topics().await.is_err()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_counts_instead_of_the_certificate_below_it() {
    let known = Known::start().await;
    known.admin.create_user(&name("carla"), &[], None).await.unwrap();
    known.certificate("carla", "carla", true);
    let (mut stream, binding) = known.showing("carla", &known.address).await;
    let Credentials { login, secret, .. } = &known.credentials;
    connect_client_as(&mut stream, (&login.to_string(), secret), Some(&binding), PATIENCE).await.unwrap();
    let api = QuorateApiClient::new(tarpc::client::Config::default(), MessageTransport::new(stream, 1 << 20)).spawn();
    let answer = api.security(tarpc::context::current(), SecurityRequest::Status).await.unwrap().unwrap();
    let SecurityResponse::Status(info) = answer else { panic!("{answer:?}") };
    assert_eq!(info.logged_in_as.as_ref(), Some(login));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_certificate_does_not_count_by_its_authority() {
    let known = Known::start().await;
    known.admin.create_user(&name("carla"), &grants(&["manage shop/*"]), None).await.unwrap();
    let login = known.certificate("laptop", "carla", true);
    let laptop = LoginName::parse("carla/laptop").unwrap();
    known.admin.set_certificate(&laptop, known.key("laptop"), None, Some(&grants(&["read shop/*"]))).await.unwrap();
    assert_eq!(known.who(&login).await, "carla/laptop");

    known.admin.revoke_login(&laptop).await.unwrap();
    assert_eq!(known.connect(&login).await.err().unwrap().code(), Some(ErrorCode::NotAuthenticated));
    assert_eq!(known.who(&known.certificate("phone", "carla", true)).await, "carla", "another key has the same name");

    known.admin.set_certificate(&laptop, known.key("laptop"), None, None).await.unwrap();
    assert_eq!(known.who(&login).await, "carla/laptop");
}

/// Returns true if the node closes or resets the connection within this time.
async fn ends(stream: &mut Stream, within: Duration) -> bool {
    timeout(within, stream.read_to_end(&mut Vec::new())).await.is_ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_by_the_name_in_a_certificate_end_once_its_key_is_known() {
    let known = Known::start().await;
    let orders = "orders".parse().unwrap();
    let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
    known.admin.create_topic(&orders, config).await.unwrap();
    let producer = known.admin.producer(&orders).build().await.unwrap();
    producer.send(Record::new("cup".to_owned(), 0).into()).await.unwrap().await.unwrap();
    known.admin.create_user(&name("carla"), &grants(&["manage orders"]), None).await.unwrap();
    known.certificate("laptop", "carla", true);
    known.certificate("phone", "carla", true);
    let ending = known.served("laptop").await;
    let mut staying = known.served("phone").await;
    let (mut logged_in, binding) = known.showing("laptop", &known.address).await;
    let Credentials { login, secret, .. } = &known.credentials;
    connect_client_as(&mut logged_in, (&login.to_string(), secret), Some(&binding), PATIENCE).await.unwrap();
    staying.push(("a login", logged_in));

    let laptop = LoginName::parse("carla/laptop").unwrap();
    known.admin.set_certificate(&laptop, known.key("laptop"), None, Some(&grants(&["read orders"]))).await.unwrap();
    for (kind, mut stream) in ending {
        assert!(ends(&mut stream, PATIENCE).await, "{kind}");
    }
    known.admin.revoke_login(&laptop).await.unwrap();
    for (kind, mut stream) in staying {
        assert!(!ends(&mut stream, Duration::from_millis(200)).await, "{kind}");
    }
}
