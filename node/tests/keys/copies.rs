//! Copies of a node's data that are started while the node is running.

use quorate::NodeId;
use quorate_cluster_config::NodeConfig;
use quorate_node::Build;

use crate::{
    nodes::{Nodes, metadata_leader},
    support::{free_addresses, until},
};

/// Checks that a copy of a node does not start, and that the node reports it and keeps its place.
async fn assert_rejected(nodes: &Nodes, node: u64, change: impl FnOnce(&mut NodeConfig)) {
    let mut copy = nodes.copy(node);
    change(&mut copy.config);
    let error = copy.try_start().await.unwrap_err();
    let running = format!("already running as node {node} at {}", nodes.peer_address(node));
    assert!(error.is_duplicate() && error.to_string().contains(&running), "{error}");
    let client = nodes.client(1).await;
    until("the node reports its copy", async || {
        let conditions = client.conditions().await.unwrap();
        conditions.iter().any(|found| found.node == NodeId(node) && found.kind == "duplicate_node")
    })
    .await;
    nodes.until_registered().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_rejected_however_it_is_configured() {
    for is_sealed in [false, true] {
        let nodes = Nodes::start(|_| Build::default()).await;
        if is_sealed {
            nodes.seal().await;
        }
        let leader = metadata_leader(&nodes.client(1).await).await;
        let follower = leader % 3 + 1;
        let address = nodes.peer_address(follower);
        let other = nodes.peer_address(leader);
        assert_rejected(&nodes, leader, |_| {}).await;
        assert_rejected(&nodes, follower, |config| config.peer_advertise = Some(address)).await;
        assert_rejected(&nodes, follower, |config| (config.seeds, config.join) = (Vec::new(), vec![other])).await;
        assert_rejected(&nodes, follower, |config| config.seeds.clear()).await;
        nodes.append_marker("intact").await;
        nodes.stop_all().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_single_node_is_rejected_also_after_the_node_has_moved() {
    let mut nodes = Nodes::start_many(1, |_| Build::default()).await;
    nodes.stop(1).await;
    let config = nodes.config(1);
    [config.listen, config.peer_listen] = free_addresses();
    config.seeds.clear();
    nodes.start_again(1).await;
    nodes.until_registered().await;
    // A shutdown stores all applied metadata.
    nodes.stop(1).await;
    nodes.start_again(1).await;
    assert_rejected(&nodes, 1, |_| {}).await;
    nodes.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_other_nodes_reject_a_copy_that_does_not_know_where_the_original_is() {
    let mut nodes = Nodes::start(|_| Build::default()).await;
    nodes.stop(3).await;
    let mut copy = nodes.copy(3);
    let config = nodes.config(3);
    [config.listen, config.peer_listen] = free_addresses();
    nodes.start_again(3).await;
    nodes.until_registered().await;
    let error = copy.try_start().await.unwrap_err();
    assert!(error.is_duplicate() && error.to_string().contains(&nodes.peer_address(3).to_string()), "{error}");
    nodes.until_registered().await;
    nodes.stop_all().await;
}
