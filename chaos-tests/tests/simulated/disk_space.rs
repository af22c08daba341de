//! Replicas leave disks that are filling up, and a disk that is full still serves reads.

use std::time::Duration;

use quorate::{Client, Compression, HealingRequest, NodeId, ProducerRecord, Record, TopicName};
use quorate_chaos_tests::harness::{Cluster, Node, NodeKind, WayIn, Writers, consume_all, until};
use quorate_cluster_config::limits::RESERVE_BYTES_DEFAULT;
use quorate_faulty_vfs::{Fault, Filter, OperationKind};

use crate::{WITHIN, healing::wait_for_condition, sleep_past_journal_syncs, wait_until_idle};

const PARTITIONS: u32 = 4;
const MIB: u64 = 1 << 20;

/// Starts three nodes, each with 2 MiB in each partition.
async fn start(rebuild_after: &str) -> (Cluster, Client, TopicName) {
    let cluster =
        Cluster::start_with(NodeKind::Simulated, 3, &[("QUORATE_HEALING__REBUILD_AFTER", rebuild_after)]).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", PARTITIONS).await;
    let producer = client.producer(&topic).compression(Compression::None).build().await.unwrap();
    for partition in (0..PARTITIONS).cycle().take(16) {
        let record = Record::new(vec![7; MIB as usize / 2], 1_700_000_000_000);
        producer.send(ProducerRecord { partition: Some(partition), record }).await.unwrap().await.unwrap();
    }
    cluster.wait_until_replicas_agree(&client, &topic).await;
    (cluster, client, topic)
}

fn leave_free(node: &Node, bytes: u64) {
    let disk = node.disk().unwrap();
    disk.set_capacity(Some(disk.bytes_used() + bytes));
}

async fn replicas_on(client: &Client, node: u64) -> u32 {
    client.cluster_info().await.unwrap().nodes.iter().find(|info| info.id == NodeId(node)).unwrap().replica_count
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_leave_a_disk_before_it_is_full() {
    let (mut cluster, client, topic) = start("10s").await;
    cluster.start_another(WayIn::Join(cluster.nodes[0].peer_address()));
    cluster.wait_until_up().await;
    wait_until_idle(&client).await;
    let is_deleted = async || (cluster.nodes[0].replica_directories().len() == 4).then_some(()).ok_or(String::new());
    until("node 1 has deleted a replica", WITHIN, is_deleted).await;
    cluster.nodes.iter().for_each(|node| leave_free(node, 2 * RESERVE_BYTES_DEFAULT));
    leave_free(&cluster.nodes[0], RESERVE_BYTES_DEFAULT + MIB);
    let has_left = async || match replicas_on(&client, 1).await {
        2 => Ok(()),
        count => Err(format!("{count} replicas")),
    };
    until("a replica has left node 1", WITHIN, has_left).await;
    assert_eq!(consume_all(&client, &topic).await.len(), 16);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_relieves_full_ones_even_without_healing() {
    let (mut cluster, client, topic) = start("off").await;
    cluster.nodes.iter().for_each(|node| leave_free(node, RESERVE_BYTES_DEFAULT - MIB / 2));
    wait_for_condition(&client, "disk").await;
    cluster.start_another(WayIn::Join(cluster.nodes[0].peer_address()));
    cluster.wait_until_up().await;
    wait_until_idle(&client).await;
    assert_eq!(replicas_on(&client, 4).await, 3);
    Writers::run(&cluster, &topic, 0, 1, PARTITIONS).await;
}

/// On a copy-on-write file system, even the blocks that a file has need space to be written.
#[tokio::test(flavor = "multi_thread")]
async fn records_are_readable_although_no_write_finds_space() {
    fill_all_disks_and_read(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_readable_although_a_change_of_the_metadata_finds_no_space() {
    fill_all_disks_and_read(true).await;
}

async fn fill_all_disks_and_read(changes_metadata: bool) {
    let cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 6).await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    let producer = client.producer(&topic).build().await.unwrap();
    let record = Record::new("not marked as durable yet", 1_700_000_000_000);
    producer.send(ProducerRecord { partition: Some(0), record }).await.unwrap().await.unwrap();
    if changes_metadata {
        // The failed write is then the first sign of a full disk, before the next measurement of the free space.
        cluster.nodes[1].disk().unwrap().inject(Filter::on(OperationKind::Write), Fault::Full);
        client.healing(HealingRequest::Pause(WITHIN)).await.unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    for node in cluster.nodes.iter().cycle().skip(2).take(3) {
        leave_free(node, 0);
        node.disk().unwrap().inject(Filter::on(OperationKind::Write), Fault::Full);
        // The first node reports its disk before the others.
        tokio::time::sleep(Duration::from_millis(400)).await;
    }
    sleep_past_journal_syncs().await;
    wait_for_condition(&client, "disk").await;
    assert_eq!(consume_all(&client, &topic).await.len(), 1);
}
