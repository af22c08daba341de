//! Tests that background tasks skip idle replicas, notice every change, and leave deleted replicas alone.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate_cluster_config::{ClusterId, GroupId, NodeId, PartitionId, RaftConfig, ReplicaId, TopicId};
use quorate_faulty_vfs::Disk;
use quorate_log_engine::{EngineOptions, LogEngine};
use quorate_protocol::ReplicaRole;
use quorate_raft::{
    BandwidthLimit, BoxFuture, Changes, ColdReads, DiskSpace, Elections, Environment, Lane, MemoryStore, PeerTransport,
    PeerUnreachable, ReplicaPhase, ReplicaRecord, Route, Session, SystemClock, Watcher,
};

use super::{Replicas, Slot, schedule::Due};

const IDLE: u64 = 1_000;
const TIMEOUT: Duration = Duration::from_secs(60);

/// A transport without peers: each replica is alone in its Raft group.
#[derive(Debug)]
struct NoPeers;

impl PeerTransport for NoPeers {
    fn open_session(&self, _: Route, _: Lane) -> BoxFuture<'_, Result<Session, PeerUnreachable>> {
        Box::pin(async { Err(PeerUnreachable("no peers".to_owned())) })
    }

    fn call(&self, _: Route, _: Bytes, _: Duration) -> BoxFuture<'_, Result<Bytes, PeerUnreachable>> {
        Box::pin(async { Err(PeerUnreachable("no peers".to_owned())) })
    }
}

fn environment() -> Environment {
    Environment {
        cluster: ClusterId(7),
        directory: "/data".into(),
        vfs: Disk::default().vfs(),
        store: Arc::new(MemoryStore::default()).mount(),
        engine: LogEngine::start(EngineOptions::default()).unwrap(),
        archives: Arc::default(),
        cold_reads: ColdReads::default(),
        key_indexes: quorate_raft::KeyIndexes::new(Disk::default().vfs(), "/keys".into(), 0),
        catch_up: BandwidthLimit::new(0),
        space: DiskSpace::new(0),
        changes: Changes::default(),
        transport: Arc::new(NoPeers),
        clock: Arc::new(SystemClock),
        raft: RaftConfig::default(),
        elections: Elections::Node,
        levels: quorate_metadata::LEVELS,
    }
}

/// Starts a replica and makes it the leader.
async fn lead(replicas: &Replicas, id: u64) {
    let replica = ReplicaId(id);
    let record = ReplicaRecord {
        replica,
        log: replica,
        group: GroupId::Partition(PartitionId { topic: TopicId(1), index: u32::try_from(id).unwrap() }),
        phase: ReplicaPhase::Creating,
        first_members: [(replica, NodeId(1))].into(),
        segment_bytes: 1 << 20,
    };
    let Slot::Running(started) = replicas.start(&record).await else { panic!("{replica} does not run") };
    started.raft().initialize(&record.first_members).await.unwrap();
    started.raft().stand(&started.raft().ballot()).await;
}

/// Waits until the replica has changed for this watcher.
async fn changed(replicas: &Replicas, watcher: Watcher, replica: ReplicaId) {
    let reported = async {
        while !replicas.environment().changes.take(watcher).contains(&replica) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, reported).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loop_leaves_idle_replicas_alone_and_hears_of_each_change() {
    let replicas = Replicas::new(environment());
    stream::iter(1..=IDLE).for_each_concurrent(16, |id| lead(&replicas, id)).await;
    let all_lead = async {
        while replicas.leading().len() < IDLE as usize {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, all_lead).await.unwrap();
    let watchers = [Watcher::Status, Watcher::Upkeep, Watcher::Elections];
    let changes = &replicas.environment().changes;
    let is_quiet = || watchers.map(|watcher| changes.take(watcher).is_empty()) == [true; 3];
    let quiet = async {
        // Entries are still being applied.
        let mut quiet_looks = 0;
        while quiet_looks < 10 {
            quiet_looks = if is_quiet() { quiet_looks + 1 } else { 0 };
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, quiet).await.unwrap();

    let now = Instant::now();
    for watcher in watchers {
        let mut due = Due::new(watcher);
        assert!(due.take(&replicas, now).all().is_empty());
        // One second covers a thirtieth of the replicas.
        let looks = due.take(&replicas, now + Duration::from_secs(1));
        assert_eq!((looks.changed.len(), looks.others.len()), (0, IDLE as usize / 30), "{watcher:?}");
    }
    let statuses = replicas.statuses();
    assert!(statuses.count() == IDLE as usize && statuses.iter().all(|status| status.role == ReplicaRole::Leader));

    let replica = replicas.running(ReplicaId(5)).unwrap();
    replica.trim(0).await.unwrap();
    changed(&replicas, Watcher::Status, ReplicaId(5)).await;
    changed(&replicas, Watcher::Upkeep, ReplicaId(5)).await;
    assert!(changes.take(Watcher::Elections).is_empty(), "an entry does not concern elections");
    replica.raft().shutdown().await;
    changed(&replicas, Watcher::Elections, ReplicaId(5)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_tick_writes_nothing_to_a_deleted_replica() {
    let replicas = Replicas::new(environment());
    lead(&replicas, 1).await;
    let replica = replicas.running(ReplicaId(1)).unwrap();
    replicas.delete(&replicas.records.get(ReplicaId(1)).unwrap().unwrap()).await.unwrap();
    let written = || replicas.environment().engine.stats().writers.bytes;
    let before = written();
    replica.tick().unwrap();
    assert!(replica.raft().shutdown().await);
    assert_eq!(written(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_new_instance_of_a_restarted_replica_uses_its_key_index() {
    let replicas = Replicas::new(environment());
    lead(&replicas, 1).await;
    let previous = replicas.running(ReplicaId(1)).unwrap();
    previous.key_index_status(1).await.unwrap();
    replicas.revive(previous.clone()).await;
    replicas.running(ReplicaId(1)).unwrap().key_index_status(1).await.unwrap();
    previous.key_index_status(1).await.unwrap_err();
    assert!(!previous.index_keys(1).await.unwrap(), "the background task reports no failure");
}
