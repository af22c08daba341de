//! Batches from Kafka clients, on three replicas.

use std::{fs, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::{GroupId, NodeId, limits::DELIVERY_TIMEOUT_MAX};
use quorate_metadata::{KafkaBatches, MetadataCommand, MetadataReply};
use quorate_raft::{AppendError, AppendKind, Outcome, ProposeError};
use quorate_record::{BatchLimits, DecodeLimits, UNPROTECTED_SIZE, decode_batch, validate_of_kafka};

use crate::{
    register,
    support::{
        clock::TestClock,
        cluster::{PARTITION, Setup, TestCluster, batch},
    },
};

/// Registers all nodes and raises the cluster to the level of this build.
async fn upgrade(cluster: &TestCluster) -> KafkaBatches {
    let leader = cluster.leader(GroupId::Metadata, &cluster.all()).await;
    for node in cluster.all() {
        register(cluster, leader, node).await;
    }
    let metadata = cluster.metadata(leader);
    let refused = metadata.state().kafka_batches().unwrap_err();
    assert_eq!(refused.level, 1, "a cluster begins at the lowest level");
    let (reply, _) = metadata.execute(&MetadataCommand::RaiseLevel { level: 2 }).await.unwrap();
    assert_eq!(reply, MetadataReply::LevelRaised);
    metadata.state().kafka_batches().unwrap()
}

async fn append(cluster: &TestCluster, leader: NodeId, batch: Bytes, understood: KafkaBatches) -> Result<u64, Outcome> {
    let header = validate_of_kafka(&batch, &BatchLimits { batch_bytes_max: 1 << 20, record_count_max: 10 }).unwrap();
    match cluster
        .partition(leader)
        .append(AppendKind::Kafka { term: None, supported: understood }, batch, &header, ())
        .await
        .finish()
        .await
    {
        Ok(appended) => Ok(appended.base_offset),
        Err(AppendError::Refused(outcome)) => Err(outcome),
        Err(error) => panic!("{error}"),
    }
}

/// The batches of all clients, except that of one producer id they share.
fn batches() -> Vec<Bytes> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../log-engine/record/tests/clients");
    let mut files: Vec<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.retain(|file| file.to_str().unwrap().ends_with(".batch") && !file.to_str().unwrap().contains("idempotent"));
    files.sort();
    files.into_iter().map(|file| fs::read(file).unwrap().into()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_batch_is_on_all_replicas_unchanged_and_still_there_after_a_restart() {
    let mut cluster = TestCluster::start_with(Setup { segment_bytes: 8 << 10, ..Setup::default() }).await;
    let understood = upgrade(&cluster).await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    let batches = batches();
    assert_eq!(batches.len(), 33);
    // A node that is down meanwhile gets them from the others.
    let late = *cluster.all().iter().find(|node| **node != leader).unwrap();
    cluster.crash(late);
    for (batch, number) in batches.iter().zip(0..) {
        assert_eq!(append(&cluster, leader, batch.clone(), understood).await, Ok(number * 3));
    }
    cluster.restart(late).await.unwrap();
    for restarted in [false, true] {
        if restarted {
            cluster.all().into_iter().for_each(|node| cluster.mark(node));
            cluster.all().into_iter().for_each(|node| cluster.crash(node));
            for node in cluster.all() {
                cluster.restart(node).await.unwrap();
            }
            cluster.leader(PARTITION, &cluster.all()).await;
        }
        cluster.settle().await;
        for node in cluster.all() {
            let mut found = Vec::new();
            while found.len() < batches.len() {
                let frames = cluster.partition(node).read(found.len() as u64 * 3, 1 << 20).await.unwrap();
                assert!(!frames.is_empty(), "node {node} has {} batches", found.len());
                found.extend(frames);
            }
            for (frame, batch) in found.iter().zip(&batches) {
                let (head, rest) = frame.stamped_batch().unwrap();
                assert_eq!(rest, batch[UNPROTECTED_SIZE..]);
                let stored = Bytes::from([&head[..], &rest].concat());
                let records = decode_batch(stored, &DecodeLimits::default()).unwrap().map(Result::unwrap);
                let offsets: Vec<i64> = records.map(|record| record.offset).collect();
                let base = frame.stamp.unwrap().base_offset.cast_signed();
                assert_eq!(offsets, [base, base + 1, base + 2]);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forgotten_client_goes_on_and_its_first_batch_does_not_come_twice() {
    let clock = Arc::new(TestClock::default());
    let cluster = TestCluster::start_with(Setup { clock: clock.clone(), ..Setup::default() }).await;
    let understood = upgrade(&cluster).await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    let write = async |sequence| append(&cluster, leader, batch(7, sequence, 1), understood).await;
    assert_eq!((write(0).await, write(1).await, write(1).await), (Ok(0), Ok(1), Ok(1)));
    assert_eq!(write(3).await, Err(Outcome::OutOfOrderSequence { expected: 2 }));

    clock.advance(DELIVERY_TIMEOUT_MAX + Duration::from_secs(60));
    // The clock of the test agrees with no other, so producers are forgotten only to make room. Forget this one by
    // name.
    cluster.partition(leader).release_producer(7, 0, 2).await.unwrap();
    for producer in 1_000..1_255 {
        cluster.append(leader, producer, 0, 1, None).await.finish().await.unwrap();
        cluster.partition(leader).release_producer(producer, 0, 1).await.unwrap();
    }
    let end = cluster.partition(leader).high_watermark();
    assert_eq!(write(0).await, Err(Outcome::UnknownProducer), "a late copy");
    let ours = cluster.append(leader, 7, 2, 1, None).await.finish().await;
    assert!(
        matches!(ours, Err(AppendError::Refused(Outcome::UnknownProducer))),
        "our own producers are told: {ours:?}"
    );
    assert_eq!((write(2).await, write(3).await, write(2).await), (Ok(end), Ok(end + 1), Ok(end)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_for_another_term_is_refused_and_one_for_this_term_is_not() {
    let cluster = TestCluster::start().await;
    let understood = upgrade(&cluster).await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    let partition = cluster.partition(leader);
    let batch = batch(7, 5, 1);
    let header = validate_of_kafka(&batch, &BatchLimits { batch_bytes_max: 1 << 20, record_count_max: 10 }).unwrap();
    let term = partition.term();
    for other in [term - 1, term + 1] {
        let refused = partition
            .append(AppendKind::Kafka { term: Some(other), supported: understood }, batch.clone(), &header, ())
            .await
            .finish()
            .await;
        assert!(matches!(refused, Err(AppendError::Propose(ProposeError::NotLeader { .. }))), "{refused:?}");
    }
    let appended = partition
        .append(AppendKind::Kafka { term: Some(term), supported: understood }, batch, &header, ())
        .await
        .finish()
        .await
        .unwrap();
    assert_eq!((appended.base_offset, appended.leader_epoch), (0, term));
}
