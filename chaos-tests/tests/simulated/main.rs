//! Scenarios with whole clusters in one process and in virtual time: nodes fail, restart, join and leave under load.
//!
//! Behavior that needs real processes or the command line is tested in `../process/`.

#![expect(clippy::unwrap_used, reason = "tests")]

mod addresses;
mod archive;
mod damage;
mod disk_space;
mod distance;
mod drain;
mod erasure;
mod follower_reads;
mod groups;
mod hand_over;
mod healing;
mod held_sync;
mod key_streams;
mod large_cluster;
mod leader_loss;
mod membership;
mod metadata_log;
mod mirror;
mod missing_node;
mod move_steps;
mod overload;
mod paused_node;
mod power_cycle;
mod rebalance;
mod recovery;
mod replica_log;
mod retention;
mod rolling_restart;
mod short_producers;
mod topic_deletion;
mod upgrade;

use std::time::Duration;

use quorate::{Client, NodeId, NodeState, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind, Writers, until};

/// The nodes of `power_cycle`, which `../process/` runs too.
const NODE_KIND: NodeKind = NodeKind::Simulated;
/// The timeout of a wait. The cluster waits for several seconds before it moves replicas or leadership.
const WITHIN: Duration = Duration::from_secs(60);

/// Starts three nodes, and three producers that write to a topic with this many partitions.
async fn cluster_under_load(partitions: u32) -> (Cluster, Client, TopicName, Writers) {
    let cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", partitions).await;
    let writers = Writers::start(&cluster, &topic, 0, 3, partitions).await;
    (cluster, client, topic, writers)
}

/// The index of the node that leads most partitions of the topic.
async fn busiest_leader(client: &Client, topic: &TopicName) -> usize {
    let partitions = client.topic(topic).await.unwrap().partitions;
    let leads = |node: &u64| partitions.iter().filter(|partition| partition.leader == Some(NodeId(*node))).count();
    let busiest = (1..=3).max_by_key(leads).unwrap();
    assert!(leads(&busiest) > 0, "{partitions:?}");
    busiest as usize - 1
}

/// Waits until the cluster reports a node in this state.
async fn wait_for_state(client: &Client, id: u64, state: NodeState) {
    let reported = async || {
        let nodes = client.cluster_info().await.map_err(|error| error.to_string())?.nodes;
        let is_reported = nodes.iter().any(|node| node.id.0 == id && node.state == state);
        if is_reported { Ok(()) } else { Err(format!("{nodes:?}")) }
    };
    until(&format!("node {id} is {state:?}"), WITHIN, reported).await;
}

/// Waits until no reassignment, removal or rebalance is in progress.
async fn wait_until_idle(client: &Client) {
    let idle = async || match client.tasks().await {
        Ok(tasks) if tasks.moves.is_empty() && tasks.leaving.is_empty() && !tasks.evening => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("all tasks have finished", WITHIN, idle).await;
}

/// Waits until no node reports a condition, apart from topics that the test has given few replicas.
async fn wait_for_no_conditions(client: &Client) {
    let none = async || match client.conditions().await {
        Ok(conditions) if conditions.iter().all(|condition| condition.kind == "few_replicas") => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("no node reports a condition", WITHIN, none).await;
}

/// Sleeps until the journal of each node has attempted its background syncs. Returns immediately in real time.
///
/// The journal syncs the segments of old rounds a minute after a write, and records that in an empty round another
/// minute later. The simulated disk has no condition to wait for: it is as idle between these steps as after them, and
/// a full one rejects the empty round.
async fn sleep_past_journal_syncs() {
    if quorate_testing::simulation::is_simulated() {
        tokio::time::sleep(Duration::from_secs(130)).await;
    }
}

/// Returns true if a test must be skipped that pauses a node, reads its log, or depends on computation taking no time.
fn is_real_time() -> bool {
    let is_real_time = !quorate_testing::simulation::is_simulated();
    if is_real_time {
        println!("skipped: this test needs virtual time");
    }
    is_real_time
}
