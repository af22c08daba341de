//! A node is drained for maintenance and leads again afterwards.

use std::time::Duration;

use quorate::{Client, NodeId, NodeInfo, ProducerRecord, Record, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind, assert_exactly_once, until};
use quorate_faulty_vfs::SplitMix64;

use crate::{WITHIN, busiest_leader, wait_for_no_conditions};

const PARTITIONS: u32 = 6;

async fn nodes(client: &Client) -> (Vec<NodeInfo>, Option<NodeId>) {
    let info = client.cluster_info().await.unwrap();
    (info.nodes, info.metadata_leader)
}

/// Returns a drained node if it leads neither a partition nor the metadata.
async fn leads_nothing(client: &Client, id: NodeId) -> Result<NodeInfo, String> {
    let (nodes, metadata_leader) = nodes(client).await;
    let node = nodes.into_iter().find(|node| node.id == id).unwrap();
    let nothing = node.drained && node.leader_count == 0 && metadata_leader != Some(id);
    if nothing { Ok(node) } else { Err(format!("{node:?}, the metadata is led by {metadata_leader:?}")) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drained_node_leads_nothing_until_it_is_undrained() {
    let (mut cluster, client, topic, writers) = crate::cluster_under_load(PARTITIONS).await;
    writers.wait_for_progress().await;
    let victim = busiest_leader(&client, &topic).await;
    let id = NodeId(victim as u64 + 1);

    client.drain_node(id, true).await.unwrap();
    until("the node leads nothing", WITHIN, async || leads_nothing(&client, id).await).await;
    writers.wait_for_progress().await;

    cluster.nodes[victim].stop().await;
    cluster.nodes[victim].settings.push(("QUORATE_RACK".to_owned(), "cellar".to_owned()));
    cluster.nodes[victim].start();
    cluster.wait_until_up().await;
    // The node reports its address and rack a moment after it is up.
    let in_its_rack = async || {
        let node = leads_nothing(&client, id).await?;
        let rack = node.rack.map(|rack| rack.to_string());
        if rack.as_deref() == Some("cellar") { Ok(()) } else { Err(format!("its rack is {rack:?}")) }
    };
    until("the node leads nothing and is in its rack after its restart", WITHIN, in_its_rack).await;

    client.drain_node(id, false).await.unwrap();
    let even = async || {
        let (nodes, _) = nodes(&client).await;
        let leads: Vec<u32> = nodes.iter().map(|node| node.leader_count).collect();
        if leads == [2, 2, 2] { Ok(()) } else { Err(format!("{leads:?}")) }
    };
    until("all nodes lead alike", WITHIN, even).await;
    let journal = writers.stop().await;
    assert_exactly_once("after a drain, a restart and its end", &cluster, &topic, &journal).await;

    let said = client.drain_node(NodeId(9), true).await.unwrap_err().to_string();
    assert!(said.contains("node 9 is not registered"), "{said}");
}

/// The leader of each partition of the topic.
async fn leaders(client: &Client, topic: &TopicName) -> Result<Vec<u64>, String> {
    let partitions = client.topic(topic).await.map_err(|error| error.to_string())?.partitions;
    Ok(partitions.iter().map(|partition| partition.leader.map_or(0, |node| node.0)).collect())
}

/// Returns true if a node lacks records that others have.
async fn lags(client: &Client, topic: &TopicName, node: u64) -> bool {
    let partitions = client.topic(topic).await.unwrap().partitions;
    partitions.iter().any(|partition| {
        let end = partition.replicas.iter().map(|replica| replica.log_end_offset).max();
        partition.replicas.iter().any(|replica| replica.node == NodeId(node) && Some(replica.log_end_offset) < end)
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_goes_past_what_lags_and_says_what_it_waits_for() {
    // Node 3 misses some records and catches up slowly.
    let settings = [("QUORATE_RAFT__CATCH_UP_BYTES_PER_SECOND", "768KiB"), ("QUORATE_LOG__TAIL_CACHE_BYTES", "4MiB")];
    let mut cluster = Cluster::start_with(NodeKind::Simulated, 3, &settings).await;
    let topic = cluster.create_topic(&cluster.client().await, "orders", PARTITIONS).await;
    cluster.nodes[2].kill_9();
    let client = cluster.client().await;
    let producer = client.producer(&topic).build().await.unwrap();
    let mut random = SplitMix64::new(7);
    for number in 0..5 * PARTITIONS {
        let value: Vec<u8> = (0..1 << 16).flat_map(|_| random.next_number().to_le_bytes()).collect();
        let record = ProducerRecord { partition: Some(number % PARTITIONS), record: Record::new(value, 0) };
        producer.send(record).await.unwrap().await.unwrap();
    }
    cluster.nodes[2].start();
    cluster.wait_until_up().await;

    // Partitions that node 2 can lead do not wait for node 3.
    client.drain_node(NodeId(1), true).await.unwrap();
    until("node 1 leads nothing", WITHIN, async || leads_nothing(&client, NodeId(1)).await).await;
    assert!(lags(&client, &topic, 3).await, "it was to lag all the while");
    // Node 3 may have caught up with some partitions meanwhile, and then is a valid successor for those.
    let successors = leaders(&client, &topic).await.unwrap();
    assert!(successors.iter().all(|node| [2, 3].contains(node)) && successors.contains(&2), "{successors:?}");

    // Now no other node can take over.
    cluster.nodes[0].kill_9();
    let client = cluster.client().await;
    client.drain_node(NodeId(2), true).await.unwrap();
    let told = async || {
        let conditions = client.conditions().await.map_err(|error| error.to_string())?;
        match conditions.iter().find(|condition| condition.kind == "still_leads" && condition.node == NodeId(2)) {
            Some(condition) if condition.message.contains("of orders (node 3 still lacks ") => Ok(()),
            _ => Err(format!("{conditions:?}")),
        }
    };
    until("it says what it waits for", Duration::from_secs(10), told).await;
    until("node 3 leads all", WITHIN, async || match leaders(&client, &topic).await? {
        leaders if leaders == [3; PARTITIONS as usize] => Ok(()),
        leaders => Err(format!("{leaders:?}")),
    })
    .await;
    wait_for_no_conditions(&client).await;
}
