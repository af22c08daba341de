//! A topic is created while a node is down.

use quorate::NodeState;
use quorate_chaos_tests::harness::{Cluster, NodeKind, Writers, assert_exactly_once, wait_until_healthy};

use crate::{wait_for_no_conditions, wait_for_state};

const PARTITIONS: u32 = 3;
/// Far more lines than a few seconds with a dead peer should cause.
const LOG_LINES_MAX: usize = 2_000;

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_created_while_a_node_is_down_works_and_heals_when_it_returns() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    cluster.nodes[2].kill_9();
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", PARTITIONS).await;
    let writers = Writers::start(&cluster, &topic, 0, 2, PARTITIONS).await;
    writers.wait_for_progress().await;
    wait_for_state(&client, 3, NodeState::Down).await;
    let mut journal = writers.stop().await;
    for node in &cluster.nodes[..2] {
        let lines = node.log().lines().count();
        assert!(lines <= LOG_LINES_MAX, "a dead peer floods the log with {lines} lines:\n{}", node.log_tail());
    }

    cluster.nodes[2].start();
    cluster.wait_until_up().await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    wait_until_healthy(&client).await;
    wait_for_no_conditions(&client).await;
    assert_exactly_once("created with a node down", &cluster, &topic, &journal).await;

    // The new replica counts: with another node dead, the topic is still readable and writable.
    cluster.nodes[0].kill_9();
    journal.append(Writers::run(&cluster, &topic, 5, 1, PARTITIONS).await);
    assert_exactly_once("with the healed node in the majority", &cluster, &topic, &journal).await;
}
