//! A leader finds damage in its own files.

use std::path::PathBuf;

use quorate::{Client, Name, NodeId, PartitionId, PartitionInfo, Record, TopicConfig, TopicName};
use quorate_chaos_tests::{
    chaos::{log_directory, segment_files},
    harness::{Cluster, NodeKind, create_topic, until, wait_until_healthy},
};

use crate::{WITHIN, is_real_time};

const MIB: usize = 1 << 20;

struct Orders {
    cluster: Cluster,
    client: Client,
    topic: TopicName,
}

impl Orders {
    async fn start() -> Self {
        Self::scrubbed_every("10min").await
    }

    async fn scrubbed_every(interval: &str) -> Self {
        let settings = [("QUORATE_LOG__TAIL_CACHE_BYTES", "4MiB"), ("QUORATE_LOG__SCRUB_INTERVAL", interval)];
        let cluster = Cluster::start_with(NodeKind::Simulated, 3, &settings).await;
        let client = cluster.client().await;
        let topic = TopicName::parse("orders").unwrap();
        let config = TopicConfig { partitions: 1, segment_bytes: MIB as u64, ..TopicConfig::default() };
        create_topic(&client, &topic, config).await.unwrap();
        Self { cluster, client, topic }
    }

    /// All replicas have lost the same entries, so none can be repaired.
    async fn damaged_everywhere() -> Self {
        let orders = Self::start().await;
        orders.fill().await;
        orders.assert_whole().await;
        for index in 0..3 {
            orders.damage(index).await;
        }
        let is_found = async || match orders.partition().await.replicas {
            all if all.iter().all(|replica| replica.detail.is_some()) => Ok(()),
            all => Err(format!("{all:?}")),
        };
        until("the scrubbers have found the damage", 2 * WITHIN, is_found).await;
        orders
    }

    async fn partition(&self) -> PartitionInfo {
        self.client.topic(&self.topic).await.unwrap().partitions.remove(0)
    }

    /// Returns the index of the leader's node.
    async fn leader(&self) -> usize {
        self.partition().await.leader.unwrap().0 as usize - 1
    }

    /// Appends more than a node keeps in memory.
    async fn fill(&self) {
        for _ in 0..32 {
            self.client.append(&self.topic).partition(0).records([Record::new(vec![7; MIB / 4], 0)]).await.unwrap();
        }
    }

    fn segments(&self, partition: &PartitionInfo, index: usize) -> Vec<PathBuf> {
        let replica = partition.replicas.iter().find(|replica| replica.node == NodeId(index as u64 + 1)).unwrap();
        let node = &self.cluster.nodes[index];
        segment_files(&*node.files(), &log_directory(&node.data_dir, replica.id)).unwrap()
    }

    async fn damage(&self, index: usize) {
        let segments = self.segments(&self.partition().await, index);
        self.cluster.nodes[index].alter_file(&segments[1], |bytes| bytes.truncate(MIB / 2)).unwrap();
    }

