//! A rolling restart of all nodes under load causes no client errors, and the readiness probe says when it may
//! continue.

use quorate_chaos_tests::harness::{Cluster, Node, NodeKind, Reader, assert_exactly_once, until, wait_until_healthy};
use quorate_chaos_tests::node_faults::NodeFaults;

const PARTITIONS: u32 = 6;

#[tokio::test(flavor = "multi_thread")]
async fn producers_and_consumers_see_no_error_while_all_nodes_are_restarted() {
    let (mut cluster, client, topic, writers) = crate::cluster_under_load(PARTITIONS).await;
    let reader = Reader::start(&cluster, &topic).await;
    writers.wait_for_progress().await;
    for node in 0..cluster.nodes.len() {
        wait_until_healthy(&client).await;
        writers.burst().await;
        cluster.nodes[node].stop().await;
        cluster.nodes[node].start();
        cluster.wait_until_up().await;
        writers.wait_for_progress().await;
    }
    let journal = writers.stop().await;
    reader.finish("the whole time", &journal).await;
    // The check fails at the first record that was not acknowledged.
    assert_exactly_once("afterwards", &cluster, &topic, &journal).await;
}

pub(crate) async fn wait_until_caught_up(node: &Node) {
    until("the node has caught up", crate::WITHIN, async || node.probe("/readyz?caught-up").await).await;
}

pub(crate) async fn wait_until_not_caught_up(node: &Node, reason: &str) {
    let fails = async || match node.probe("/readyz?caught-up").await {
        Err(error) if error.contains(reason) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until(reason, crate::WITHIN, fails).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_does_not_continue_after_a_node_whose_disk_is_full() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    wait_until_caught_up(&cluster.nodes[1]).await;
    let node = &mut cluster.nodes[2];
    node.stop().await;
    node.set_faults(NodeFaults { full: true, ..NodeFaults::default() }).unwrap();
    node.start();
    wait_until_not_caught_up(node, "node 3 is down or cannot store records").await;
    node.set_faults(NodeFaults::default()).unwrap();
    wait_until_caught_up(node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_does_not_continue_while_another_node_is_down() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    cluster.create_topic(&cluster.client().await, "orders", 3).await;
    wait_until_caught_up(&cluster.nodes[1]).await;
    cluster.nodes[0].kill_9();
    cluster.nodes[2].stop().await;
    cluster.nodes[2].start();
    wait_until_not_caught_up(&cluster.nodes[2], "node 1 is down").await;
    cluster.nodes[1].probe("/readyz?caught-up").await.unwrap();

    cluster.nodes[1].stop().await;
    cluster.nodes[1].start();
    let is_any_ready = async || match cluster.nodes[1].probe("/readyz?caught-up").await {
        Ok(()) => Ok(()),
        Err(_) => cluster.nodes[2].probe("/readyz?caught-up").await,
    };
    until("a node is ready for clients", crate::WITHIN, is_any_ready).await;
    cluster.nodes[0].start();
    for node in &cluster.nodes {
        wait_until_caught_up(node).await;
    }
}
