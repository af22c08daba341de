//! Logins over both protocols, in a cluster that requires authentication.

use std::time::Duration;

use futures::{FutureExt, future::select_all};
use quorate::{Error, ErrorCode as ApiCode, Login, Name, Tls, TopicConfig, TopicName};
use quorate_cluster_config::{Grant, LoginName, ScramHash};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
    },
};
use quorate_protocol::scram::{ScramClient, Secret};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

use crate::{
    client::{Client, PATIENCE},
    server::Server,
};

pub(crate) const SHA_256: &str = "SCRAM-SHA-256";
pub(crate) const SHA_512: &str = "SCRAM-SHA-512";

/// Starts a cluster that requires authentication, and returns it with the password of the administrator `anna`.
pub(crate) async fn closed() -> (Server, String) {
    let server = Server::start().await;
    let owner = server.owner().await;
    let anna = Name::parse("anna").unwrap();
    let admin = [Grant::parse("admin").unwrap()];
    let created = async {
        // Users can be created shortly after the cluster forms.
        loop {
            match owner.create_user(&anna, &admin, None).await {
                Ok(password) => return password,
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    };
    let password = timeout(PATIENCE, created).await.unwrap();
    owner.require_login().await.unwrap();
    (server, password.expose().to_owned())
}

async fn step(client: &mut Client, message: impl Into<Vec<u8>>) -> SaslAuthenticateResponse {
    client.call(2, &SaslAuthenticateRequest { auth_bytes: message.into().into() }).await
}

/// Logs in as Kafka clients do, and returns the last response.
pub(crate) async fn log_in(client: &mut Client, mechanism: &str, name: &str, secret: &str) -> SaslAuthenticateResponse {
    let chosen = client.call(1, &SaslHandshakeRequest { mechanism: mechanism.to_owned() }).await;
    assert_eq!(chosen.error_code, ErrorCode::NONE);
    let hash = match mechanism {
        SHA_256 => ScramHash::Sha256,
        SHA_512 => ScramHash::Sha512,
        _ => return step(client, format!("\0{name}\0{secret}")).await,
    };
    let login = ScramClient::new(hash, name, Secret::parse(secret).unwrap(), None);
    let challenge = step(client, login.first()).await;
    let (proof, expected) = login.prove(&challenge.auth_bytes).unwrap();
    let last = step(client, proof).await;
    if last.error_code == ErrorCode::NONE {
        expected.check(&last.auth_bytes).unwrap();
    }
    last
}

pub(crate) async fn is_served(client: &mut Client) -> bool {
    client.send(1, &MetadataRequest::default()).await;
    client.frame().await.is_some()
}

#[tokio::test(flavor = "multi_thread")]
async fn kafkas_clients_log_in_with_each_mechanism() {
    let (server, password) = closed().await;
    for mechanism in [SHA_256, SHA_512, "PLAIN"] {
        let mut client = Client::connect(&server.address).await;
        let done = log_in(&mut client, mechanism, "anna", &password).await;
        assert_eq!((done.error_code, done.session_lifetime_ms), (ErrorCode::NONE, 0), "{mechanism}");
        assert!(is_served(&mut client).await, "{mechanism}");

        let mut client = Client::connect(&server.address).await;
        let refused = log_in(&mut client, mechanism, "anna", "wrong").await;
        assert_eq!(refused.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED, "{mechanism}");
        assert_eq!(client.frame().await, None, "{mechanism}");
        // Each success clears the count, so that no later login has to wait.
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_delay_is_not_reported_as_a_failed_login() {
    let (server, _) = closed().await;
    let delayed = async {
        loop {
            let mut client = Client::connect(&server.address).await;
            let rejected = log_in(&mut client, "PLAIN", "anna", "wrong").await;
            if rejected.error_message.is_some_and(|message| message.contains("try again in")) {
                return rejected.error_code;
            }
            assert_eq!(rejected.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
        }
    };
    assert_eq!(timeout(PATIENCE, delayed).await.unwrap(), ErrorCode::POLICY_VIOLATION);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn before_the_login_only_the_versions_are_told() {
    let (server, _) = closed().await;
    let mut client = Client::connect(&server.address).await;
    assert!(!client.call(3, &ApiVersionsRequest::default()).await.api_keys.is_empty());
    assert!(!is_served(&mut client).await);

    let mut client = Client::connect(&server.address).await;
    let unknown = client.call(1, &SaslHandshakeRequest { mechanism: "GSSAPI".to_owned() }).await;
    assert_eq!(unknown.error_code, ErrorCode::UNSUPPORTED_SASL_MECHANISM);
    assert_eq!(unknown.mechanisms, [SHA_512, SHA_256, "PLAIN"]);
    assert_eq!(step(&mut client, "n,,n=anna,r=abc").await.error_code, ErrorCode::ILLEGAL_SASL_STATE);
    assert_eq!(client.frame().await, None);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_oldest_handshake_the_messages_have_no_headers() {
    let (server, password) = closed().await;
    let mut client = Client::connect(&server.address).await;
    client.call(0, &SaslHandshakeRequest { mechanism: SHA_256.to_owned() }).await;
    let login = ScramClient::new(ScramHash::Sha256, "anna", Secret::parse(password).unwrap(), None);
    let mut send = async |message: String| {
        let size = u32::try_from(message.len()).unwrap().to_be_bytes();
        client.stream.write_all(&[&size, message.as_bytes()].concat()).await.unwrap();
        client.frame().await.unwrap()
    };
    let challenge = send(login.first()).await;
    let (proof, expected) = login.prove(&challenge).unwrap();
    expected.check(&send(proof).await).unwrap();
    assert!(is_served(&mut client).await);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_that_expires_is_renewed_on_the_same_connection_and_by_nobody_else() {
    let (server, _) = closed().await;
    let token = LoginName::parse("anna/ci").unwrap();
    let hour = Duration::from_secs(3_600);
    let owner = server.owner().await;
    let secret = owner.create_token(&token, Some(hour), None).await.unwrap();
    let other = owner.create_user(&Name::parse("bob").unwrap(), &[], None).await.unwrap();
    let mut client = Client::connect(&server.address).await;
    for _ in 0..2 {
        let done = log_in(&mut client, SHA_256, "anna/ci", secret.expose()).await;
        assert_eq!(done.error_code, ErrorCode::NONE);
        assert!((1..=3_600_000).contains(&done.session_lifetime_ms), "{done:?}");
        assert!(is_served(&mut client).await);
    }
    let other = log_in(&mut client, SHA_256, "bob", other.expose()).await;
    assert_eq!(other.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
    assert_eq!(client.frame().await, None, "a failed attempt closes the connection");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_lifetime_is_at_most_a_year() {
    let (server, _) = closed().await;
    let token = LoginName::parse("anna/ci").unwrap();
    let year = Duration::from_secs(365 * 24 * 3_600);
    let secret = server.owner().await.create_token(&token, Some(400 * year), None).await.unwrap();
    let mut client = Client::connect(&server.address).await;
    let done = log_in(&mut client, SHA_256, "anna/ci", secret.expose()).await;
    assert_eq!((done.error_code, done.session_lifetime_ms), (ErrorCode::NONE, 365 * 24 * 3_600_000));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_another_token_of_the_same_user_a_connection_goes_on_with_the_rights_of_that_one() {
    let (server, _) = closed().await;
    let owner = server.owner().await;
    for topic in ["first", "second"] {
        let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
        owner.create_topic(&TopicName::parse(topic).unwrap(), config).await.unwrap();
    }
    let mut client = Client::connect(&server.address).await;
    for topic in ["first", "second"] {
        let token = LoginName::parse(&format!("anna/{topic}")).unwrap();
        let only = [Grant::parse(&format!("read {topic}")).unwrap()];
        let secret = owner.create_token(&token, None, Some(&only)).await.unwrap();
        let done = log_in(&mut client, SHA_256, &token.to_string(), secret.expose()).await;
        assert_eq!(done.error_code, ErrorCode::NONE, "{topic}");
        let seen = client.call(12, &MetadataRequest::default()).await.topics;
        assert_eq!(seen.iter().map(|topic| topic.name.as_deref()).collect::<Vec<_>>(), [Some(topic)]);
    }
    owner.revoke_login(&LoginName::parse("anna/first").unwrap()).await.unwrap();
    assert!(is_served(&mut client).await, "the first token does not matter any more");
    owner.revoke_login(&LoginName::parse("anna/second").unwrap()).await.unwrap();
    assert_eq!(client.frame().await, None, "the connection ends with the token that it uses");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sdk_logs_in_on_all_connections_and_says_what_is_wrong() {
    let (server, password) = closed().await;
    let connect = async |login: Option<Login>| {
        let builder = quorate::Client::builder().servers(vec![server.address.clone()]);
        login.into_iter().fold(builder, quorate::ClientBuilder::login).connect().await
    };
    let client = connect(Some(Login::password("anna", password.as_str()))).await.unwrap();
    assert_eq!(client.security().await.unwrap().logged_in_as, Some(LoginName::parse("anna").unwrap()));
    let text = format!("quorate://anna:{password}@{}", server.address);
    quorate::Client::connect(&text).await.unwrap();

    for (login, part) in
        [(None, "authentication required"), (Some(Login::password("anna", "wrong")), "invalid user name or secret")]
    {
        let refused = connect(login).await.unwrap_err();
        assert!(matches!(&refused, Error::Refused { code: ApiCode::NotAuthenticated, .. }), "{refused:?}");
        assert!(refused.to_string().contains(part), "{refused}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_through_tls_is_bound_to_its_connection() {
    let (server, password) = closed().await;
    let authority = server.owner().await.certificate_authority().await.unwrap().fingerprint;
    let connected = async {
        loop {
            let builder =
                quorate::Client::builder().servers(vec![server.address.clone()]).timeout(Duration::from_secs(2));
            let builder = builder.tls(Tls::pinned(authority)).login(Login::password("anna", password.as_str()));
            match builder.connect().await {
                Ok(client) => return client,
                // The node gets its certificate shortly after the cluster forms.
                Err(error) => assert!(!matches!(error, Error::Refused { .. }), "{error}"),
            }
        }
    };
    let client = timeout(PATIENCE, connected).await.unwrap();
    let seen = client.security().await.unwrap();
    assert!(seen.is_encrypted && seen.logged_in_as.is_some(), "{seen:?}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_is_too_old_to_log_in_is_told_that_the_versions_do_not_fit() {
    let (server, _) = closed().await;
    let mut client = Client::connect(&server.address).await;
    // The hello of the released build 8424bcc, without the optional checksum.
    client.stream.write_all(b"QRTC\0\x07\0\x07\0\0\0\0\0\0\0\0").await.unwrap();
    let mut answer = [0; 16];
    client.stream.read_exact(&mut answer).await.unwrap();
    // There is no common version.
    assert_eq!((&answer[..4], &answer[6..8]), (&b"QRTN"[..], &[0, 1][..]));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_owner_of_the_data_directory_mends_a_lost_password() {
    let (server, _) = closed().await;
    let anna = Name::parse("anna").unwrap();
    let password = server.owner().await.set_password(&anna, None).await.unwrap();
    let login = Login::password("anna", password.expose());
    quorate::Client::builder().servers(vec![server.address.clone()]).login(login).connect().await.unwrap();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_came_before_logins_were_needed_get_no_answer_and_leave_one_after_the_other() {
    let server = Server::start().await;
    let owner = server.owner().await;
    let mut strangers = Vec::new();
    for _ in 0..32 {
        let mut client = Client::connect(&server.address).await;
        assert!(is_served(&mut client).await);
        strangers.push(client);
    }
    owner.require_login().await.unwrap();
    let asked = strangers.into_iter().map(|mut client| async move { is_served(&mut client).await }.boxed());
    let (is_answered, _, rest) = select_all(asked).await;
    assert!(!is_answered);
    assert!(rest.into_iter().any(|other| other.now_or_never().is_none()), "all have left at once");
}
