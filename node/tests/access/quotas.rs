//! Quotas for users and for unauthenticated clients.

use std::{net::IpAddr, time::Duration};

use quorate::{
    ANONYMOUS, Address, ClientProtocol, Error, ErrorCode, LoginName, QuotaKind, QuotaOf, Record, Secret, TopicConfig,
    TopicName,
};
use quorate_protocol::{
    HandshakeError, VERSION_MAX, connect_client, connect_client_as, connect_tcp, scram::ScramError,
};
use tokio::{
    net::{TcpSocket, TcpStream},
    time::{sleep, timeout},
};

use crate::secured_cluster::{Closed, PATIENCE, grants, name};

fn of(user: &str) -> QuotaOf {
    QuotaOf::User(name(user))
}

async fn connect(closed: &Closed, user: &str, secret: &Secret) -> Result<TcpStream, HandshakeError> {
    let mut stream = connect_tcp(&closed.addresses[0], PATIENCE).await.unwrap();
    let login = LoginName::of_password(name(user)).to_string();
    connect_client_as(&mut stream, (&login, secret), None, PATIENCE).await.map(|_| stream)
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_above_the_quota_are_refused_and_another_user_at_the_same_address_gets_in() {
    let closed = Closed::start(1).await;
    let bob = closed.user("bob", &[]).await;
    let carol = closed.user("carol", &[]).await;
    closed.admin.set_quota(&of("bob"), &[(QuotaKind::Connections, Some(5))]).await.unwrap();
    let mut connected = Vec::new();
    let mut refused = 0;
    for _ in 0..15 {
        match connect(&closed, "bob", &bob).await {
            Ok(stream) => connected.push(stream),
            Err(HandshakeError::Login(ScramError::QuotaReached(5))) => refused += 1,
            Err(other) => panic!("{other}"),
        }
    }
    assert_eq!((connected.len(), refused), (5, 10));
    connect(&closed, "carol", &carol).await.unwrap();
    closed.admin.set_quota(&of("bob"), &[(QuotaKind::Connections, None)]).await.unwrap();
    connect(&closed, "bob", &bob).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quota_delays_appends_and_neither_loses_nor_fails_one() {
    const RECORDS: u64 = 40;
    let closed = Closed::start(1).await;
    let bob = closed.client("bob", &["manage shop/*"]).await;
    let topic = TopicName::parse("shop/orders").unwrap();
    let config = TopicConfig { partitions: 4, replication_factor: 1, ..TopicConfig::default() };
    bob.create_topic(&topic, config).await.unwrap();
    // Several times the user's write quota per second.
    closed.admin.set_quota(&of("bob"), &[(QuotaKind::In, Some(1 << 20))]).await.unwrap();
    let producer = bob.producer(&topic).build().await.unwrap();
    let mut deliveries = Vec::new();
    for _ in 0..RECORDS {
        deliveries.push(producer.send(Record::new(vec![7_u8; 100 << 10], 0).into()).await.unwrap());
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
    let consumer = closed.admin.consumer(&topic).build().await.unwrap();
    let ends = consumer.end_offsets().await.unwrap().into_values();
    assert_eq!(ends.sum::<u64>(), RECORDS, "each of them once");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_stays_in_its_group_while_its_client_is_throttled() {
    let closed = Closed::start(1).await;
    let bob = closed.client("bob", &["manage orders", "read group:*"]).await;
    let group = name("app");
    let topic = TopicName::parse("orders").unwrap();
    bob.create_topic(&topic, TopicConfig { partitions: 20, replication_factor: 1, ..TopicConfig::default() })
        .await
        .unwrap();
    let _member = bob.group_consumer(&group, [topic.clone()]).build().await.unwrap();
    let members = async || -> Vec<_> {
        closed.admin.group(&group).await.unwrap().members.iter().map(|member| member.id).collect()
    };
    let before = members().await;
    let producer = bob.producer(&topic).build().await.unwrap();
    closed.admin.set_quota(&of("bob"), &[(QuotaKind::In, Some(1 << 20))]).await.unwrap();
    let mut deliveries = Vec::new();
    for key in 0..20 {
        deliveries
            .push(producer.send(Record::new(vec![7_u8; 900 << 10], 0).with_key(key.to_string()).into()).await.unwrap());
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
    assert_eq!(members().await, before);
}

/// Connects without a login, from the loopback address that ends with this number.
async fn come_from(number: u8, to: &Address) {
    let come = async {
        loop {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, number], 0).into()).unwrap();
            let mut stream = socket.connect(([127, 0, 0, 1], to.port()).into()).await.unwrap();
            match connect_client(&mut stream, PATIENCE).await {
                Ok(_) => return,
                // The node has not yet learned that authentication is disabled.
                Err(HandshakeError::LoginNeeded) => sleep(Duration::from_millis(20)).await,
                Err(other) => panic!("{other}"),
            }
        }
    };
    timeout(PATIENCE, come).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_administrator_learns_of_all_nodes_who_has_come_without_a_login() {
    let closed = Closed::start(3).await;
    closed.admin.grant(&name(ANONYMOUS), &grants(&["read public/*"])).await.unwrap();
    for (number, address) in (11..).zip(&closed.addresses) {
        come_from(number, address).await;
    }
    let all_seen = async {
        loop {
            let found = closed.admin.anonymous_clients().await.unwrap();
            let has = |number| found.clients.iter().any(|client| client.address == IpAddr::from([127, 0, 0, number]));
            if found.silent.is_empty() && (11..=13).all(has) {
                return found;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    let found = timeout(PATIENCE, all_seen).await.unwrap();
    let speaks = ClientProtocol::Quorate(VERSION_MAX);
    assert!(found.clients.iter().all(|client| client.protocol == speaks && !client.is_encrypted), "{found:?}");
    let bob = closed.client("bob", &["monitor"]).await;
    for refused in [bob.anonymous_clients().await.err(), bob.quotas().await.err()] {
        assert_eq!(refused.as_ref().and_then(Error::code), Some(ErrorCode::NotAuthorized), "{refused:?}");
    }
}
