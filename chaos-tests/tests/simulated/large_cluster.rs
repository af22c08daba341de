//! Clusters in which most nodes share no partition, and so do not ping each other.

use std::time::Duration;

use quorate::{Client, NodeId, NodeState, TopicName};
use quorate_chaos_tests::{
    harness::{Cluster, NodeKind, Writers, assert_exactly_once, connect, until, wait_until_healthy},
    proxy::{Link, Rule},
};
use tokio::time::sleep;

use crate::{WITHIN, is_real_time, wait_for_state};

const NODES: u64 = 14;
const PARTITIONS: u32 = 2;

/// A cluster with one topic.
struct Large {
    cluster: Cluster,
    topic: TopicName,
    /// A node that leads a partition, but not the metadata.
    leader: u64,
    /// A node that has no partition, and does not lead the metadata.
    bystander: u64,
    /// A client that knows only that node.
    client: Client,
}

async fn start() -> Large {
    let cluster = Cluster::start(NodeKind::Simulated, NODES as u16).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", PARTITIONS).await;
    wait_until_healthy(&client).await;
    let info = client.cluster_info().await.unwrap();
    let others = || info.nodes.iter().filter(|node| Some(node.id) != info.metadata_leader);
    let leader = others().find(|node| node.leader_count > 0).unwrap().id.0;
    let bystander = others().rfind(|node| node.replica_count == 0).unwrap().id.0;
    let client = connect(&cluster.nodes[bystander as usize - 1].client_address(), Duration::from_secs(10)).await;
    Large { cluster, topic, leader, bystander, client }
}

fn cut(cluster: &Cluster, node: u64, others: impl Iterator<Item = u64>) {
    let links = others.filter(|other| *other != node).map(|to| Link { from: node, to });
    cluster.links.install(1, links.flat_map(|link| [(link, Rule::Drop), (link.reversed(), Rule::Drop)]).collect());
}

/// Returns the nodes that report broken links.
async fn partitioned(client: &Client) -> Result<Vec<u64>, String> {
    let conditions = client.conditions().await.map_err(|error| error.to_string())?;
    Ok(conditions.iter().filter(|of| of.kind == "partitioned").map(|of| of.node.0).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_node_is_replaced_and_a_node_without_partitions_learns_of_it() {
    if is_real_time() {
        return;
    }
    let Large { cluster, topic, leader, bystander, client } = start().await;
    for _ in 0..20 {
        sleep(Duration::from_millis(500)).await;
        let info = client.cluster_info().await.unwrap();
        assert_eq!((info.answered_by, info.problems()), (NodeId(bystander), Vec::new()), "between its rare polls");
    }
    let writers = Writers::start(&cluster, &topic, 0, 1, PARTITIONS).await;
    cut(&cluster, leader, 1..=NODES);
    wait_for_state(&client, leader, NodeState::Down).await;
    let has_leaders = async || {
        let info = client.cluster_info().await.map_err(|error| error.to_string())?;
        if info.leaderless_partition_count == 0 { Ok(()) } else { Err(format!("{info:?}")) }
    };
    until("all partitions have leaders", WITHIN, has_leaders).await;
    writers.wait_for_progress().await;

    cluster.links.heal(1);
    wait_until_healthy(&client).await;
    let journal = writers.stop().await;
    assert_exactly_once("after a node was silent", &cluster, &topic, &journal).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_link_between_nodes_that_share_no_partition_is_reported() {
    if is_real_time() {
        return;
    }
    let Large { cluster, leader, bystander, client, .. } = start().await;
    cut(&cluster, bystander, [leader].into_iter());
    let is_reported = async || match partitioned(&client).await? {
        nodes if nodes == [bystander] => Ok(()),
        nodes => Err(format!("{nodes:?}")),
    };
    until("the node reports the broken link", WITHIN, is_reported).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_node_with_several_broken_links_is_unfit() {
    if is_real_time() {
        return;
    }
    let Large { cluster, leader, client, .. } = start().await;
    let info = client.cluster_info().await.unwrap();
    let idle = info.nodes.iter().filter(|node| node.replica_count == 0 && Some(node.id) != info.metadata_leader);
    cut(&cluster, leader, idle.map(|node| node.id.0).take(3));
    let only_it = async || match partitioned(&client).await? {
        nodes if nodes == [leader] => Ok(()),
        nodes => Err(format!("{nodes:?}")),
    };
    until("it alone reports broken links", WITHIN, only_it).await;
    // Twice the time after which a node counts as partitioned.
    sleep(Duration::from_secs(10)).await;
    only_it().await.unwrap();
}