    async fn assert_whole(&self) {
        let is_whole = async || match self.partition().await.replicas {
            all if all.len() == 3 && all.iter().all(|of| of.log_end_offset == 32 && of.detail.is_none()) => Ok(()),
            all => Err(format!("{all:?}")),
        };
        until("all replicas have all records", WITHIN, is_whole).await;
        self.cluster.wait_until_replicas_agree(&self.client, &self.topic).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_reads_damage_for_a_follower_runs_again_after_the_repair() {
    let mut orders = Orders::start().await;
    let follower = (orders.leader().await + 1) % 3;
    orders.cluster.nodes[follower].kill_9();
    orders.fill().await;
    let leader = orders.leader().await;
    orders.damage(leader).await;
    orders.cluster.nodes[follower].start();
    orders.assert_whole().await;
    let log = orders.cluster.nodes[leader].log();
    // Raft does not stop if it has given up the read before its error arrives.
    let runs_again = ["restarting a stopped replica", "eligible for leadership again"].map(|line| log.contains(line));
    assert!(is_real_time() || runs_again.contains(&true), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_cannot_read_its_snapshot_is_replaced() {
    let mut orders = Orders::start().await;
    let follower = (orders.leader().await + 1) % 3;
    orders.cluster.nodes[follower].kill_9();
    orders.fill().await;
    let leader = orders.leader().await;
    let before = orders.partition().await;
    let first = orders.segments(&before, leader).remove(0);
    orders.client.trim(&orders.topic, 0, 16).await.unwrap();
    let kept = async || Some(orders.segments(&before, leader)).filter(|kept| kept[0] != first).ok_or(String::new());
    let segments = until("the log is purged", WITHIN, kept).await;
    let disk = orders.cluster.nodes[leader].disk().unwrap();
    let checkpoints = segments.iter().map(|segment| segment.with_extension("checkpoint"));
    checkpoints.filter(|path| disk.paths().contains(path)).for_each(|path| disk.damage(&path, |bytes| bytes.fill(7)));
    orders.cluster.nodes[follower].start();
    orders.assert_whole().await;
    let ids = |partition: &PartitionInfo| Vec::from_iter(partition.replicas.iter().map(|replica| replica.id));
    assert_ne!(ids(&orders.partition().await), ids(&before));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_leader_stays_if_the_other_replicas_are_damaged_too() {
    if is_real_time() {
        return;
    }
    let orders = Orders::damaged_everywhere().await;
    let mut ticks = tokio::time::interval(WITHIN / 60);
    for _ in 0..10 {
        ticks.tick().await;
        orders.client.append(&orders.topic).records([Record::new("later", 0)]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_replica_is_elected_if_no_intact_one_is_left() {
    if is_real_time() {
        return;
    }
    let mut orders = Orders::damaged_everywhere().await;
    let client = orders.client.clone();
    let topic = orders.topic.clone();
    let append = async || client.append(&topic).records([Record::new("later", 0)]).await.unwrap().first_offset;
    for (node, offset) in orders.cluster.nodes.iter_mut().zip(32..35) {
        node.kill_9();
        assert_eq!(append().await, offset);
        node.start();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_leader_adds_no_replica_until_the_damage_is_trimmed() {
    if is_real_time() {
        return;
    }
    let mut orders = Orders::damaged_everywhere().await;
    // Without its first entry, the replica is suspect, and is replaced.
    let first = orders.segments(&orders.partition().await, 0).remove(0);
    orders.cluster.nodes[0].kill_9();
    orders.cluster.nodes[0].alter_file(&first, |bytes| bytes.fill(7)).unwrap();
    orders.cluster.nodes[0].start();
    let replacement = async || orders.client.tasks().await.unwrap().moves.pop().ok_or(String::new());
    until("the replacement has begun", WITHIN, replacement).await;
    let mut ticks = tokio::time::interval(WITHIN / 60);
    for _ in 0..5 {
        ticks.tick().await;
        orders.client.append(&orders.topic).records([Record::new("later", 0)]).await.unwrap();
    }
    orders.client.trim(&orders.topic, 0, 32).await.unwrap();
    crate::wait_until_idle(&orders.client).await;
    let mut consumer = orders.client.consumer(&orders.topic).from(quorate::Position::First).build().await.unwrap();
    assert_eq!(consumer.poll(WITHIN).await.unwrap()[0].record.value.as_deref(), Some(&b"later"[..]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_damaged_state_of_a_coordinator_is_found_and_repaired() {
    if is_real_time() {
        return;
    }
    let mut orders = Orders::start().await;
    let client = orders.client.clone();
    let group = Name::parse("billing").unwrap();
    orders.fill().await;
    let id = PartitionId { topic: client.topic(&orders.topic).await.unwrap().id, index: 0 };
    for offset in 1..=32 {
        client.reset_group(&group, &[(id, Some(offset))]).await.unwrap();
    }
    let written = async || {
        let partitions = client.topic(&TopicName::consumer_groups()).await.unwrap().partitions;
        partitions.into_iter().find(|partition| partition.high_watermark >= 32).ok_or(String::new())
    };
    let partition = until("the coordinator is known", WITHIN, written).await;
    let leader = partition.leader.unwrap().0 as usize - 1;
    let node = &orders.cluster.nodes[leader];
    let active = orders.segments(&partition, leader).remove(0);
    node.alter_file(&active, |bytes| bytes[2_000..2_200].fill(7)).unwrap();
    let is_repaired = async || match node.disk().unwrap().bytes(&active)[2_000..2_200] == [7; 200] {
        true => Err(node.log_tail()),
        false => Ok(()),
    };
    until("the active segment is repaired", 2 * WITHIN, is_repaired).await;
    orders.cluster.nodes[leader].kill_9();
    orders.cluster.nodes[leader].start();
    wait_until_healthy(&client).await;
    assert!(format!("{:?}", client.group(&group).await.unwrap()).contains("offset: 32"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scrubber_skips_young_segments_but_none_from_before_a_restart() {
    if is_real_time() {
        return;
    }
    let mut orders = Orders::scrubbed_every("1day").await;
    orders.fill().await;
    orders.assert_whole().await;
    let partition = orders.partition().await;
    let young = orders.segments(&partition, 0);
    let restarted = orders.segments(&partition, 1);
    orders.cluster.nodes[1].stop().await;
    orders.cluster.nodes[1].start();
    let evicted =
        |index: usize, segments: &[PathBuf]| orders.cluster.nodes[index].disk().unwrap().bytes_given_up(&segments[0]);
    let before = (evicted(0, &young), evicted(1, &restarted));
    let is_scrubbed = async || (evicted(1, &restarted) > before.1).then_some(()).ok_or_else(String::new);
    until("the restarted node, whose pass is the later one, has read it", 2 * WITHIN, is_scrubbed).await;
    assert_eq!(evicted(0, &young), before.0);
}
