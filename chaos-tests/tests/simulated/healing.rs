//! Self-healing in cases that the lasting faults of the simulation do not have.

use std::time::Duration;

use quorate::{Client, Compression, Departure, NodeId, NodeState, ProducerRecord, Record, TopicConfig, TopicName};
use quorate_chaos_tests::harness::{
    Cluster, Node, NodeKind, WayIn, Writers, assert_exactly_once, connect, create_topic, until, wait_until_healthy,
};
use quorate_chaos_tests::{
    node_faults::NodeFaults,
    proxy::{Link, Rule},
};
use tokio::time::sleep;

use crate::{WITHIN, is_real_time, sleep_past_journal_syncs, wait_for_state, wait_until_idle};

async fn start() -> (Cluster, Client, TopicName) {
    let cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 3).await;
    (cluster, client, topic)
}

pub(crate) async fn wait_for_condition(client: &Client, text: &str) {
    let reported = async || match client.conditions().await {
        Ok(conditions) if conditions.iter().any(|condition| condition.message.contains(text)) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until(text, WITHIN, reported).await;
}

fn restart_with_damage(node: &mut Node) {
    node.kill_9();
    node.alter_file(&node.data_dir.join("journal/current"), |bytes| bytes[10] ^= 1).unwrap();
    node.start();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_node_rejoins_once_a_day_and_never_abandons_a_sole_replica() {
    let (mut cluster, client, topic) = start().await;
    let single = "single".parse().unwrap();
    let config = TopicConfig { partitions: 3, replication_factor: 1, ..TopicConfig::default() };
    client.create_topic(&single, config).await.unwrap();
    let journal = Writers::run(&cluster, &topic, 0, 1, 3).await;
    restart_with_damage(&mut cluster.nodes[2]);
    wait_for_condition(&client, "of single has no intact majority without it").await;
    cluster.nodes[2].probe("/livez").await.unwrap();
    let error = cluster.nodes[2].probe("/readyz").await.unwrap_err();
    assert!(error.starts_with("responds: "), "{error}");
    client.delete_topic(&single).await.unwrap();
    wait_for_state(&client, 4, NodeState::Up).await;
    wait_until_idle(&client).await;
    wait_until_healthy(&client).await;
    restart_with_damage(&mut cluster.nodes[2]);
    wait_for_condition(&client, "already rejoined in the last 24 hours").await;
    // The same damage undoes itself, and the refused node has changed nothing.
    restart_with_damage(&mut cluster.nodes[2]);
    wait_until_healthy(&client).await;
    assert_exactly_once("a node has rejoined", &cluster, &topic, &journal).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_hung_disk_of_an_idle_node_is_named() {
    if is_real_time() {
        return;
    }
    let (cluster, client, _) = start().await;
    sleep_past_journal_syncs().await;
    cluster.nodes[1].hold_sync(true);
    wait_for_condition(&client, &format!("its disk hangs: a call to sync {}", cluster.nodes[1].data_dir.display()))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_node_regains_leadership_while_topics_come_and_go() {
    let (mut cluster, client, topic) = start().await;
    cluster.nodes[2].stop().await;
    cluster.nodes[2].start();
    let leads = async || {
        let temporary = cluster.create_topic(&client, "temporary", 1).await;
        sleep(Duration::from_secs(1)).await;
        client.delete_topic(&temporary).await.unwrap();
        let partitions = client.topic(&topic).await.unwrap().partitions;
        partitions.iter().find(|of| of.leader == Some(NodeId(3))).map(drop).ok_or_else(|| format!("{partitions:?}"))
    };
    until("node 3 leads", WITHIN, leads).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_partition_gets_a_leader_although_its_first_candidate_never_returns() {
    let (mut cluster, client, _) = start().await;
    let victim = client.cluster_info().await.unwrap().metadata_leader.unwrap().0 % 3 + 1;
    let client = connect(&cluster.nodes[victim as usize % 3].client_address(), WITHIN).await;
    // The others vote for it after one delay, and their votes would arrive after another.
    let delay = Duration::from_millis(200);
    cluster.links.install(1, (1..=3).map(|from| (Link { from, to: victim }, Rule::Delay(delay))).collect());
    let kill = async {
        sleep(delay * 3 / 2).await;
        cluster.nodes[victim as usize - 1].kill_9();
    };
    let name = "new".parse().unwrap();
    let config = TopicConfig { partitions: 3, ..TopicConfig::default() };
    tokio::join!(create_topic(&client, &name, config), kill).0.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn split_votes_end_although_all_disks_are_slow() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let victim = cluster.client().await.cluster_info().await.unwrap().metadata_leader.unwrap().0 % 3 + 1;
    let client = connect(&cluster.nodes[victim as usize % 3].client_address(), WITHIN).await;
    let topic = cluster.create_topic(&client, "orders", 12).await;
    wait_until_healthy(&client).await;
    let slow = NodeFaults { sync_delay_ms: 900, ..NodeFaults::default() };
    cluster.nodes.iter().for_each(|node| node.set_faults(slow).unwrap());
    cluster.nodes[victim as usize - 1].kill_9();
    let is_led = async || {
        let partitions = client.topic(&topic).await.map_err(|error| error.to_string())?.partitions;
        let unled = partitions.iter().find(|of| of.leader.is_none_or(|leader| leader.0 == victim));
        unled.map_or(Ok(()), |partition| Err(format!("{partition:?}")))
    };
    until("all partitions have a leader", WITHIN, is_led).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn disks_that_are_lost_one_at_a_time_need_no_operator() {
    let mut cluster = Cluster::start_with(NodeKind::Simulated, 3, &[("QUORATE_HEALING__REBUILD_AFTER", "10s")]).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 2).await;
    let journal = Writers::run(&cluster, &topic, 0, 1, 2).await;
    for (lost, successor) in [(2, 4), (1, 5), (0, 6)] {
        cluster.nodes[lost].kill_9();
        cluster.nodes[lost].wipe().unwrap();
        cluster.nodes[lost].start();
        wait_for_state(&client, successor, NodeState::Up).await;
        let healed = async || match client.cluster_info().await {
            Ok(info) if info.problems().is_empty() && info.nodes.iter().all(|node| node.metadata_voter) => Ok(()),
            other => Err(format!("{other:?}")),
        };
        until("the successor has replaced the lost node", WITHIN, healed).await;
    }
    assert_exactly_once("all disks were replaced", &cluster, &topic, &journal).await;
}

/// The node may only lack its volume. Mounting that would hide the replicas that it has received meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_at_the_address_of_another_gets_no_sole_replica() {
    let mut cluster = Cluster::start_with(NodeKind::Simulated, 3, &[("QUORATE_HEALING__REBUILD_AFTER", "10s")]).await;
    let client = cluster.client().await;
    let config = TopicConfig { partitions: 6, replication_factor: 1, ..TopicConfig::default() };
    create_topic(&client, &"single".parse().unwrap(), config.clone()).await.unwrap();
    cluster.create_topic(&client, "orders", 1).await;
    cluster.nodes[2].kill_9();
    cluster.nodes[2].wipe().unwrap();
    cluster.nodes[2].start();
    wait_for_condition(&client, "their partitions have no majority without it").await;
    assert_eq!(client.tasks().await.unwrap().awaited, [NodeId(3)]);
    let nodes = client.cluster_info().await.unwrap().nodes;
    assert_eq!(Vec::from_iter(nodes.iter().map(|node| node.replica_count)), [3, 3, 2, 1]);
    create_topic(&client, &"later".parse().unwrap(), config).await.unwrap();
    let nodes = client.cluster_info().await.unwrap().nodes;
    assert_eq!(Vec::from_iter(nodes.iter().map(|node| node.replica_count)), [6, 6, 2, 1]);

    cluster.start_another(WayIn::Join(cluster.nodes[0].peer_address()));
    wait_for_state(&client, 5, NodeState::Up).await;
    client.remove_node(NodeId(2), Some(Departure::Serving)).await.unwrap();
    let replica_counts = async || {
        let nodes = client.cluster_info().await.map_err(|error| error.to_string())?.nodes;
        let counts = Vec::from_iter(nodes.iter().map(|node| (node.id.0, node.replica_count)));
        if counts.iter().any(|(node, _)| *node == 2) { Err(format!("{counts:?}")) } else { Ok(counts) }
    };
    let counts = until("node 2 is removed", WITHIN, replica_counts).await;
    assert!(counts.contains(&(4, 1)), "{counts:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_node_reads_its_data_again() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    client.healing(quorate::HealingRequest::Pause(Duration::from_secs(3600))).await.unwrap();
    let node = &mut cluster.nodes[2];
    restart_with_damage(node);
    wait_for_condition(&client, "cannot rejoin yet").await;
    node.alter_file(&node.data_dir.join("journal/current"), |bytes| bytes[10] ^= 1).unwrap();
    quorate_chaos_tests::harness::all_up(&cluster.nodes, 2 * WITHIN).await.unwrap();
    wait_for_state(&client, 3, NodeState::Up).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_corrupt_store_exits_only_for_a_rejoin_that_will_be_granted() {
    let (mut cluster, client, topic) = start().await;
    client.healing(quorate::HealingRequest::Pause(Duration::from_secs(20))).await.unwrap();
    cluster.wait_until_replicas_agree(&client, &topic).await;
    cluster.nodes[2].set_faults(NodeFaults { store_is_corrupt: true, ..NodeFaults::default() }).unwrap();
    let others = connect(&cluster.nodes[0].client_address(), WITHIN).await;
    // The node must apply this, and so write to its store.
    cluster.create_topic(&others, "later", 1).await;
    wait_for_condition(&others, "then restart this node if it is still running").await;
    assert!(cluster.nodes[2].unexpected_exit().is_none());
    assert_eq!(cluster.nodes[2].exited(WITHIN).await.code(), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_being_removed_does_not_exit_for_a_rejoin() {
    if is_real_time() {
        return;
    }
    // The limit makes the removal last, because the restart below leaves many entries to be read from disk.
    let settings = [("QUORATE_RAFT__CATCH_UP_BYTES_PER_SECOND", "64KiB")];
    let mut cluster = Cluster::start_with(NodeKind::Simulated, 3, &settings).await;
    let client = connect(&cluster.nodes[0].client_address(), WITHIN).await;
    let topic = cluster.create_topic(&client, "orders", 1).await;
    let producer = client.producer(&topic).compression(Compression::None).build().await.unwrap();
    for _ in 0..150 {
        let record = Record::new(vec![7; 16 << 10], 0);
        producer.send(ProducerRecord { partition: Some(0), record }).await.unwrap().await.unwrap();
    }
    cluster.wait_until_replicas_agree(&client, &topic).await;
    for node in &mut cluster.nodes {
        node.stop().await;
        node.start();
    }
    cluster.start_another(WayIn::Join(cluster.nodes[0].peer_address()));
    cluster.wait_until_up().await;
    client.remove_node(NodeId(3), Some(Departure::Serving)).await.unwrap();
    let leaving = connect(&cluster.nodes[2].client_address(), WITHIN).await;
    let knows_of_removal = async || match leaving.cluster_info().await {
        Ok(info) if info.answered_by == NodeId(3) && info.nodes[2].leaving.is_some() => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("node 3 knows of its removal", WITHIN, knows_of_removal).await;

    cluster.nodes[2].set_faults(NodeFaults { store_is_corrupt: true, ..NodeFaults::default() }).unwrap();
    cluster.create_topic(&client, "later", 1).await;
    cluster.nodes[2].exited(4 * WITHIN).await;
    let log = cluster.nodes[2].log();
    assert!(log.contains("Corruption") && !log.contains("rejoins the cluster"), "{}", cluster.nodes[2].log_tail());
}

fn mount_logs_of_node_2(node: &Node) {
    let logs = node.data_dir.join("replicas");
    let stamp = node.files().list(&logs).unwrap().into_iter().find(|name| name.ends_with(".stamp")).unwrap();
    let disk = node.disk().unwrap().vfs();
    disk.rename(&logs.join(&stamp), &logs.join(stamp.replacen("-3-", "-2-", 1))).unwrap();
    disk.sync_directory(&logs).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_admitted_does_not_set_aside_the_logs_of_another() {
    if is_real_time() {
        return;
    }
    let (mut cluster, client, _) = start().await;
    client.healing(quorate::HealingRequest::Pause(Duration::from_secs(20))).await.unwrap();
    let node = &mut cluster.nodes[2];
    restart_with_damage(node);
    wait_for_condition(&client, "cannot rejoin yet").await;
    // It exits after its admission, because it cannot set its files aside.
    node.set_faults(NodeFaults { writes_fail: true, ..NodeFaults::default() }).unwrap();
    node.exited(WITHIN).await;
    node.set_faults(NodeFaults::default()).unwrap();
    mount_logs_of_node_2(node);
    node.start();
    assert!(!node.exited(WITHIN).await.success());
    assert!(node.log_tail().contains("and node 2, but this is node 3"), "{}", node.log_tail());
    assert!(!node.log().contains("set the corrupt data aside"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_node_does_not_rejoin_with_the_directory_of_another() {
    if is_real_time() {
        return;
    }
    let (mut cluster, client, _) = start().await;
    let node = &mut cluster.nodes[2];
    node.stop().await;
    mount_logs_of_node_2(node);
    node.set_faults(NodeFaults { store_is_corrupt: true, ..NodeFaults::default() }).unwrap();
    node.start();
    assert!(!node.exited(WITHIN).await.success());
    assert!(node.log().contains("and node 2, but this is node 3"), "{}", node.log_tail());
    assert_eq!(client.cluster_info().await.unwrap().nodes.len(), 3);
}
