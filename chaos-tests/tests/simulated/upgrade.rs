//! Nodes of an older and a newer build in one cluster: the common metadata level rises when the last node is upgraded.

use quorate::Client;
use quorate_chaos_tests::harness::{Cluster, NodeKind, Writers, assert_exactly_once, until, wait_until_healthy};

use crate::WITHIN;

const PARTITIONS: u32 = 6;
/// The highest metadata level that this build understands.
const LEVEL: u32 = 13;
/// Makes a node claim to understand one more metadata level and one more peer protocol version than this build does.
const LATER: (&str, &str) = ("CHAOS_NODE_LATER", "1");

async fn level(client: &Client) -> u32 {
    client.cluster_info().await.unwrap().metadata_level
}

async fn wait_for_level(client: &Client, wanted: u32) {
    let risen = async || match level(client).await {
        level if level == wanted => Ok(()),
        level => Err(format!("level {level}")),
    };
    until("the level rises", WITHIN, risen).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn older_and_newer_nodes_work_together_and_there_is_no_way_back() {
    if crate::is_real_time() {
        return;
    }
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    wait_for_level(&client, LEVEL).await;
    let topic = cluster.create_topic(&client, "orders", PARTITIONS).await;
    let writers = Writers::start(&cluster, &topic, 0, 3, PARTITIONS).await;
    for node in 0..3 {
        assert_eq!(level(&client).await, LEVEL, "as long as one of them is older");
        wait_until_healthy(&client).await;
        cluster.nodes[node].stop().await;
        cluster.nodes[node].settings.push((LATER.0.to_owned(), LATER.1.to_owned()));
        cluster.nodes[node].start();
        cluster.wait_until_up().await;
        writers.wait_for_progress().await;
    }
    wait_for_level(&client, LEVEL + 1).await;
    wait_until_healthy(&client).await;
    // An older build does not touch data that it does not understand, and says what to do.
    cluster.nodes[2].stop().await;
    let newer = std::mem::take(&mut cluster.nodes[2].settings);
    cluster.nodes[2].start();
    let status = cluster.nodes[2].exited(WITHIN).await;
    let log = cluster.nodes[2].log_tail();
    assert!(
        !status.success() && log.contains(&format!("at level {}", LEVEL + 1)) && log.contains("run a newer build"),
        "{log}"
    );
    cluster.nodes[2].settings = newer;
    cluster.nodes[2].start();
    cluster.wait_until_up().await;
    writers.wait_for_progress().await;
    let journal = writers.stop().await;
    assert_exactly_once("afterwards", &cluster, &topic, &journal).await;
}
