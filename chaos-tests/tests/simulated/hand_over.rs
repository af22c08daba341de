//! A node transfers leadership before a graceful shutdown.

use quorate_chaos_tests::harness::assert_exactly_once;

use crate::busiest_leader;

const PARTITIONS: u32 = 6;

#[tokio::test(flavor = "multi_thread")]
async fn producers_hardly_notice_that_the_busiest_leader_is_stopped() {
    let (mut cluster, client, topic, writers) = crate::cluster_under_load(PARTITIONS).await;
    writers.wait_for_progress().await;
    let victim = busiest_leader(&client, &topic).await;
    writers.burst().await;
    cluster.nodes[victim].stop().await;
    let log = cluster.nodes[victim].log();
    assert!(!log.contains("not all leadership transfers completed"), "{log}");
    writers.wait_for_progress_within(std::time::Duration::from_secs(5)).await;
    let journal = writers.stop().await;
    assert_exactly_once("with a node stopped", &cluster, &topic, &journal).await;
    cluster.nodes[victim].start();
    cluster.wait_until_up().await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    assert_exactly_once("with the node back", &cluster, &topic, &journal).await;
}
