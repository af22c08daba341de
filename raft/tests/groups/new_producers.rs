//! The choice of producers that a partition expires to free slots for new ones.

use std::{ops::Range, sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_cluster_config::{NodeId, limits::PRODUCERS_PER_PARTITION_MAX};
use quorate_raft::{AppendError, Appended, Outcome};

use crate::support::{
    clock::TestClock,
    cluster::{PARTITION, Setup, TestCluster, replica_of},
};

/// Batches in flight at once.
const AT_ONCE: usize = 500;

/// Each of these producers appends its first batch, of one record.
async fn begin(cluster: &TestCluster, leader: NodeId, producers: Range<i64>) {
    for some in producers.collect::<Vec<_>>().chunks(AT_ONCE) {
        let mut tickets = Vec::new();
        for producer in some {
            tickets.push(cluster.append(leader, *producer, 0, 1, None).await);
        }
        for appended in join_all(tickets.into_iter().map(|ticket| ticket.finish())).await {
            appended.unwrap();
        }
    }
}

async fn append(cluster: &TestCluster, leader: NodeId, producer: i64, sequence: i32) -> Result<Appended, Outcome> {
    match cluster.append(leader, producer, sequence, 1, None).await.finish().await {
        Ok(appended) => Ok(appended),
        Err(AppendError::Refused(outcome)) => Err(outcome),
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newcomer_takes_the_place_of_who_is_through_or_has_been_idle_longest() {
    let clock = Arc::new(TestClock::default());
    let cluster = TestCluster::start_with(Setup { clock: clock.clone(), ..Setup::default() }).await;
    let mut leader = cluster.leader(PARTITION, &cluster.all()).await;
    let full = PRODUCERS_PER_PARTITION_MAX as i64;
    begin(&cluster, leader, 0..full).await;
    assert_eq!(append(&cluster, leader, full, 0).await, Err(Outcome::TooManyProducers), "all have just written");

    // Producer 8 has written again, so its release does not count.
    for released in [7, 8] {
        append(&cluster, leader, 8, 1).await.unwrap();
        cluster.partition(leader).release_producer(released, 0, 1).await.unwrap();
    }
    assert!(!append(&cluster, leader, full, 0).await.unwrap().duplicate);
    assert_eq!(append(&cluster, leader, full + 1, 0).await, Err(Outcome::TooManyProducers));
    assert_eq!(append(&cluster, leader, 7, 1).await, Err(Outcome::UnknownProducer));

    clock.advance(Duration::from_secs(31 * 60));
    append(&cluster, leader, 0, 1).await.unwrap();
    // A new leader also knows how long producers have been idle.
    let successor = *cluster.all().iter().find(|node| **node != leader).unwrap();
    while leader != successor {
        cluster.partition(leader).raft().hand_over_to(replica_of(PARTITION, successor)).await;
        leader = cluster.leader(PARTITION, &cluster.all()).await;
    }
    assert!(!append(&cluster, leader, full + 1, 0).await.unwrap().duplicate);
    // Producers 0 and `full` wrote last and stay. Late copies of the others' batches may still arrive.
    assert!(append(&cluster, leader, 0, 1).await.unwrap().duplicate);
    assert!(append(&cluster, leader, full, 0).await.unwrap().duplicate);
    assert_eq!(append(&cluster, leader, 1, 0).await, Err(Outcome::UnknownProducer));
    let high_watermark = cluster.partition(leader).high_watermark();
    begin(&cluster, leader, full + 2..full + 1_000).await;
    assert_eq!(cluster.partition(leader).high_watermark(), high_watermark + 998);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn producers_that_are_through_are_forgotten_many_at_a_time() {
    let cluster = TestCluster::start().await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    begin(&cluster, leader, 0..256).await;
    let partition = cluster.partition(leader);
    for producer in 0..255 {
        partition.release_producer(producer, 0, 1).await.unwrap();
    }
    assert!(append(&cluster, leader, 3, 0).await.unwrap().duplicate, "one entry for each would be too much");
    partition.release_producer(255, 0, 1).await.unwrap();
    for producer in [0, 3, 255] {
        assert_eq!(append(&cluster, leader, producer, 1).await, Err(Outcome::UnknownProducer));
    }
}
