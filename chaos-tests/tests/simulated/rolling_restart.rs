//! A rolling restart of all nodes under load causes no client errors.

use quorate_chaos_tests::harness::{Reader, assert_exactly_once, wait_until_healthy};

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
