//! A cluster in which one node still runs an older build.

use std::time::Duration;

use quorate::{Record, TopicConfig, TopicName};
use quorate_node::{Build, PeerVersions};
use tokio::time::{Instant, sleep};

use crate::{
    exchange::{PATIENCE, ask, status},
    nodes::Nodes,
};

#[tokio::test(flavor = "multi_thread")]
async fn records_of_an_older_node_are_refused_with_what_to_do() {
    // The second node does not support forwarded clients.
    let older = PeerVersions { max: 10, ..Build::default().peer_versions };
    let build = |at| if at == 1 { Build { peer_versions: older, ..Build::default() } } else { Build::default() };
    let nodes = Nodes::built(2, build, |_| {}).await;
    let client = nodes.client().await;
    let orders = TopicName::parse("orders").unwrap();
    let config = TopicConfig { partitions: 2, replication_factor: 1, ..TopicConfig::default() };
    client.create_topic(&orders, config).await.unwrap();
    let producer = client.producer(&orders).build().await.unwrap();
    for partition in 0..2 {
        let record = quorate::ProducerRecord { partition: Some(partition), ..Record::new("one cup", 0).into() };
        producer.send(record).await.unwrap().await.unwrap();
    }
    // Each node has one of the partitions.
    let mut refusals = Vec::new();
    for partition in 0..2 {
        let line = format!("GET /v1/topics/orders/records?partition={partition}");
        let answer = ask(&nodes.http[0], &line, "", "").await;
        if status(&answer) != 200 {
            refusals.push(answer);
        }
    }
    assert!(matches!(&refusals[..], [refused] if refused.contains("upgrade all nodes first")), "{refusals:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_shows_version_and_free_disk_of_each_node_that_tells_them() {
    let older = PeerVersions { max: 11, ..Build::default().peer_versions };
    let build = |at| match at {
        0 => Build { commit: Some("aaaaaaa"), ..Build::default() },
        1 => Build { commit: Some("bbbbbbb"), ..Build::default() },
        _ => Build { commit: Some("ccccccc"), peer_versions: older, ..Build::default() },
    };
    let nodes = Nodes::built(3, build, |_| {}).await;
    let began = Instant::now();
    loop {
        let page = ask(&nodes.http[0], "GET /console/nodes", "", "").await;
        let has_both =
            |commit: &str| page.contains(&format!("B</td><td><bdi>{} (commit {commit})", env!("CARGO_PKG_VERSION")));
        assert!(!page.contains("ccccccc"), "{page}");
        if has_both("aaaaaaa") && has_both("bbbbbbb") {
            break;
        }
        assert!(began.elapsed() < PATIENCE, "{page}");
        sleep(Duration::from_millis(50)).await;
    }
}
