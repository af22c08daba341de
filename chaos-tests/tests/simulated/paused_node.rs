//! A node is paused for a moment. Only the partitions that it led get new leaders.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use quorate::{Client, NodeId, PartitionInfo, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind, Writers, assert_exactly_once, until};
use tokio::time::sleep;

use crate::{WITHIN, busiest_leader};

const PARTITIONS: u32 = 12;
/// Long enough for the node to be suspected, but too short for it to count as down.
const PAUSED: Duration = Duration::from_secs(1);
/// For `WATCHED`, the test checks that the paused node disturbs no others.
const WATCHED: Duration = Duration::from_secs(3);
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Leader and leader epoch, by partition.
type Leaders = BTreeMap<u32, (NodeId, u64)>;

async fn partitions(client: &Client, topic: &TopicName) -> Result<Vec<PartitionInfo>, String> {
    client.topic(topic).await.map(|info| info.partitions).map_err(|error| error.to_string())
}

/// The leaders, as the answering node knows them.
fn leaders(partitions: &[PartitionInfo]) -> Leaders {
    let leader = |partition: &PartitionInfo| Some((partition.index, (partition.leader?, partition.leader_epoch)));
    partitions.iter().filter_map(leader).collect()
}

/// The leaders, once all partitions have one.
async fn all_led(client: &Client, topic: &TopicName) -> Leaders {
    let all_led = async || {
        let partitions = partitions(client, topic).await?;
        let leaders = leaders(&partitions);
        if leaders.len() == PARTITIONS as usize { Ok(leaders) } else { Err(format!("{partitions:?}")) }
    };
    until("all partitions have a leader", WITHIN, all_led).await
}

/// Checks that partitions which the paused node did not lead still have the same leader and leader epoch.
fn assert_undisturbed(before: &Leaders, paused: NodeId, now: &Leaders) {
    for (partition, leader) in before.iter().filter(|(_, (leader, _))| *leader != paused) {
        // A node that was paused may not know the leader for a moment. That is no change.
        if let Some(found) = now.get(partition) {
            assert_eq!(found, leader, "partition {partition} was not led by the paused node {paused}");
        }
    }
}

/// The leaders, once each partition has its preferred one, so that none will be moved for balance.
async fn settled(client: &Client, topic: &TopicName) -> Leaders {
    let spread = async || {
        let partitions = partitions(client, topic).await?;
        let preferred = |partition: &PartitionInfo| partition.leader == Some(partition.replicas[0].node);
        let leads = |node| partitions.iter().filter(|partition| partition.leader == Some(NodeId(node))).count();
        let even = (1..=3).all(|node| leads(node) == PARTITIONS as usize / 3);
        if even && partitions.iter().all(preferred) { Ok(leaders(&partitions)) } else { Err(format!("{partitions:?}")) }
    };
    until("every node leads what it is preferred for", WITHIN, spread).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_of_one_node_changes_the_leaders_of_its_own_partitions_only() {
    if crate::is_real_time() {
        return;
    }
    let cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", PARTITIONS).await;
    let writers = Writers::start(&cluster, &topic, 0, 3, PARTITIONS).await;
    writers.wait_for_progress().await;
    let before = settled(&client, &topic).await;
    let victim = busiest_leader(&client, &topic).await;
    let paused = NodeId(victim as u64 + 1);

    writers.burst().await;
    cluster.nodes[victim].pause();
    sleep(PAUSED).await;
    cluster.nodes[victim].resume();
    writers.wait_for_progress().await;
    assert_undisturbed(&before, paused, &all_led(&client, &topic).await);
    let watched = Instant::now();
    while watched.elapsed() < WATCHED {
        assert_undisturbed(&before, paused, &leaders(&partitions(&client, &topic).await.unwrap()));
        sleep(LOOK_INTERVAL).await;
    }
    assert_undisturbed(&before, paused, &all_led(&client, &topic).await);
    writers.wait_for_progress().await;
    let journal = writers.stop().await;
    assert_exactly_once("after a pause", &cluster, &topic, &journal).await;
}
