//! Addresses that lead to the wrong node or cluster, or to none.

use std::time::Duration;

use quorate::{TopicConfig, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind, connect, free_ports, until};

use crate::{
    WITHIN,
    healing::wait_for_condition,
    rolling_restart::{wait_until_caught_up, wait_until_not_caught_up},
};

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

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_advertise_one_address_make_the_cluster_unhealthy() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    cluster.nodes[2].stop().await;
    cluster.nodes[2].advertise = Some(cluster.nodes[0].client_address());
    cluster.nodes[2].start();
    wait_for_condition(&client, "nodes 1, 3 advertise the same client address").await;
    assert!(client.conditions().await.unwrap().iter().any(|condition| condition.unhealthy));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_finds_addresses_that_lead_to_another_node_or_to_none() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let first = cluster.nodes[0].client_address();
    let unused = format!("127.0.0.1:{}", free_ports(1)[0]);
    let addresses = [cluster.nodes[2].client_address(), unused];
    for (node, address) in cluster.nodes[1..].iter_mut().zip(addresses) {
        node.stop().await;
        node.advertise = Some(address);
        node.start();
    }
    let client = connect(&first, WITHIN).await;
    let are_found = async || {
        let info = client.cluster_info().await.map_err(|error| error.to_string())?;
        let conditions = client.address_conditions(&info).await;
        let found = Vec::from_iter(conditions.iter().map(|of| (of.node.0, of.kind.as_str(), of.unhealthy)));
        let is_expected = found == [(2, "wrong_address", true), (3, "unreachable_address", false)];
        if is_expected { Ok(()) } else { Err(format!("{conditions:?}")) }
    };
    until("both addresses are reported", WITHIN, are_found).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_address_is_only_a_notice_if_each_node_has_another_listener() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    cluster.nodes[2].advertise = Some(cluster.nodes[0].client_address());
    for (node, port) in cluster.nodes.iter_mut().zip(free_ports(3)) {
        node.stop().await;
        node.settings.push(("QUORATE_LISTENERS".to_owned(), format!("outside=127.0.0.1:{port}")));
        node.start();
    }
    let is_notice = async || {
        let conditions = client.conditions().await.map_err(|error| error.to_string())?;
        let is_found = conditions.iter().any(|condition| condition.kind == "shared_address" && !condition.unhealthy);
        if is_found { Ok(()) } else { Err(format!("{conditions:?}")) }
    };
    until("the shared address is a notice", WITHIN, is_notice).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_its_peers_cannot_reach_has_not_caught_up() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let node = &mut cluster.nodes[2];
    node.peer_advertise = node.peer_advertise.clone().or(Some(node.peer_address()));
    let advertised_port = node.peer_port;
    node.stop().await;
    node.peer_port = free_ports(1)[0];
    node.start();
    wait_until_not_caught_up(node, "has not connected to this node").await;
    node.stop().await;
    node.peer_port = advertised_port;
    node.start();
    wait_until_caught_up(node).await;
}
