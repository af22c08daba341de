//! Replaces the only replica of a partition while both nodes lose power, at any moment of the switch.

use std::time::Duration;

use quorate_cluster_config::NodeId;
use quorate_faulty_vfs::SplitMix64;
use quorate_raft::{Replacement, ReplacementStep, Role, StepProgress};

use super::support::cluster::{PARTITION, TestCluster, eventually, replica_of};

const SEEDS: u64 = 12;
/// A switch takes some milliseconds.
const SWITCHED_WITHIN_MICROSECONDS: u64 = 4_000;

/// Asks all nodes for a step until the leader reports it done.
async fn drive(cluster: &TestCluster, step: ReplacementStep, add: Option<NodeId>, drop: Option<NodeId>) {
    let add = add.map(|node| (replica_of(PARTITION, node), node));
    let replacement = Replacement { add, drop: drop.map(|node| replica_of(PARTITION, node)) };
    eventually("step", async || {
        for node in cluster.running() {
            let group = cluster.partition(node);
            if let Ok(StepProgress::Done) = group.raft().take_step(step, replacement).await {
                return Some(());
            }
        }
        None
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_replica_gives_way_though_both_nodes_lose_power_at_any_moment() {
    for seed in 0..SEEDS {
        let mut random = SplitMix64::new(seed);
        let mut cluster = TestCluster::start().await;
        let source = cluster.leader(PARTITION, &cluster.all()).await;
        for other in cluster.all().into_iter().filter(|node| *node != source) {
            drive(&cluster, ReplacementStep::Switch, None, Some(other)).await;
            cluster.crash(other);
        }
        let target = cluster.join().await;
        cluster.append(source, 1, 0, 5, None).await.finish().await.unwrap();
        drive(&cluster, ReplacementStep::Add, Some(target), Some(source)).await;
        drive(&cluster, ReplacementStep::CatchUp, Some(target), Some(source)).await;

        let leaving = cluster.partition(source);
        let add = Some((replica_of(PARTITION, target), target));
        let replacement = Replacement { add, drop: Some(replica_of(PARTITION, source)) };
        let switching =
            tokio::spawn(async move { leaving.raft().take_step(ReplacementStep::Switch, replacement).await });
        tokio::time::sleep(Duration::from_micros(random.next_number() % SWITCHED_WITHIN_MICROSECONDS)).await;
        cluster.crash(source);
        cluster.crash(target);
        switching.abort();

        let [first, second] = if random.next_number().is_multiple_of(2) { [source, target] } else { [target, source] };
        cluster.restart(first).await.unwrap();
        let members = cluster.partition(first).raft().members();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let alone = cluster.partition(first).raft().status().role == Role::Leader;
        println!("seed {seed}: source {source} target {target}, first {first} leads {alone}: {members:?}");
        cluster.restart(second).await.unwrap();
        drive(&cluster, ReplacementStep::Switch, Some(target), Some(source)).await;
        let leader = cluster.leader(PARTITION, &[target]).await;
        assert_eq!(leader, target);
        let values: Vec<String> = cluster.read(target).await.into_iter().map(|(_, value)| value).collect();
        assert_eq!(values, ["p1-0", "p1-1", "p1-2", "p1-3", "p1-4"], "seed {seed}");
        cluster.inspect();
    }
}
