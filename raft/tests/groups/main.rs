//! Three replicas under faults. Scenarios of partitions are scripts where possible: see `scripts`.
#![expect(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

mod background;
mod broken_sessions;
mod checkpoints;
mod compaction;
mod elections;
mod epochs;
mod kafka_clients;
mod lone_replica;
mod lying_disk;
mod metadata_log;
mod new_producers;
mod quarantine;
mod retention;
mod retries;
mod scripts;
mod support;
mod transactions;
mod unsafe_recovery;

use std::sync::Arc;

use quorate_cluster_config::{Address, GroupId, NodeId, ProducerId, ReplicaId, TopicConfig, TopicName};
use quorate_faulty_vfs::PowerCut;
use quorate_metadata::{LEVELS, MetadataCommand, MetadataReply, MetadataState, NodePlace};
use quorate_raft::{AppendKind, PartitionReplica, ReplicaOpenError, ReplicaPhase, ReplicaRecord, ReplicaRecords};
use quorate_record::BatchHeader;
use support::cluster::{PARTITION, TestCluster, eventually, replica_of};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_lost_its_log_is_refused() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    cluster.append(leader, 1, 0, 1, None).await.finish().await.unwrap();
    let victim = *cluster.all().iter().find(|id| **id != leader).unwrap();
    cluster.crash(victim);
    for path in cluster.files(PARTITION, victim) {
        cluster.disk(victim).lose(&path);
    }
    let refused = cluster.restart(victim).await;
    assert!(matches!(refused, Err(ReplicaOpenError::Log(_))), "{refused:?}");

    // Even if the caller passes an old record, from before the log was created.
    let environment = cluster.environment(victim);
    let records = ReplicaRecords::new(environment.store.clone());
    let known = records.get(replica_of(PARTITION, victim)).unwrap().unwrap();
    assert_eq!(known.phase, ReplicaPhase::Created);
    let stale = ReplicaRecord { phase: ReplicaPhase::Creating, ..known };
    let refused = PartitionReplica::open(&environment, &stale).await;
    assert!(matches!(refused, Err(ReplicaOpenError::Log(_))), "{refused:?}");
}

