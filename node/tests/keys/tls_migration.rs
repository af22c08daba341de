//! Enabling and disabling mutual TLS between the nodes of a running cluster.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use futures::StreamExt;
use quorate::{NodeId, PeersState, Position, Record, TopicConfig, TopicName};
use quorate_node::{Build, Levels, PeerVersions};
use tokio::time::Instant;

use crate::{nodes::Nodes, support::until};

/// Records that are appended between two steps, so that each of them happens under load.
const RECORDS: u64 = 200;

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_under_load_is_sealed_without_a_lost_or_failed_append_and_opened_again() {
    let mut nodes = Nodes::start(|_| Build::default()).await;
    nodes.append_marker("before").await;
    // An append waits for one of the followers only.
    until("each record has gone to two followers", async || nodes.net.count() >= 20).await;

    let client = nodes.client(2).await;
    let topic = TopicName::parse("load").unwrap();
    let config = TopicConfig { partitions: 6, replication_factor: 3, ..TopicConfig::default() };
    client.create_topic(&topic, config).await.unwrap();
    let producer = client.producer(&topic).build().await.unwrap();
    let ends = Arc::new(AtomicBool::new(false));
    let appended = Arc::new(AtomicU64::new(0));
    let is_ending = ends.clone();
    let count = appended.clone();
    let load = tokio::spawn(async move {
        let mut slowest = Duration::ZERO;
        while !is_ending.load(SeqCst) {
            let began = Instant::now();
            let number = count.load(SeqCst);
            let record = Record::new(number.to_string(), 0).with_key(number.to_string());
            producer.send(record.into()).await.unwrap().await.unwrap();
            slowest = slowest.max(began.elapsed());
            count.fetch_add(1, SeqCst);
        }
        slowest
    });
    let more = async || {
        let wanted = appended.load(SeqCst) + RECORDS;
        until("more records are appended", async || {
            assert!(!load.is_finished(), "the producer has stopped");
            appended.load(SeqCst) >= wanted
        })
        .await;
    };
    more().await;
    nodes.seal().await;
    more().await;

    let heard = nodes.net.count();
    nodes.append_marker("after").await;
    assert_eq!(nodes.net.count(), heard, "sealed");
    nodes.stop(3).await;
    more().await;
    nodes.start_again(3).await;
    nodes.until_up(3).await;
    more().await;

    // A node that was down during the change still accepts only TLS, but must learn of the change anyway.
    nodes.stop(2).await;
    let client = nodes.client(1).await;
    client.open_peers().await.unwrap();
    nodes.start_again(2).await;
    nodes.until_up(3).await;
    nodes.until_peers_are(&nodes.client(2).await, PeersState::Open).await;
    more().await;
    ends.store(true, SeqCst);
    println!("the slowest of {} appends took {:?}", appended.load(SeqCst), load.await.unwrap());

    let mut found = Vec::new();
    let mut consumer = client.consumer(&topic).from(Position::First).until(Position::Last).build().await.unwrap();
    while let Some(record) = consumer.next().await {
        let value = record.unwrap().record.value.unwrap();
        found.push(std::str::from_utf8(&value).unwrap().parse::<u64>().unwrap());
    }
    found.sort_unstable();
    assert_eq!(found, (0..appended.load(SeqCst)).collect::<Vec<_>>());
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_with_a_node_of_an_older_build_goes_on_and_says_which_one_is_to_be_upgraded() {
    let older = Build {
        levels: Levels { max: 4, ..Build::default().levels },
        peer_versions: PeerVersions { max: 9, ..Build::default().peer_versions },
        ..Build::default()
    };
    let nodes = Nodes::start(move |node| if node == 3 { older } else { Build::default() }).await;
    nodes.append_marker("mixed").await;
    let client = nodes.client(1).await;
    let refused = client.secure_peers().await.unwrap_err().to_string();
    assert!(refused.contains("upgrade node 3") && !refused.contains('\n'), "{refused}");
    let info = client.peers().await.unwrap();
    assert_eq!((info.state, info.keys.len()), (PeersState::Open, 0));
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keys_of_all_nodes_are_listed_and_never_change() {
    let mut nodes = Nodes::start(|_| Build::default()).await;
    let client = nodes.client(1).await;
    let keys = until("all nodes have registered their keys", async || {
        let keys = client.peers().await.unwrap().keys;
        if keys.len() == 3 { Ok(keys) } else { Err(keys) }
    })
    .await;
    assert!(keys.keys().copied().eq((1..=3).map(NodeId)));
    nodes.stop(2).await;
    nodes.start_again(2).await;
    nodes.until_up(3).await;
    assert_eq!(client.peers().await.unwrap().keys, keys);
    nodes.stop_all().await;
}
