//! End offsets of leader epochs, which Kafka consumers request from every new leader.

use std::collections::BTreeMap;

use quorate_cluster_config::NodeId;

use crate::support::cluster::{PARTITION, Setup, TestCluster, eventually, replica_of};

/// The first offset after the records of each leader epoch, as a consumer has seen them.
type Positions = BTreeMap<u64, u64>;

/// Reads on from the last position.
async fn consume(cluster: &TestCluster, leader: NodeId, positions: &mut Positions) {
    let partition = cluster.partition(leader);
    let end = partition.linearizable_end_offset().await.unwrap();
    let mut next = positions.values().last().copied().unwrap_or(0);
    while next < end {
        for frame in partition.read(next, 1 << 20).await.unwrap() {
            next = frame.next_offset;
            positions.insert(frame.term, next);
        }
    }
}

/// The end of the records up to this epoch.
fn end_of(positions: &Positions, epoch: u64) -> u64 {
    positions.range(..=epoch).next_back().map_or(0, |(_, end)| *end)
}

async fn leader_after(cluster: &TestCluster, leader: NodeId) -> NodeId {
    let to = *cluster.all().iter().find(|node| **node != leader).unwrap();
    eventually("another leader", async || {
        let leader = cluster.leader(PARTITION, &cluster.all()).await;
        if leader != to {
            cluster.partition(leader).raft().hand_over_to(replica_of(PARTITION, to)).await;
        }
        (leader == to).then_some(())
    })
    .await;
    to
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_leader_knows_where_the_epochs_before_it_end() {
    let mut cluster = TestCluster::start_with(Setup { segment_bytes: 2_000, ..Setup::default() }).await;
    let mut leader = cluster.leader(PARTITION, &cluster.all()).await;
    let mut positions = Positions::new();
    let mut sequence = 0;
    for round in 0..6 {
        // Some epochs have no records.
        for records in 1..=round % 3 * 4 {
            cluster.append(leader, 1, sequence, records, None).await.finish().await.unwrap();
            sequence += records;
        }
        consume(&cluster, leader, &mut positions).await;
        let current = cluster.partition(leader).end_of_epoch(0).await.unwrap().current;
        for epoch in 0..=current {
            let found = cluster.partition(leader).end_of_epoch(epoch).await.unwrap();
            let (floor, end) = found.end.unwrap();
            assert_eq!(end, end_of(&positions, epoch), "epoch {epoch} of {current}, which is {positions:?}");
            assert!(found.current == current && floor <= epoch);
        }
        assert_eq!(cluster.partition(leader).end_of_epoch(current + 1).await.unwrap().end, None);
        if round == 3 {
            cluster.crash(leader);
            cluster.restart(leader).await.unwrap();
            leader = cluster.leader(PARTITION, &cluster.all()).await;
        }
        leader = leader_after(&cluster, leader).await;
    }

    // What was deleted must not look as if it was lost.
    let partition = cluster.partition(leader);
    let log_start = partition.trim(u64::from(sequence.unsigned_abs()) - 3).await.unwrap();
    eventually("the log is cut", async || {
        partition.tick().unwrap();
        (cluster.first_on_disk(leader) > 0).then_some(())
    })
    .await;
    let current = partition.end_of_epoch(0).await.unwrap().current;
    for epoch in 0..=current {
        let (_, end) = partition.end_of_epoch(epoch).await.unwrap().end.unwrap();
        let position = end_of(&positions, epoch);
        assert!((position..=position.max(log_start)).contains(&end), "epoch {epoch}: {end}, consumed up to {position}");
    }
    let follower = *cluster.all().iter().find(|node| **node != leader).unwrap();
    cluster.partition(follower).end_of_epoch(0).await.unwrap_err();
}
