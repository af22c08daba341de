//! A leader is killed while its syncs are blocked. It may have committed records that never reached its own disk.

use std::{collections::BTreeMap, time::Duration};

use quorate_chaos_tests::harness::{Cluster, Node, NodeKind, Writers, assert_exactly_once};

use crate::{
    busiest_leader,
    replica_log::{LoggedEntry, read_replica},
};

/// Far longer than any acknowledgment takes.
const SILENCE: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_killed_while_its_syncs_are_held_loses_nothing_that_was_acknowledged() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 1).await;
    let writers = Writers::start(&cluster, &topic, 0, 2, 1).await;
    writers.wait_for_progress().await;

    let leader = busiest_leader(&client, &topic).await;
    cluster.nodes[leader].hold_sync(true);
    writers.wait_for_progress().await;
    writers.burst().await;
    cluster.nodes[leader].kill_9();
    cluster.nodes[leader].hold_sync(false);
    cluster.nodes[leader].start();
    writers.wait_for_progress().await;
    let journal = writers.stop().await;

    cluster.wait_until_up().await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    assert_exactly_once("syncs held, then killed", &cluster, &topic, &journal).await;
    let info = client.topic(&topic).await.unwrap();
    let id = client.cluster_info().await.unwrap().cluster_id;
    for node in &mut cluster.nodes {
        node.stop().await;
    }
    let logs: BTreeMap<_, _> = (info.partitions[0].replicas.iter())
        .map(|replica| {
            let node = &cluster.nodes[replica.node.0 as usize - 1];
            (replica.node, read_replica(node, id, replica.id))
        })
        .collect();
    assert_identical(logs.values());
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_acknowledged_that_is_not_on_the_disks_of_a_majority() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 1).await;
    let writers = Writers::start(&cluster, &topic, 0, 2, 1).await;
    writers.wait_for_progress().await;

    cluster.nodes[..2].iter().for_each(|node| node.hold_sync(true));
    // Records that were synced before may still be acknowledged for a moment. Producers keep sending.
    writers.wait_for_silence(SILENCE).await;
    cluster.nodes.iter_mut().for_each(Node::kill_9);
    cluster.nodes[..2].iter().for_each(|node| node.hold_sync(false));
    cluster.nodes.iter_mut().for_each(Node::start);
    writers.wait_for_progress().await;
    let journal = writers.stop().await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    assert_exactly_once("a majority lost what it had not synced", &cluster, &topic, &journal).await;
}

/// Checks that all replicas hold the same entries. Replicas that stopped later may have the entry of another election.
fn assert_identical<'a>(logs: impl Iterator<Item = &'a Vec<LoggedEntry>> + Clone) {
    let batches = |log: &Vec<LoggedEntry>| log.iter().filter(|entry| entry.is_batch).count();
    let shortest = logs.clone().map(Vec::len).min().unwrap();
    let first = logs.clone().next().unwrap();
    for log in logs {
        assert_eq!(batches(log), batches(first), "record batches");
        for (ours, theirs) in log.iter().zip(first).take(shortest) {
            assert_eq!(ours, theirs);
        }
    }
}
