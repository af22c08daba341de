//! Replicas are reassigned while producers keep running: nodes are assigned racks, and the cluster is rebalanced.

use std::collections::BTreeMap;

use quorate::{Client, TopicConfig, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind, Writers, assert_exactly_once, until};

use crate::{WITHIN, wait_until_idle};

const PARTITIONS: u32 = 6;

/// The nodes that hold each partition.
async fn placed(client: &Client, topic: &TopicName) -> BTreeMap<u32, Vec<u64>> {
    let partitions = client.topic(topic).await.unwrap().partitions;
    let nodes = |replicas: Vec<quorate::ReplicaInfo>| {
        let mut nodes: Vec<u64> = replicas.iter().map(|replica| replica.node.0).collect();
        nodes.sort_unstable();
        nodes
    };
    partitions.into_iter().map(|partition| (partition.index, nodes(partition.replicas))).collect()
}

async fn rebalance(client: &Client) {
    client.rebalance().await.unwrap();
    wait_until_idle(client).await;
}

/// Restarts nodes 1 to 3 one after the other with a rack. Nodes 1 and 2 share one.
async fn tell_racks(cluster: &mut Cluster) {
    for (node, rack) in [(0, "a"), (1, "a"), (2, "b")] {
        cluster.nodes[node].stop().await;
        cluster.nodes[node].settings.push(("QUORATE_RACK".to_owned(), rack.to_owned()));
        cluster.nodes[node].start();
        cluster.wait_until_up().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_are_moved_to_span_racks_while_producers_go_on() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic: TopicName = "orders".parse().unwrap();
    let config = TopicConfig { partitions: PARTITIONS, replication_factor: 2, ..TopicConfig::default() };
    client.create_topic(&topic, config).await.unwrap();
    tell_racks(&mut cluster).await;
    let before = placed(&client, &topic).await;
    let within_one_rack: Vec<u32> =
        before.iter().filter(|(_, nodes)| **nodes == [1, 2]).map(|(partition, _)| *partition).collect();
    assert!(!within_one_rack.is_empty(), "{before:?}");
    let directories =
        |cluster: &Cluster| -> usize { cluster.nodes.iter().map(|node| node.replica_directories().len()).sum() };
    let replicas = directories(&cluster);

    let writers = Writers::start(&cluster, &topic, 0, 3, PARTITIONS).await;
    writers.wait_for_progress().await;
    rebalance(&client).await;
    let after = placed(&client, &topic).await;
    assert!(after.values().all(|nodes| nodes.len() == 2 && nodes.contains(&3)), "{after:?}");
    rebalance(&client).await;
    assert_eq!(placed(&client, &topic).await, after, "a second rebalance moves nothing");
    writers.wait_for_progress().await;
    let journal = writers.stop().await;
    assert_exactly_once("after the moves", &cluster, &topic, &journal).await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    let deleted = async || match directories(&cluster) {
        now if now == replicas => Ok(()),
        now => Err(format!("{now} replica directories, {replicas} before")),
    };
    until("what was moved away is deleted", WITHIN, deleted).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn moves_go_on_when_the_metadata_leader_is_killed() {
    // A low speed, so that the leader dies while moves are under way.
    let settings = [("QUORATE_RAFT__CATCH_UP_BYTES_PER_SECOND", "1MiB")];
    let mut cluster = Cluster::start_with(NodeKind::Simulated, 3, &settings).await;
    let client = cluster.client().await;
    let topic: TopicName = "orders".parse().unwrap();
    let config = TopicConfig { partitions: PARTITIONS, replication_factor: 2, ..TopicConfig::default() };
    client.create_topic(&topic, config).await.unwrap();
    tell_racks(&mut cluster).await;
    let writers = Writers::start(&cluster, &topic, 0, 3, PARTITIONS).await;
    writers.wait_for_progress().await;
    client.rebalance().await.unwrap();
    let started = async || match client.tasks().await {
        Ok(tasks) if !tasks.moves.is_empty() => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("reassignments are in progress", WITHIN, started).await;
    let leader = client.cluster_info().await.unwrap().metadata_leader.unwrap();
    let victim = leader.0 as usize - 1;
    cluster.nodes[victim].kill_9();
    let another = async || match client.cluster_info().await.map(|info| info.metadata_leader) {
        Ok(Some(node)) if node != leader => Ok(node),
        other => Err(format!("{other:?}")),
    };
    until("another metadata leader", WITHIN, another).await;
    cluster.nodes[victim].start();
    cluster.wait_until_up().await;
    wait_until_idle(&client).await;
    rebalance(&client).await;
    let after = placed(&client, &topic).await;
    assert!(after.values().all(|nodes| nodes.len() == 2 && nodes.contains(&3)), "{after:?}");
    let journal = writers.stop().await;
    assert_exactly_once("after the moves", &cluster, &topic, &journal).await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
}
