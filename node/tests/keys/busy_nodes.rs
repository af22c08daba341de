//! Nodes whose worker threads do not get to their tasks.

use std::time::Duration;

use quorate::{NodeId, TopicConfig, TopicName};
use quorate_node::Build;
use tokio::time::sleep;

use crate::{nodes::Nodes, support::until};

/// Four times as long as a node may fail to respond to pings.
const BUSY_FOR: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_node_keeps_its_leaderships_and_one_that_hangs_loses_them() {
    let nodes = Nodes::start(|_| Build::default()).await;
    let client = nodes.client(3).await;
    let topic = TopicName::parse("orders").unwrap();
    client.create_topic(&topic, TopicConfig { partitions: 3, ..TopicConfig::default() }).await.unwrap();
    let leaders = async || {
        let partitions = client.topic(&topic).await.unwrap().partitions;
        partitions.iter().map(|partition| (partition.leader, partition.leader_epoch)).collect::<Vec<_>>()
    };
    let before = leaders().await;
    let led_by_2 = before.iter().position(|(leader, _)| *leader == Some(NodeId(2))).unwrap();

    // Node 2 answers the pings of node 1, and sends those to node 3.
    let busy = nodes.block_workers(2);
    sleep(BUSY_FOR).await;
    drop(busy);
    nodes.until_registered().await;
    assert_eq!(leaders().await[led_by_2].1, before[led_by_2].1);

    let hanging = nodes.block_workers(2);
    until("the partition has a new leader", async || {
        leaders().await[led_by_2].0.is_some_and(|leader| leader != NodeId(2))
    })
    .await;
    drop(hanging);
    nodes.stop_all().await;
}
