//! Nodes are added and removed while producers and a consumer keep running.

use std::{collections::BTreeMap, time::Duration};

use quorate::{
    Client, ClusterInfo, Departure, Name, NodeId, NodeState, ProducerRecord, Record, TopicAlteration, TopicConfig,
    TopicName,
};
use quorate_chaos_tests::harness::{
    Cluster, Node, NodeKind, Reader, WayIn, Writers, assert_exactly_once, consume_all, free_ports, until,
};
use quorate_faulty_vfs::{Fault, Filter, OperationKind};

use crate::{WITHIN, busiest_leader, wait_for_no_conditions, wait_for_state, wait_until_idle};

const PARTITIONS: u32 = 6;

/// Producers and a consumer of one topic, checked at the end.
struct Traffic {
    topic: TopicName,
    writers: Writers,
    reader: Reader,
}

impl Traffic {
    async fn start(cluster: &Cluster) -> Self {
        let topic = cluster.create_topic(&cluster.client().await, "orders", PARTITIONS).await;
        let writers = Writers::start(cluster, &topic, 0, 3, PARTITIONS).await;
        let reader = Reader::start(cluster, &topic).await;
        let traffic = Self { topic, writers, reader };
        traffic.goes_on().await;
        traffic
    }

    async fn goes_on(&self) {
        self.writers.wait_for_progress().await;
    }

    async fn finish(self, cluster: &Cluster) {
        self.goes_on().await;
        let journal = self.writers.stop().await;
        self.reader.finish("the whole time", &journal).await;
        assert_exactly_once("afterwards", cluster, &self.topic, &journal).await;
    }
}

/// The cluster as its running nodes see it.
async fn info(cluster: &Cluster) -> ClusterInfo {
    cluster.client().await.cluster_info().await.unwrap()
}

fn ids(info: &ClusterInfo) -> Vec<u64> {
    info.nodes.iter().map(|node| node.id.0).collect()
}

fn voters(info: &ClusterInfo) -> Vec<u64> {
    info.nodes.iter().filter(|node| node.metadata_voter).map(|node| node.id.0).collect()
}

async fn replicas(client: &Client, topic: &TopicName) -> BTreeMap<u64, usize> {
    let mut replicas = BTreeMap::new();
    for replica in client.topic(topic).await.unwrap().partitions.iter().flat_map(|partition| &partition.replicas) {
        *replicas.entry(replica.node.0).or_default() += 1;
    }
    replicas
}

/// Starts a standby node, adds it, and waits until it has its replicas. It must get a new id.
async fn add(cluster: &mut Cluster) {
    let client = cluster.client().await;
    let index = cluster.start_another(WayIn::Standby);
    let waits = async || match cluster.nodes[index].log() {
        log if log.contains("waiting to be added") => Ok(()),
        log => Err(log),
    };
    until("the node waits to be added", WITHIN, waits).await;
    let id = client.add_node(&cluster.nodes[index].peer_address().parse().unwrap()).await.unwrap();
    assert_eq!(id, NodeId(index as u64 + 1));
    wait_for_state(&client, id.0, NodeState::Up).await;
    wait_until_idle(&client).await;
}

