//! Connections whose user, password or token has been deleted or revoked.

use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, future::select_all};
use quorate::{Address, ErrorCode, LoginName, Record, Secret, TopicConfig, TopicName};
use quorate_protocol::{FetchRequest, QuorateApiClient, ServeFrom, connect_client, connect_client_as, connect_tcp};
use quorate_testing::Cluster;
use tokio::{io::AsyncReadExt, net::TcpStream, time::timeout};

use crate::{
    authorization::connect,
    secured_cluster::{Closed, PATIENCE, first_user, log_in, name},
};

/// Opens an authenticated connection that sends no requests.
async fn idle(address: &Address, login: &LoginName, secret: &Secret) -> TcpStream {
    let mut stream = connect_tcp(address, PATIENCE).await.unwrap();
    connect_client_as(&mut stream, (&login.to_string(), secret), None, PATIENCE).await.unwrap();
    stream
}

/// Waits until the node has closed a connection.
async fn end(mut stream: TcpStream) {
    // A reset also counts as a close.
    let read = timeout(PATIENCE, stream.read(&mut [0])).await.unwrap();
    assert!(matches!(read, Ok(0) | Err(_)), "{read:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_means_disconnected_on_all_nodes() {
    let closed = Closed::start(3).await;
    closed.user("bob", &["read */*"]).await;
    let [ci, web, brief] = [
        closed.token("bob/ci", None).await,
        closed.token("bob/web", None).await,
        closed.token("bob/brief", Some(Duration::from_secs(3))).await,
    ];
    closed.until_all_know(&closed.admin).await;
    let mut connections = Vec::new();
    for (login, secret) in [&ci, &web, &brief] {
        for address in &closed.addresses {
            connections.push((login.clone(), idle(address, login, secret).await));
        }
    }
    let mut ends = async |login: &LoginName| {
        for (_, stream) in connections.extract_if(.., |(of, _)| *of == *login) {
            end(stream).await;
        }
    };
    closed.admin.revoke_login(&ci.0).await.unwrap();
    ends(&ci.0).await;
    let refused = log_in(&closed.addresses, "bob/ci", &ci.1).await.err().unwrap();
    assert_eq!(refused.code(), Some(ErrorCode::NotAuthenticated), "{refused}");
    ends(&brief.0).await;
    log_in(&closed.addresses, "bob/web", &web.1).await.unwrap().topics().await.unwrap();
    closed.admin.delete_user(&name("bob")).await.unwrap();
    ends(&web.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_password_ends_the_connections_of_the_former_one_and_fewer_rights_do_not() {
    let closed = Closed::start(1).await;
    let bob = LoginName::of_password(name("bob"));
    let secret = closed.user("bob", &["read shop/*"]).await;
    let connection = idle(&closed.addresses[0], &bob, &secret).await;
    closed.admin.revoke_grant(&bob.user, &crate::secured_cluster::grants(&["read shop/*"])).await.unwrap();
    let client = log_in(&closed.addresses, "bob", &secret).await.unwrap();
    assert!(client.topics().await.unwrap().is_empty());
    let mut byte = [0];
    let unasked = timeout(Duration::from_millis(300), connection.peek(&mut byte)).await;
    assert!(unasked.is_err(), "{unasked:?}");
    closed.admin.set_password(&bob.user, None).await.unwrap();
    end(connection).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn once_clients_must_log_in_the_others_may_do_nothing_and_leave_one_after_the_other() {
    let cluster = Cluster::start(1).await.unwrap();
    let client = cluster.client().await.unwrap();
    let address = client.cluster_info().await.unwrap().nodes.remove(0).client_address;
    let mut strangers = Vec::new();
    for _ in 0..64 {
        let mut stream = connect_tcp(&address, PATIENCE).await.unwrap();
        connect_client(&mut stream, PATIENCE).await.unwrap();
        strangers.push(end(stream).boxed());
    }
    let secret = first_user(&client).await;
    let admin = log_in(std::slice::from_ref(&address), "anna", &secret).await.unwrap();
    admin.require_login().await.unwrap();
    assert_eq!(client.topics().await.unwrap_err().code(), Some(ErrorCode::NotAuthenticated));
    // The connections are closed over the course of a minute, so the first one closes soon.
    let ((), _, rest) = select_all(strangers).await;
    assert!(rest.into_iter().any(|stranger| stranger.now_or_never().is_none()), "all have left at once");
    admin.topics().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_that_waits_gets_no_record_that_comes_after_its_right_has_gone() {
    let closed = Closed::start(1).await;
    let orders = TopicName::parse("shop/orders").unwrap();
    let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
    let topic = closed.admin.create_topic(&orders, config).await.unwrap().id;
    let producer = closed.admin.producer(&orders).build().await.unwrap();
    let append =
        async || producer.send(Record::new(Bytes::from_static(b"cup"), 1).into()).await.unwrap().await.unwrap();
    append().await;
    let secret = closed.user("bob", &["read shop/*"]).await;
    let api = QuorateApiClient::from(connect(&closed.addresses[0], "bob", &secret).await);
    let fetch = |offset| {
        let partition = 0;
        let serve_from = ServeFrom::AnyReplica;
        let request =
            FetchRequest { topic, partition, offset, max_bytes: 1_024, min_bytes: 1, max_wait: PATIENCE, serve_from };
        api.fetch(tarpc::context::current(), request)
    };
    let meanwhile = async {
        // Requests are admitted in order, so the other one is already waiting.
        fetch(0).await.unwrap().unwrap();
        closed.admin.revoke_grant(&name("bob"), &crate::secured_cluster::grants(&["read shop/*"])).await.unwrap();
        append().await;
    };
    let (waited, ()) = futures::future::join(fetch(1), meanwhile).await;
    assert_eq!(waited.unwrap().unwrap_err().code, ErrorCode::UnknownTopic);
}
