//! Addresses that lead to the wrong node or cluster, or to none.

use std::time::Duration;

use quorate::{TopicConfig, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind, connect};

#[tokio::test(flavor = "multi_thread")]
async fn a_client_does_not_continue_in_a_cluster_that_was_recreated_at_the_same_address() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 1).await;
    let old = connect(&cluster.servers(), Duration::from_secs(3)).await;
    let old_id = old.cluster_info().await.unwrap().cluster_id;
    cluster.nodes[0].kill_9();
    cluster.nodes[0].wipe().unwrap();
    cluster.nodes[0].start();
    cluster.wait_until_up().await;
    let new = cluster.client().await;
    let topic: TopicName = "payments".parse().unwrap();
    new.create_topic(&topic, TopicConfig { replication_factor: 1, ..TopicConfig::default() }).await.unwrap();
    let error = old.delete_topic(&topic).await.unwrap_err().to_string();
    let new_id = new.cluster_info().await.unwrap().cluster_id;
    assert!(error.contains(&old_id.to_string()) && error.contains(&new_id.to_string()), "{error}");
    new.topic(&topic).await.unwrap();
}
