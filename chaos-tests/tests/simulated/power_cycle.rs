//! All nodes are killed at the same time. This file is also part of `../process/`.

use std::time::Duration;

use quorate_chaos_tests::harness::{Cluster, Node, Writers, alone, assert_exactly_once};

use crate::NODE_KIND;

const PARTITIONS: u32 = 4;
const WRITABLE_MAX: Duration = Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread")]
async fn every_record_and_topic_is_back_after_all_nodes_were_killed() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NODE_KIND, 3).await;
    let client = cluster.client().await;
    let orders = cluster.create_topic(&client, "orders", PARTITIONS).await;
    let audit = cluster.create_topic(&client, "shop/audit", 1).await;
    let to_audit = Writers::run(&cluster, &audit, 9, 1, 1).await;
    let writers = Writers::start(&cluster, &orders, 0, 3, PARTITIONS).await;
    writers.wait_for_progress().await;

    // In the middle of writes: acknowledged records must survive, others may.
    writers.burst().await;
    cluster.nodes.iter_mut().for_each(Node::kill_9);
    // One node continues without a journal, and needs what only that has.
    cluster.nodes[0].settings.push(("QUORATE_LOG__JOURNAL".to_owned(), "false".to_owned()));
    cluster.nodes.iter_mut().for_each(Node::start);
    writers.wait_for_progress_within(WRITABLE_MAX).await;
    let journal = writers.stop().await;

    let mut names: Vec<_> = client.topics().await.unwrap().into_iter().map(|topic| topic.name).collect();
    names.sort();
    let mut expected = [orders.clone(), audit.clone()];
    expected.sort();
    assert_eq!(names, expected);
    assert_exactly_once("the topic written to during the kill", &cluster, &orders, &journal).await;
    assert_exactly_once("the idle topic", &cluster, &audit, &to_audit).await;
    cluster.wait_until_replicas_agree(&client, &orders).await;
}
