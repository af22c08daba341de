//! Mirrors with gaps of 2^40 offsets in a cluster of three nodes, through everything that moves or rewrites a log.

use std::path::PathBuf;

use futures::future::join_all;
use quorate::{
    ArchiveRequest, Name, NodeId, OffsetQuery, Record, TopicAlteration, TopicConfig,
    mirror::{CopyOutcome, MirrorProgress, Mirrors, OffsetCopy},
};
use quorate_cluster_config::ArchiveConfig;
use rand::{SeedableRng, rngs::StdRng};
use tokio::time::sleep;

use super::{KEYS, Run, SECOND, connect, log::Log};
use crate::{
    mirrors::{first_partition, mirrored},
    support::{TestCluster, until},
};

const FAR: u64 = 1 << 40;

async fn start(archive: ArchiveConfig) -> TestCluster {
    let cluster = TestCluster::start(3, |_, node| {
        node.with_http().with_own_runtime().configure(|config| {
            config.archive = archive.clone();
            config.log.scrub_interval = 10 * SECOND;
            config.compaction.check_interval = SECOND / 5;
            config.retention.check_interval = SECOND / 2;
        })
    });
    let cluster = cluster.await;
    cluster.until_up(3).await;
    cluster
}

impl Run {
    /// Compares the reads from the replica on one node.
    async fn compare_on(&mut self, cluster: &TestCluster, node: NodeId) {
        for other in (1..=3).map(NodeId) {
            self.sdk.drain_node(other, other != node).await.unwrap();
        }
        let leader = &cluster.nodes[node.0 as usize - 1];
        let through = leader.client().await;
        until("the replica leads", async || {
            through.topic(&self.topic.name).await.unwrap().partitions[0].leader == Some(node)
        })
        .await;
        let log = self.logs[0].clone();
        let position = Mirrors::of(&through).position(first_partition(&self.topic)).await.unwrap();
        assert_eq!((position.log_start_offset, position.end_offset), (log.start, log.end));
        self.kafka = connect(&leader.config.listen).await;
        self.http = leader.http_address();
        self.compare_records(0, log.start).await;
        self.compare_newest(0).await;
        self.compare_time(50).await;
        self.compare_table(KEYS[0]).await;
        for key in KEYS {
            self.compare_key(key).await;
        }
        self.compare_arrivals().await;
        self.compare_console().await;
        self.sdk.drain_node(node, false).await.unwrap();
    }

