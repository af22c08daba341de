//! A cluster that requires authentication: users have the same permissions over HTTP as over other protocols.

use std::time::Duration;

use base64::{Engine, prelude::BASE64_STANDARD};
use quorate::{Address, Client, Grant, LoginName, Name, Record, TopicConfig, TopicName};
use quorate_testing::Cluster;
use tokio::time::{Instant, sleep};

use crate::exchange::{Exchange, PATIENCE, ask, status};

struct Closed {
    cluster: Cluster,
    admin: Client,
}

impl Closed {
    /// With the topic `orders`, whose partitions are led by different nodes and have a record each.
    async fn start() -> Self {
        let cluster = Cluster::secure(3).await.unwrap();
        let admin = cluster.client().await.unwrap();
        let orders = TopicName::parse("orders").unwrap();
        admin.create_topic(&orders, TopicConfig { partitions: 3, ..TopicConfig::default() }).await.unwrap();
        let producer = admin.producer(&orders).build().await.unwrap();
        for partition in 0..3 {
            let record = Record::new(format!("cup {partition}"), 0);
            producer
                .send(quorate::ProducerRecord { partition: Some(partition), ..record.into() })
                .await
                .unwrap()
                .await
                .unwrap();
        }
        Self { cluster, admin }
    }

    fn http(&self, node: u16) -> Address {
        Address::parse(&self.cluster.http_address(node).unwrap().to_string()).unwrap()
    }

    /// Creates a token, waits until all nodes have it, and returns it with its `Authorization` header.
    async fn token(&self, user: &str, rights: &[&str]) -> (LoginName, String) {
        let rights: Vec<Grant> = rights.iter().map(|right| right.parse().unwrap()).collect();
        self.admin.create_user(&Name::parse(user).unwrap(), &rights, None).await.unwrap();
        let token = LoginName::parse(&format!("{user}/ci")).unwrap();
        let secret = self.admin.create_token(&token, None, None).await.unwrap();
        let login = BASE64_STANDARD.encode(format!("{token}:{}", secret.expose()));
        let header = format!("Authorization: Basic {login}\r\n");
        let began = Instant::now();
        for node in 1..=3 {
            while status(&ask(&self.http(node), "GET /v1/cluster", &header, "").await) == 401 {
                assert!(began.elapsed() < PATIENCE, "node {node} does not know {token}");
                sleep(Duration::from_millis(20)).await;
            }
        }
        (token, header)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_has_no_right_sees_nothing_and_who_has_one_sees_it_at_every_node() {
    let closed = Closed::start().await;
    let (_, reader) = closed.token("bob", &["read orders"]).await;
    let (_, stranger) = closed.token("carla", &["read invoices"]).await;
    for node in 1..=3 {
        let http = closed.http(node);
        for partition in 0..3 {
            let line = format!("GET /v1/topics/orders/records?partition={partition}");
            let seen = ask(&http, &line, &reader, "").await;
            assert!(status(&seen) == 200 && seen.contains(&format!("cup {partition}")), "node {node}: {seen}");
            assert_eq!(status(&ask(&http, &line, &stranger, "").await), 404, "for her there is no such topic");
            assert_eq!(status(&ask(&http, &line, "", "").await), 401);
        }
        let refused = ask(&http, "POST /v1/topics/orders/records", &reader, "tea").await;
        assert_eq!(status(&refused), 403, "{refused}");
        let wrong = format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode("bob/ci:guess"));
        assert_eq!(status(&ask(&http, "GET /v1/topics/orders/records", &wrong, "").await), 401);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_login_ends_what_it_follows() {
    let closed = Closed::start().await;
    let (token, reader) = closed.token("bob", &["read orders"]).await;
    let mut followers = Vec::new();
    for node in 1..=3 {
        let line = "GET /v1/topics/orders/records?follow";
        let headers = format!("Connection: close\r\n{reader}");
        let mut follower = Exchange::begin(&closed.http(node), line, &headers, "").await;
        for partition in 0..3 {
            assert!(follower.until(&format!("cup {partition}")).await, "{}", follower.read);
        }
        followers.push(follower);
    }
    closed.admin.revoke_login(&token).await.unwrap();
    let revoked = Instant::now();
    for follower in followers {
        let end = follower.end().await;
        assert!(end.contains("not-authenticated"), "{end}");
    }
    println!("the last follower has ended after {:?}", revoked.elapsed());
    let refused = ask(&closed.http(1), "GET /v1/topics/orders/records", &reader, "").await;
    assert_eq!(status(&refused), 401, "{refused}");
}
