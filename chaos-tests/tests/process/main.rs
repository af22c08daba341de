//! Tests with real processes on loopback: killed, partitioned, out of disk space, wiped, and given invalid input.
//!
//! Only behavior that needs processes is tested here. The layers below have their own tests.

#![expect(clippy::unwrap_used, reason = "tests")]

mod any_node;
mod bad_input;
mod chaos;
mod conditions;
mod documentation;
mod drain;
mod entry;
mod full_disk;
mod groups;
mod hand_over;
mod held_sync;
mod leader_loss;
mod local;
mod membership;
mod metadata_log;
mod missing_node;
mod move_steps;
mod open_files;
mod output;
mod paused_node;
mod peers;
mod power_cycle;
mod ready;
mod rebalance;
mod recovery;
mod refused_start;
mod released;
mod retention;
mod rolling_restart;
mod secure;
mod short_producers;
mod topic_deletion;
mod unauthenticated;
mod unresponsive;
mod upgrade;
mod users;
mod verify_lines;

use std::time::Duration;

use quorate::{Client, NodeId, TopicName};
use quorate_chaos_tests::harness::{Cluster, Journal, check, consume_all, until};

const HEALTHY_MAX: Duration = Duration::from_secs(30);

/// The index of the node that leads most partitions of the topic.
async fn busiest_leader(client: &Client, topic: &TopicName) -> usize {
    let partitions = client.topic(topic).await.unwrap().partitions;
    let leads = |node: &u64| partitions.iter().filter(|partition| partition.leader == Some(NodeId(*node))).count();
    let busiest = (1..=3).max_by_key(leads).unwrap();
    assert!(leads(&busiest) > 0, "{partitions:?}");
    busiest as usize - 1
}

/// Checks that no record failed and that every acknowledged record is there, once and in order. Prints how many there are.
async fn assert_exactly_once(what: &str, cluster: &Cluster, topic: &TopicName, journal: &Journal) {
    assert!(journal.failure().is_none(), "{:?}", journal.failure());
    let acknowledged = journal.acknowledged();
    let consumed = consume_all(&cluster.client().await, topic).await;
    let summary = check(&acknowledged, &consumed).unwrap_or_else(|violation| panic!("{what}: {violation}"));
    println!("{what}: {} records acknowledged, {} read back", acknowledged.len(), summary.records);
    assert_eq!(summary.records, acknowledged.len(), "every record was acknowledged in the end");
}

/// Waits until all partitions have a leader and all of their replicas are in sync.
async fn wait_until_healthy(client: &Client) {
    let healthy = async || {
        let info = client.cluster_info().await.map_err(|error| error.to_string())?;
        match (info.leaderless_partition_count, info.under_replicated_partition_count) {
            (0, 0) => Ok(()),
            other => Err(format!("{other:?} partitions lead nothing or lack replicas")),
        }
    };
    until("the cluster is healthy", HEALTHY_MAX, healthy).await;
}

fn show(what: &str, took: Duration) {
    println!("{what}: {:.2} s", took.as_secs_f64());
}