    /// A page that reaches its time limit links to the older records.
    async fn compare_console(&self) {
        const PAGES_MAX: usize = 10;
        let mut pages = vec![self.get(&format!("/console/topics/{}", self.topic.name)).await.1];
        while let Some((_, link)) = pages.last().unwrap().split_once(r#"id="more""#) {
            assert!(pages.len() < PAGES_MAX, "{pages:?}");
            let address = link.split_once(r#"href=""#).unwrap().1.split_once('"').unwrap().0.replace("&amp;", "&");
            pages.push(self.get(&address).await.1);
        }
        let pages = pages.concat();
        let mut values = self.logs[0].entries.iter().filter_map(|entry| entry.value.as_ref());
        assert!(values.all(|value| pages.contains(value)), "{pages}");
    }

    /// A lookup by arrival may find the start of the gap before a record.
    async fn compare_arrivals(&self) {
        let log = &self.logs[0];
        let offsets = Vec::from_iter(log.entries.iter().map(|entry| entry.offset));
        let times = self.sdk.arrival_times(first_partition(&self.topic), &offsets).await.unwrap();
        let times = Vec::from_iter(times.into_iter().map(Option::unwrap));
        for ms in times.iter().copied() {
            let found = self.sdk.offset(&self.topic.name, 0, OffsetQuery::AtTime { ms }).await.unwrap();
            let first = offsets[times.partition_point(|time_ms| *time_ms < ms)];
            assert!(found >= log.start && log.readable(found) == log.readable(first), "{found} instead of {first}");
        }
        assert_eq!(self.sdk.arrival_times(first_partition(&self.topic), &[log.end - 1]).await.unwrap(), [None]);
    }

    async fn replica_nodes(&self, count: usize) -> Vec<NodeId> {
        until("all replicas are complete", async || {
            let replicas = self.sdk.topic(&self.topic.name).await.unwrap().partitions.remove(0).replicas;
            let complete = replicas.iter().filter(|of| of.log_end_offset == self.logs[0].end && of.detail.is_none());
            let nodes = Vec::from_iter(complete.map(|replica| replica.node));
            if nodes.len() == count && self.sdk.tasks().await.unwrap().moves.is_empty() {
                Ok(nodes)
            } else {
                Err(replicas)
            }
        })
        .await
    }

    /// Damages the segments with long gaps in one replica, and waits for the repair.
    async fn damage(&self, cluster: &TestCluster) -> NodeId {
        /// A position among the skips of a gap.
        const POSITION: usize = 20_000;
        let replica = self.sdk.topic(&self.topic.name).await.unwrap().partitions.remove(0).replicas.remove(1);
        let disk = &cluster.nodes[replica.node.0 as usize - 1].disk;
        let directory = quorate_raft::log_directory(&PathBuf::new(), replica.id);
        let mut segments = disk.paths();
        segments
            .retain(|path| path.parent().unwrap().ends_with(&directory) && path.extension() == Some("log".as_ref()));
        segments.sort();
        segments.pop();
        let segment = segments.iter().rfind(|path| disk.bytes(path).len() > POSITION).unwrap();
        let damaged = POSITION..POSITION + 200;
        disk.damage(segment, |bytes| bytes[damaged.clone()].fill(7));
        until("the segment is repaired", async || {
            let is_repaired = disk.paths().contains(segment) && disk.bytes(segment)[damaged.clone()] != [7; 200];
            if is_repaired { Ok(()) } else { Err(self.sdk.topic(&self.topic.name).await) }
        })
        .await;
        replica.node
    }

    async fn copy_offset(&self, offset: u64) -> CopyOutcome {
        let group = Name::parse("billing").unwrap();
        let partition = first_partition(&self.topic);
        let copy = async |expected| {
            let copy = OffsetCopy { partition, expected, offset, metadata: String::new() };
            Mirrors::of(&self.sdk).copy_offsets(&group, vec![copy]).await.unwrap().remove(0)
        };
        copy(copy(None).await.committed).await.outcome
    }
}

/// `source_start` is the log start offset of the source, whose first record is at 2^40.
async fn compare_sparse_topic(source_start: u64, is_tiered: bool) {
    let directory = tempfile::tempdir().unwrap();
    let url = |name: &str| Some(directory.path().join(name).display().to_string());
    let mut cluster = start(ArchiveConfig { url: url("first"), ..ArchiveConfig::default() }).await;
    let sdk = cluster.nodes[0].client().await;
    until("the cluster supports mirrors", async || Mirrors::of(&sdk).list().await).await;
    sdk.archive(ArchiveRequest::Enable { interval: 5 * SECOND, keep: 3_600 * SECOND }).await.unwrap();
    let config = TopicConfig { replication_factor: 2, ..TopicConfig::default() };
    let name = "orders".parse().unwrap();
    let topic = sdk.create_topic_with_options(&name, config, mirrored().index_keys()).await.unwrap();
    let mut run = Run {
        options: sdk.topic_options(&topic).await.unwrap(),
        sdk,
        kafka: connect(&cluster.nodes[0].config.listen).await,
        http: cluster.nodes[0].http_address(),
        topic,
        logs: vec![Log::default()],
        random: StdRng::seed_from_u64(source_start),
    };
    run.copy_with_gaps(0, &[FAR - source_start, 0, 0, 1, 0, 7, 0, 0], source_start).await;
    sleep(SECOND).await;
    run.copy_with_gaps(0, &[0, 3, FAR, 0, 0, 1, 0, 9], 0).await;
    run.replica_nodes(2).await;
    let repaired = run.damage(&cluster).await;
    // Otherwise it would read from its memory.
    cluster.nodes[repaired.0 as usize - 1].restart().await;
    run.compare_on(&cluster, repaired).await;

    if is_tiered {
        assert!(run.set("remote.storage.enable", true).await && run.set("local.retention.bytes", 1).await);
        until("the first records leave the disks", async || {
            let tiers = run.sdk.tiers(first_partition(&run.topic)).await.unwrap();
            if tiers.local_start_offset > 2 * FAR { Ok(()) } else { Err(tiers) }
        })
        .await;
    } else {
        assert!(run.set("cleanup.policy", "compact").await);
        run.compact().await;
        run.copy_with_gaps(0, &[1, 0, FAR, 0, 2], 0).await;
        run.compact().await;
    }

    let before = run.replica_nodes(2).await;
    for node in (1..=3).map(NodeId) {
        run.sdk.drain_node(node, false).await.unwrap();
    }
    assert!(run.alter(TopicAlteration::default().replication_factor(3)).await);
    let added = run.replica_nodes(3).await.into_iter().find(|node| !before.contains(node)).unwrap();
    join_all(cluster.nodes.iter_mut().map(|node| node.restart())).await;
    cluster.until_up(3).await;
    run.compare_on(&cluster, added).await;

    assert_eq!(run.copy_offset(FAR + 1).await, CopyOutcome::Copied);
    let round = run.sdk.archive(ArchiveRequest::Now).await.unwrap().next_round;
    until("the round is archived", async || {
        run.sdk.archive(ArchiveRequest::Status).await.unwrap().point.filter(|point| point.round >= round)
    })
    .await;
    cluster.stop().await;
    let cluster =
        start(ArchiveConfig { restore_from: url("first"), url: url("second"), ..ArchiveConfig::default() }).await;
    run.sdk = cluster.nodes[0].client().await;
    run.topic = until("the topic is restored", async || run.sdk.topic(&name).await).await;
    run.replica_nodes(3).await;
    let write = async |run: &Run| run.sdk.append(&name).records([Record::new("local", 1).with_key("a")]).await;
    let rejected = write(&run).await.unwrap_err();
    assert!(rejected.to_string().contains("read-only mirror"), "{rejected}");
    assert_eq!(run.copy_offset(FAR + 2).await, CopyOutcome::Copied);
    run.copy_with_gaps(0, &[0, 1], 0).await;
    run.compact().await;
    run.compare_on(&cluster, NodeId(1)).await;

    let progress = MirrorProgress { source_end_offset: 7, ..MirrorProgress::default() };
    Mirrors::of(&run.sdk).progress(run.topic.id, vec![(0, progress)]).await.unwrap();
    until("exactly one node reports the mirror", async || {
        let mut metrics = String::new();
        for node in &cluster.nodes {
            run.http = node.http_address();
            metrics += &run.get("/metrics").await.1;
        }
        metrics.matches(r#"quorate_mirror_lag_offsets{topic="orders"} 7.0"#).count() == 1
    })
    .await;

    run.promote().await;
    run.write(None).await;
    run.compare_newest(0).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compacted_mirror_whose_log_starts_at_a_huge_offset_keeps_its_records() {
    compare_sparse_topic(FAR, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compacted_mirror_that_begins_with_a_huge_gap_keeps_its_records() {
    compare_sparse_topic(0, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tiered_mirror_whose_log_starts_at_a_huge_offset_keeps_its_records() {
    compare_sparse_topic(FAR, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tiered_mirror_that_begins_with_a_huge_gap_keeps_its_records() {
    compare_sparse_topic(0, true).await;
}
