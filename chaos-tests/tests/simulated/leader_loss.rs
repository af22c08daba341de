//! A leader is killed while producers write.

use quorate_chaos_tests::harness::assert_exactly_once;

use crate::busiest_leader;

const PARTITIONS: u32 = 6;

#[tokio::test(flavor = "multi_thread")]
async fn producers_go_on_after_the_busiest_leader_is_killed_and_it_catches_up() {
    let (mut cluster, client, topic, writers) = crate::cluster_under_load(PARTITIONS).await;
    writers.wait_for_progress().await;

    let victim = busiest_leader(&client, &topic).await;
    writers.burst().await;
    cluster.nodes[victim].kill_9();
    writers.wait_for_progress_within(std::time::Duration::from_secs(10)).await;
    let journal = writers.stop().await;
    assert_exactly_once("with a node dead", &cluster, &topic, &journal).await;

    cluster.nodes[victim].start();
    cluster.wait_until_replicas_agree(&client, &topic).await;
    cluster.wait_until_up().await;
    assert_exactly_once("with the node back", &cluster, &topic, &journal).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_after_the_other_is_killed_and_restarted_under_load() {
    let (mut cluster, client, topic, writers) = crate::cluster_under_load(PARTITIONS).await;
    for victim in 0..3 {
        writers.wait_for_progress().await;
        writers.burst().await;
        cluster.nodes[victim].kill_9();
        writers.wait_for_progress().await;
        cluster.nodes[victim].start();
        cluster.wait_until_up().await;
    }
    let journal = writers.stop().await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    assert_exactly_once("three power cuts in turn", &cluster, &topic, &journal).await;
}
