//! Tests of multi-partition reads and writes with a leaderless partition, skewed partitions, and a deleted topic.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use axum::body::Body;
use quorate::{TopicAlteration, TopicConfig};
use quorate_testing::Cluster;
use serde_json::{Value, json};

use crate::{
    records::{NDJSON, create, name, start, values},
    support::Api,
};

const PATH: &str = "/v1/topics/orders/records";

async fn append_to(api: &Api, partition: u32, value: impl Into<Body>) {
    let answer = api.post(&format!("{PATH}?partition={partition}"), &[], value).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
}

/// Three nodes with a topic whose partitions have one replica each, and the node of each partition.
async fn with_single_replicas(partitions: u32) -> (Api, Vec<u16>) {
    let api = Api::of(Cluster::builder(3).client_timeout(Duration::from_secs(5)).start().await.unwrap()).await;
    let config = TopicConfig { partitions, replication_factor: 1, ..TopicConfig::default() };
    let topic = api.client.create_topic(&name("orders"), config).await.unwrap();
    let nodes = topic.partitions.iter().map(|partition| u16::try_from(partition.replicas[0].node.0).unwrap());
    (api, nodes.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_without_a_leader_keeps_nobody_from_the_others() {
    let (mut api, nodes) = with_single_replicas(2).await;
    append_to(&api, 0, "away").await;
    append_to(&api, 1, "before").await;
    let away = nodes[0];
    api.cluster.kill(away).unwrap();

    assert_eq!(values(&api.get(&format!("{PATH}?from=0")).await), ["before"]);
    // An empty page would say that this is all.
    assert_eq!(api.get(&format!("{PATH}?from=0.0-1.1")).await.status, 503);
    let mut reading = api.stream(&format!("{PATH}?follow&from=0"), &[]).await;
    assert_eq!(reading.line().await["value"], "before");
    append_to(&api, 1, "meanwhile").await;
    assert_eq!(reading.line().await["value"], "meanwhile");

    let both = "{\"partition\":0,\"value\":\"lost\"}\n{\"partition\":1,\"value\":\"alone\"}";
    let partly = api.post(PATH, &[NDJSON], both).await;
    assert_eq!((partly.status.as_u16(), &partly.json()["partitions"]["appended"]), (409, &json!([1])));
    assert_eq!(reading.line().await["value"], "alone");

    api.client.alter_topic(&name("orders"), &TopicAlteration::default().partitions(3)).await.unwrap();
    append_to(&api, 2, "new").await;
    assert_eq!(reading.line().await["value"], "new");

    api.cluster.restart(away).await.unwrap();
    assert_eq!(reading.line().await["value"], "away");
    append_to(&api, 0, "back").await;
    assert_eq!(reading.line().await["value"], "back");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_returns_to_a_partition_while_it_is_behind_in_another() {
    let (mut api, nodes) = with_single_replicas(2).await;
    // Each is a read of its own.
    let large = "x".repeat(100_000);
    append_to(&api, 0, "away").await;
    for _ in 0..20 {
        append_to(&api, 1, large.clone()).await;
    }
    api.cluster.kill(nodes[0]).unwrap();
    let mut reading = api.stream(&format!("{PATH}?follow&from=0"), &[]).await;
    assert_eq!(reading.line().await["partition"], 1);

    api.cluster.restart(nodes[0]).await.unwrap();
    let deadline = Instant::now() + Duration::from_secs(30);
    let mut pace = tokio::time::interval(Duration::from_millis(25));
    while reading.line().await["partition"] == 1 {
        assert!(Instant::now() < deadline, "partition 0 is not read again");
        pace.tick().await;
        append_to(&api, 1, large.clone()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_reach_the_partitions_behind_one_without_a_leader() {
    let (mut api, nodes) = with_single_replicas(6).await;
    for partition in 0..6 {
        api.post(&format!("{PATH}?split=lines&partition={partition}"), &[], "a\n".repeat(100)).await;
    }
    api.cluster.kill(nodes[1]).unwrap();
    let mut unread: BTreeSet<u64> =
        (0..).zip(&nodes).filter(|(_, node)| **node != nodes[1]).map(|(index, _)| index).collect();
    // With six records of each partition, all pages begin with the same one.
    let mut from = "0".to_owned();
    for _ in 0..5 {
        let page = api.get(&format!("{PATH}?limit=36&from={from}")).await;
        assert_eq!(page.status, 200, "{}", page.text());
        for line in page.text().lines() {
            unread.remove(&serde_json::from_str::<Value>(line).unwrap()["partition"].as_u64().unwrap());
        }
        if unread.is_empty() {
            return;
        }
        page.header("quorate-next").clone_into(&mut from);
    }
    panic!("no page had records of the partitions {unread:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_partition_has_its_turn_in_short_pages() {
    let api = start(1, 3).await;
    for partition in 0..3 {
        api.post(&format!("{PATH}?split=lines&partition={partition}"), &[], "a\nb\nc").await;
    }
    let mut from = "first".to_owned();
    let mut partitions = BTreeSet::new();
    for _ in 0..3 {
        let page = api.get(&format!("{PATH}?limit=1&from={from}")).await;
        partitions.insert(serde_json::from_str::<Value>(page.text()).unwrap()["partition"].as_u64());
        page.header("quorate-next").clone_into(&mut from);
    }
    assert_eq!(partitions.len(), 3, "{partitions:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cursor_skips_no_records_of_a_later_topic_with_the_same_name() {
    let api = start(1, 1).await;
    api.append("old").await;
    let cursor = api.get(PATH).await.header("quorate-next").to_owned();
    api.client.delete_topic(&name("orders")).await.unwrap();
    create(&api, "orders", 1).await;
    api.append("first").await;
    api.append("second").await;
    let refused = api.get(&format!("{PATH}?from={cursor}")).await;
    assert!(refused.status == 404 && refused.text().contains("?from=first"), "{}", refused.text());
}