/// Removes a node, and waits until it is unregistered.
async fn unregister(client: &Client, id: u64, departure: Departure) {
    // Each node decides independently when another is down, and the one that gets this request may be the last to do
    // so.
    let accepted = async || match client.remove_node(NodeId(id), Some(departure)).await {
        Err(error) if error.to_string().contains("it is not dead") => Err(error.to_string()),
        result => Ok(result),
    };
    until("the removal is accepted", WITHIN, accepted).await.unwrap();
    let gone = async || match client.cluster_info().await {
        Ok(info) if !ids(&info).contains(&id) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until(&format!("node {id} is removed"), WITHIN, gone).await;
}

/// Removes a running node, which must then exit.
async fn remove(cluster: &mut Cluster, id: u64) {
    unregister(&cluster.client().await, id, Departure::Serving).await;
    let node = &mut cluster.nodes[id as usize - 1];
    let status = node.exited(WITHIN).await;
    assert!(status.success(), "{status}: {}", node.log_tail());
}

/// Returns the message with which the removal of a node is rejected.
async fn rejected_removal(client: &Client, id: u64, departure: Departure) -> String {
    client.remove_node(NodeId(id), Some(departure)).await.unwrap_err().to_string()
}

async fn wait_until_voters(cluster: &Cluster, expected: &[u64]) {
    until("the voters of the metadata", WITHIN, async || match voters(&info(cluster).await) {
        now if now == expected => Ok(()),
        now => Err(format!("{now:?}")),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_become_five_and_then_three_others() {
    if crate::is_real_time() {
        return;
    }
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let traffic = Traffic::start(&cluster).await;
    add(&mut cluster).await;
    add(&mut cluster).await;
    wait_until_voters(&cluster, &[1, 2, 3, 4, 5]).await;
    let client = cluster.client().await;
    let spread = replicas(&client, &traffic.topic).await;
    assert!(spread.len() == 5 && spread.values().all(|count| (3..=4).contains(count)), "{spread:?}");
    traffic.goes_on().await;

    remove(&mut cluster, 1).await;
    remove(&mut cluster, 2).await;
    add(&mut cluster).await;
    remove(&mut cluster, 3).await;
    wait_until_voters(&cluster, &[4, 5, 6]).await;
    assert_eq!(ids(&info(&cluster).await), [4, 5, 6]);
    let client = cluster.client().await;
    let spread = replicas(&client, &traffic.topic).await;
    assert_eq!(spread, [4, 5, 6].map(|node| (node, PARTITIONS as usize)).into());
    let topic = traffic.topic.clone();
    traffic.finish(&cluster).await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    // The cluster continues without its founding nodes, even when all others restart.
    for id in [4, 5, 6] {
        cluster.nodes[id - 1].stop().await;
    }
    for id in [4, 5, 6] {
        cluster.nodes[id - 1].start();
    }
    cluster.wait_until_replicas_agree(&client, &topic).await;
}

/// Reads `count` more records as a member of a group, and commits its position.
async fn read_as_group(client: &Client, group: &Name, topic: &TopicName, count: usize) {
    let mut member = client.group_consumer(group, [topic.clone()]).build().await.unwrap();
    let mut polled = 0;
    while polled < count {
        polled += member.poll(Duration::from_secs(1)).await.unwrap().len();
    }
    member.commit().await.unwrap();
    member.close().await.unwrap();
}

async fn committed(client: &Client, group: &Name) -> u64 {
    client.group(group).await.unwrap().committed.iter().map(|(_, at)| at.offset).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_topic_of_the_consumer_groups_follows_the_size_of_the_cluster() {
    if crate::is_real_time() {
        return;
    }
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let group = Name::parse("billing").unwrap();
    let topic = cluster.create_topic(&client, "orders", 2).await;
    let producer = client.producer(&topic).build().await.unwrap();
    let append = async |count: u32| {
        for value in 0..count {
            let record = Record::new(value.to_string(), 0).into();
            producer.send(record).await.unwrap().await.unwrap();
        }
    };
    append(10).await;
    read_as_group(&client, &group, &topic, 10).await;
    let internal = TopicName::consumer_groups();
    let has_replicas = async |client: &Client, count: usize| {
        let partitions = client.topic(&internal).await.map_err(|error| error.to_string())?.partitions;
        match partitions.iter().all(|partition| partition.replicas.len() == count && partition.leader.is_some()) {
            true => Ok(()),
            false => Err(format!("{partitions:?}")),
        }
    };
    // The group has waited for the leader of its own partition only.
    until("all partitions of the groups have leaders", WITHIN, async || has_replicas(&client, 3).await).await;

    let two_replicas = TopicAlteration::default().replication_factor(2);
    client.alter_topic(&internal, &two_replicas).await.unwrap();
    let raised = async || match client.topic(&internal).await.map(|info| info.config.replication_factor) {
        Ok(3) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("the cluster has undone the change", WITHIN, raised).await;
    wait_until_idle(&client).await;
    until("the groups have three replicas again", WITHIN, async || has_replicas(&client, 3).await).await;

    // The user's topic needs three nodes. The message names only this topic.
    let refused = rejected_removal(&client, 3, Departure::Serving).await;
    assert!(refused.contains("replication factor of orders;"), "{refused}");
    client.alter_topic(&topic, &two_replicas).await.unwrap();
    remove(&mut cluster, 3).await;
    let client = cluster.client().await;
    has_replicas(&client, 2).await.unwrap();
    assert_eq!(committed(&client, &group).await, 10);
    append(5).await;
    read_as_group(&client, &group, &topic, 5).await;

    add(&mut cluster).await;
    let client = cluster.client().await;
    until("three replicas again", WITHIN, async || has_replicas(&client, 3).await).await;
    assert_eq!(committed(&client, &group).await, 15);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_leaves_though_the_first_choice_for_its_replicas_cannot_take_them() {
    if crate::is_real_time() {
        return;
    }
    let mut cluster = Cluster::start(NodeKind::Simulated, 4).await;
    // While node 1 is down it gets no replicas. From then on it is the first choice for new ones.
    cluster.nodes[0].kill_9();
    let client = cluster.client().await;
    wait_for_state(&client, 1, NodeState::Down).await;
    let topic: TopicName = "orders".parse().unwrap();
    let config = TopicConfig { partitions: 3, replication_factor: 1, ..TopicConfig::default() };
    client.create_topic(&topic, config).await.unwrap();
    let producer = client.producer(&topic).build().await.unwrap();
    for partition in 0..3 {
        let record = ProducerRecord { partition: Some(partition), record: Record::new("one cup", 0) };
        producer.send(record).await.unwrap().await.unwrap();
    }
    cluster.nodes[0].start();
    cluster.wait_until_up().await;
    cluster.nodes[0].disk().unwrap().inject(Filter::on(OperationKind::CreateDirectory), Fault::Broken);
    remove(&mut cluster, 4).await;
    let log = cluster.nodes.iter().map(Node::log).collect::<String>();
    assert!(log.contains("a new replica cannot be used"), "node 1 was not asked");
    let client = cluster.client().await;
    let spread = replicas(&client, &topic).await;
    assert!(spread.len() == 2 && !spread.contains_key(&1), "{spread:?}");
    assert_eq!(consume_all(&client, &topic).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_given_up_with_the_only_replica_of_a_partition_may_come_back() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 4).await;
    let client = cluster.client().await;
    let topic: TopicName = "orders".parse().unwrap();
    let config = TopicConfig { partitions: 4, replication_factor: 1, ..TopicConfig::default() };
    client.create_topic(&topic, config).await.unwrap();
    let producer = client.producer(&topic).build().await.unwrap();
    for partition in 0..4 {
        let record = ProducerRecord { partition: Some(partition), record: Record::new("one cup", 0) };
        producer.send(record).await.unwrap().await.unwrap();
    }
    cluster.nodes[3].kill_9();
    wait_for_state(&client, 4, NodeState::Down).await;
    client.remove_node(NodeId(4), Some(Departure::Dead)).await.unwrap();
    let told = async || match client.conditions().await.map_err(|error| error.to_string())?.as_slice() {
        [few, waits] if few.kind == "few_replicas" && waits.kind == "removal_waits" && waits.node == NodeId(4) => {
            Ok(waits.message.clone())
        }
        others => Err(format!("{others:?}")),
    };
    let message = until("it says what it waits for", WITHIN, told).await;
    assert!(message.contains("partitions of orders") && message.contains("remove 4 --cancel"), "{message}");
    assert_eq!(ids(&info(&cluster).await), [1, 2, 3, 4]);

    client.remove_node(NodeId(4), None).await.unwrap();
    // A node that has not applied the cancellation yet would tell node 4 that it was removed.
    for node in &cluster.nodes[..3] {
        let asked = quorate_chaos_tests::harness::connect(&node.client_address(), WITHIN).await;
        let has_applied = async || match asked.cluster_info().await.map_err(|error| error.to_string())? {
            info if info.nodes.iter().all(|node| node.leaving.is_none()) => Ok(()),
            info => Err(format!("{info:?}")),
        };
        until("the node has applied the cancellation", WITHIN, has_applied).await;
    }
    cluster.nodes[3].start();
    cluster.wait_until_up().await;
    assert_eq!(consume_all(&cluster.client().await, &topic).await.len(), 4);
    wait_for_no_conditions(&client).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_node_is_removed_and_comes_back_as_another() {
    if crate::is_real_time() {
        return;
    }
    let mut cluster = Cluster::start(NodeKind::Simulated, 4).await;
    let traffic = Traffic::start(&cluster).await;
    let victim = busiest_leader(&cluster.client().await, &traffic.topic).await;
    let client = cluster.client().await;
    let id = victim as u64 + 1;
    let early = rejected_removal(&client, id, Departure::Dead).await;
    assert!(early.contains("it is not dead"), "{early}");
    cluster.nodes[victim].kill_9();
    wait_for_state(&client, id, NodeState::Down).await;
    let hasty = rejected_removal(&client, id, Departure::Serving).await;
    assert!(hasty.contains("--dead"), "{hasty}");
    traffic.goes_on().await;

    unregister(&client, id, Departure::Dead).await;
    let left: Vec<u64> = (1..=4).filter(|node| *node != id).collect();
    assert_eq!(ids(&client.cluster_info().await.unwrap()), left);
    let spread = replicas(&client, &traffic.topic).await;
    assert_eq!(spread, left.iter().map(|node| (*node, PARTITIONS as usize)).collect(), "all are rebuilt");
    wait_until_voters(&cluster, &left).await;
    traffic.goes_on().await;

    // With its old data the node is refused, and its log says what to do.
    cluster.nodes[victim].start();
    let status = cluster.nodes[victim].exited(WITHIN).await;
    let log = cluster.nodes[victim].log_tail();
    assert!(!status.success() && log.contains("was removed from cluster") && log.contains("--join"), "{log}");
    // Without data it joins as a new node, with the same seeds as before.
    cluster.nodes[victim].wipe().unwrap();
    cluster.nodes[victim].start();
    let back = async || match info(&cluster).await {
        info if ids(&info).contains(&5) && info.nodes.iter().all(|node| node.state == NodeState::Up) => Ok(()),
        info => Err(format!("{:?}", info.nodes)),
    };
    until("the node is back", WITHIN, back).await;
    wait_until_idle(&client).await;
    let spread = replicas(&client, &traffic.topic).await;
    assert!(spread.len() == 4 && spread.values().all(|count| (4..=5).contains(count)), "{spread:?}");
    traffic.finish(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_its_disk_is_not_taken_for_the_leader_that_it_was() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let traffic = Traffic::start(&cluster).await;
    let victim = busiest_leader(&cluster.client().await, &traffic.topic).await;
    cluster.nodes.iter_mut().for_each(Node::kill_9);
    cluster.nodes[victim].wipe().unwrap();
    // The empty node listens before the others try to reach the node that had its address.
    cluster.nodes[victim].start();
    until("the empty node listens", WITHIN, async || {
        let listens = tokio::net::TcpStream::connect(cluster.nodes[victim].peer_address()).await;
        listens.map(drop).map_err(|error| error.to_string())
    })
    .await;
    for other in (0..3).filter(|node| *node != victim) {
        cluster.nodes[other].start();
    }
    traffic.goes_on().await;
    traffic.finish(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_others_could_not_do_without_stays() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    cluster.create_topic(&client, "orders", 1).await;
    let refused = rejected_removal(&client, 2, Departure::Serving).await;
    assert!(refused.contains("replication factor of orders"), "{refused}");
    // A node joins automatically, and then a removal is canceled.
    let seed = cluster.nodes[0].peer_address();
    cluster.start_another(WayIn::Join(seed));
    wait_for_state(&client, 4, NodeState::Up).await;
    client.remove_node(NodeId(2), Some(Departure::Serving)).await.unwrap();
    client.remove_node(NodeId(2), None).await.unwrap();
    wait_until_idle(&client).await;
    assert_eq!(ids(&info(&cluster).await), [1, 2, 3, 4]);
    // A node of another cluster cannot be added.
    let other = Cluster::start(NodeKind::Simulated, 1).await;
    let rejected = async |address: String| client.add_node(&address.parse().unwrap()).await.unwrap_err().to_string();
    let foreign = rejected(other.nodes[0].peer_address()).await;
    assert!(foreign.contains("part of cluster"), "{foreign}");
    let silent = rejected(format!("127.0.0.1:{}", free_ports(1)[0])).await;
    assert!(silent.contains("--standby"), "{silent}");
}