#[tokio::test]
async fn a_replica_reports_its_members_as_soon_as_it_is_open() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    cluster.append(leader, 1, 0, 1, None).await.finish().await.unwrap();
    cluster.settle().await;
    cluster.crash(leader);
    let environment = cluster.environment(leader);
    let record = ReplicaRecords::new(environment.store.clone()).get(replica_of(PARTITION, leader)).unwrap().unwrap();
    let replica = PartitionReplica::open(&environment, &record).await.unwrap();
    assert_eq!(replica.raft().ballot().voters.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_is_equal_everywhere_and_survives_restarts() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(GroupId::Metadata, &cluster.all()).await;
    for node in cluster.all() {
        register(&cluster, leader, node).await;
    }
    create(&cluster, leader, "orders").await;
    create(&cluster, leader, "payments").await;
    let name = TopicName::parse("orders").unwrap();
    let topic = cluster.metadata(leader).state().topic_named(&name).unwrap().id;
    let delete = MetadataCommand::DeleteTopic { topic, name };
    let (reply, index) = cluster.metadata(leader).execute(&delete).await.unwrap();
    assert!(matches!(reply, MetadataReply::TopicDeleted { .. }), "{reply:?}");
    let before = cluster.metadata(leader).state();
    assert_eq!(before.topics().count(), 1);
    equal(&cluster, &before, index).await;

    for node in cluster.all() {
        // One node's store keeps everything, the others only what they had flushed.
        if node.0 == 1 {
            cluster.store(node).flush();
        }
        cluster.crash(node);
    }
    for node in cluster.all() {
        cluster.restart(node).await.unwrap();
    }
    cluster.leader(GroupId::Metadata, &cluster.all()).await;
    equal(&cluster, &before, index).await;
    let leader = cluster.leader(GroupId::Metadata, &cluster.all()).await;
    let reserve = MetadataCommand::ReserveProducerIds { count: 10 };
    let (reply, _) = cluster.metadata(leader).execute(&reserve).await.unwrap();
    assert_eq!(reply, MetadataReply::ProducerIds { first: ProducerId(1) });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_metadata_group_keeps_its_leader_until_that_leader_dies() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(GroupId::Metadata, &cluster.all()).await;
    let term = cluster.metadata(leader).raft().status().term;
    let has_voted = || cluster.all().iter().any(|id| cluster.metadata(*id).raft().status().term > term);
    // More than twice the lease and the longest election timeout together.
    let idle = std::time::Duration::from_secs(3);
    let election = tokio::time::timeout(idle, eventually("an election", async || has_voted().then_some(()))).await;
    assert!(election.is_err(), "{}", cluster.describe());

    cluster.crash(leader);
    let successor = cluster.leader(GroupId::Metadata, &cluster.running()).await;
    assert!(cluster.metadata(successor).raft().status().term > term);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metadata_store_is_never_ahead_of_the_log() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(GroupId::Metadata, &cluster.all()).await;
    let (_, first) = register(&cluster, leader, NodeId(1)).await;
    eventually("an entry applied everywhere", async || {
        let applied = |id: &NodeId| *cluster.metadata(*id).applied_end().borrow() > first;
        cluster.all().iter().all(applied).then_some(())
    })
    .await;
    let slow = *cluster.all().iter().find(|id| **id != leader).unwrap();
    cluster.disk(slow).close_syncs();
    let (_, second) = register(&cluster, leader, NodeId(2)).await;
    // The follower has the entry in its log and knows that it is committed, but must not apply it yet.
    eventually("the entry written", async || {
        cluster.log(GroupId::Metadata, slow).keys().any(|(index, _)| *index == second).then_some(())
    })
    .await;
    assert!(!cluster.metadata(slow).wait_applied(second, std::time::Duration::from_millis(300)).await);
    // The worst case: the store keeps all that was written to it, and the log only what was synced.
    cluster.store(slow).flush();
    cluster.crash(slow);
    cluster.restart(slow).await.unwrap();
    assert_eq!(cluster.metadata(slow).state().nodes().count(), 1);
    let state = cluster.metadata(leader).state();
    equal(&cluster, &state, second).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_whose_log_failed_stops_and_says_why() {
    let cluster = TestCluster::start().await;
    let leader = cluster.leader(GroupId::Metadata, &cluster.all()).await;
    let victim = *cluster.all().iter().find(|id| **id != leader).unwrap();
    // All writes of the victim fail from here on.
    cluster.disk(victim).power_cut(PowerCut::LoseAll);
    register(&cluster, leader, NodeId(1)).await;
    let status = || cluster.metadata(victim).raft().status();
    let failure = eventually("a failure", async || status().failure).await;
    assert!(failure.contains("crashed"), "{failure}");
    let stopped = tokio::time::timeout(std::time::Duration::from_secs(5), async {
        cluster.metadata(victim).raft().shutdown().await;
    });
    stopped.await.expect("a failed group can be stopped");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_is_held_until_the_leaders_own_disk_has_the_batch() {
    let cluster = TestCluster::start().await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    let budget = Arc::new(tokio::sync::Semaphore::new(10));
    let append = async |sequence| {
        let batch = support::cluster::batch(1, sequence, 1);
        let header = BatchHeader::parse(&batch).unwrap();
        let claim = budget.clone().acquire_many_owned(3).await.unwrap();
        cluster
            .partition(leader)
            .append(AppendKind::Native { expected_end_offset: None }, batch, &header, claim)
            .await
            .finish()
            .await
            .unwrap();
    };
    append(0).await;
    let free = async |permits| {
        eventually("budget", async || (budget.available_permits() == permits).then_some(())).await;
    };
    free(10).await;
    // While the leader's disk hangs, the followers have the batches and they are acknowledged. Their claims are still
    // held.
    cluster.disk(leader).close_syncs();
    append(1).await;
    append(2).await;
    tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    assert_eq!(budget.available_permits(), 4);
    cluster.disk(leader).open_gates();
    free(10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_found_no_room_says_so_and_goes_on_when_there_is_some() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    let victim = *cluster.all().iter().find(|id| **id != leader).unwrap();
    cluster.append(leader, 1, 0, 1, None).await.finish().await.unwrap();
    // Another program has filled the disk.
    let used = cluster.disk(victim).bytes_used();
    cluster.disk(victim).set_capacity(Some(used));
    let stopped = async || {
        let next = cluster.partition(leader).high_watermark() as i32;
        cluster.append(leader, 1, next, 5_000, None).await.finish().await.unwrap();
        let status = cluster.partition(victim).raft().status();
        status.failure.map(|failure| (failure, status.storage_full))
    };
    let (failure, storage_full) = eventually("a failure", stopped).await;
    assert!(storage_full, "{failure}");
    cluster.disk(victim).set_capacity(None);
    cluster.revive(victim).await;
    cluster.settle().await;
    let status = cluster.partition(victim).raft().status();
    assert_eq!((status.failure, status.storage_full), (None, false));
    assert_eq!(cluster.read(victim).await, cluster.read(leader).await);
}

async fn register(cluster: &TestCluster, leader: NodeId, node: NodeId) -> (MetadataReply, u64) {
    let address = Address::parse(&format!("localhost:{}", 7100 + node.0)).unwrap();
    let place = NodePlace { client_address: address.clone(), peer_address: address, rack: None };
    let command = MetadataCommand::RegisterNode { node, metadata_replica: ReplicaId(node.0), place, levels: LEVELS };
    cluster.metadata(leader).execute(&command).await.unwrap()
}

async fn create(cluster: &TestCluster, leader: NodeId, name: &str) {
    let name = TopicName::parse(name).unwrap();
    let config = TopicConfig { partitions: 2, ..TopicConfig::default() };
    let command = MetadataCommand::CreateTopic { name, config, live: cluster.all() };
    let (reply, _) = cluster.metadata(leader).execute(&command).await.unwrap();
    assert!(matches!(reply, MetadataReply::TopicCreated { .. }), "{reply:?}");
}

async fn equal(cluster: &TestCluster, expected: &Arc<MetadataState>, index: u64) {
    for node in cluster.all() {
        assert!(cluster.metadata(node).wait_applied(index, support::cluster::WAIT_TIMEOUT).await);
        assert_eq!(cluster.metadata(node).state(), *expected, "node {node}");
    }
}
