//! Nodes are added and removed while producers and a consumer keep running.

use std::{
    collections::BTreeMap,
    fs,
    net::TcpStream,
    time::{Duration, Instant},
};

use quorate::{Client, ClusterInfo, Name, NodeId, NodeState, ProducerRecord, Record, TopicConfig, TopicName};
use quorate_chaos_tests::harness::{
    Cluster, Journal, Node, NodeKind, Reader, WayIn, Writers, alone, consume_all, recommended, until,
};

use crate::{assert_exactly_once, show};

const PARTITIONS: u32 = 6;
const WITHIN: Duration = Duration::from_secs(30);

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
        let took = self.writers.wait_for_acknowledged(Instant::now(), PARTITIONS, 30).await;
        show("30 more records acknowledged on each partition", took);
    }

    async fn finish(self, cluster: &Cluster) -> Journal {
        self.goes_on().await;
        let journal = self.writers.stop().await;
        let summary = self.reader.finish("the whole time", &journal).await;
        println!("read along: {} records", summary.records);
        assert_exactly_once("afterwards", cluster, &self.topic, &journal).await;
        journal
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

/// Runs a command, which must succeed, and returns its output.
async fn run(cluster: &Cluster, arguments: &[&str]) -> String {
    let ran = cluster.cli().run(arguments, b"").await;
    assert_eq!(ran.code, Some(0), "{ran:?}");
    show(&ran.command, ran.took);
    String::from_utf8(ran.stdout).unwrap()
}

/// Starts a standby node and adds it. It must get a new id.
async fn add(cluster: &mut Cluster) {
    let index = cluster.start_another(WayIn::Standby);
    let address = cluster.nodes[index].peer_address();
    let waits = async || match cluster.nodes[index].log() {
        log if log.contains("waiting to be added") => Ok(log),
        log => Err(log),
    };
    let (log, _) = until("the node waits to be added", WITHIN, waits).await;
    let said = run(cluster, &recommended(&log, "node add")).await;
    let expected = format!("node {} at {address} is part of the cluster and has ", index + 1);
    assert!(said.starts_with(&expected), "{said}");
}

async fn remove(cluster: &mut Cluster, id: usize) {
    let said = run(cluster, &["node", "remove", &id.to_string()]).await;
    assert!(said.starts_with(&format!("node {id} was removed from the cluster")), "{said}");
    let status = cluster.nodes[id - 1].exited(WITHIN).await;
    assert!(status.success(), "{status}: {}", cluster.nodes[id - 1].log_tail());
    assert!(cluster.nodes[id - 1].log().contains("was removed from the cluster"));
}

async fn wait_until_voters(cluster: &Cluster, expected: &[u64]) {
    let looked = until("the voters of the metadata", WITHIN, async || match voters(&info(cluster).await) {
        now if now == expected => Ok(()),
        now => Err(format!("{now:?}")),
    });
    show(&format!("the metadata is voted on by {expected:?}"), looked.await.1);
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_become_five_and_then_three_others() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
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
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let (client, group) = (cluster.client().await, Name::parse("billing").unwrap());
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

    let lower = ["topic", "alter", "_quorate/consumer-groups", "--replication-factor", "2"];
    let lowered = cluster.cli().run(&lower, b"").await;
    // The command can finish before the cluster undoes the change, but it must not wait forever.
    assert!(lowered.code == Some(0) || lowered.stderr.contains("to 3 again"), "{lowered:?}");
    until("the groups have three replicas again", WITHIN, async || has_replicas(&client, 3).await).await;

    // The user's topic needs three nodes. The message names only this topic.
    let refused = cluster.cli().refused(1, &["node", "remove", "3"], b"").await;
    assert!(refused.contains("replication factor of orders;"), "{refused}");
    run(&cluster, &recommended(&refused, "topic alter")).await;
    remove(&mut cluster, 3).await;
    let client = cluster.client().await;
    has_replicas(&client, 2).await.unwrap();
    assert_eq!(committed(&client, &group).await, 10);
    append(5).await;
    read_as_group(&client, &group, &topic, 5).await;

    add(&mut cluster).await;
    let client = cluster.client().await;
    let (_, took) = until("three replicas again", WITHIN, async || has_replicas(&client, 3).await).await;
    show("the groups have three replicas again", took);
    assert_eq!(committed(&client, &group).await, 15);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_leaves_though_the_first_choice_for_its_replicas_cannot_take_them() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 4).await;
    // While node 1 is down it gets no replicas. From then on it is the first choice for new ones.
    cluster.nodes[0].kill_9();
    let client = cluster.client().await;
    let down = async || match info(&cluster).await.nodes.iter().find(|node| node.id == NodeId(1)) {
        Some(node) if node.state == NodeState::Down => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("node 1 is down", WITHIN, down).await;
    let topic: TopicName = "orders".parse().unwrap();
    let config = TopicConfig { partitions: 3, replication_factor: 1, ..TopicConfig::default() };
    client.create_topic(&topic, config).await.unwrap();
    let producer = client.producer(&topic).build().await.unwrap();
    for partition in 0..3 {
        let record = ProducerRecord { partition: Some(partition), record: Record::new("one cup", 0) };
        producer.send(record).await.unwrap().await.unwrap();
    }
    // Put files where the directories of new replicas would go.
    let directory = cluster.nodes[0].data_dir.join("replicas");
    for replica in 8..99 {
        fs::write(directory.join(format!("replica-{replica}")), b"").unwrap();
    }
    cluster.nodes[0].start();
    cluster.wait_until_up().await;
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
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 4).await;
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
    let state_of = async |expected: NodeState| match info(&cluster).await.nodes.iter().find(|node| node.id == NodeId(4))
    {
        Some(node) if node.state == expected => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("node 4 is down", WITHIN, async || state_of(NodeState::Down).await).await;
    run(&cluster, &["node", "remove", "4", "--dead", "--wait", "0s"]).await;
    let told = async || match client.conditions().await.map_err(|error| error.to_string())?.as_slice() {
        [only] if only.kind == "removal_waits" && only.node == NodeId(4) => Ok(only.message.clone()),
        others => Err(format!("{others:?}")),
    };
    let (message, _) = until("it says what it waits for", WITHIN, told).await;
    assert!(message.contains("partitions of orders") && message.contains("remove 4 --cancel"), "{message}");
    assert_eq!(ids(&info(&cluster).await), [1, 2, 3, 4]);

    run(&cluster, &recommended(&message, "node remove")).await;
    cluster.nodes[3].start();
    cluster.wait_until_up().await;
    assert_eq!(consume_all(&cluster.client().await, &topic).await.len(), 4);
    until("nothing is left to be told", WITHIN, async || match client.conditions().await {
        Ok(conditions) if conditions.is_empty() => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_node_is_removed_and_comes_back_as_another() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 4).await;
    let traffic = Traffic::start(&cluster).await;
    let victim = crate::busiest_leader(&cluster.client().await, &traffic.topic).await;
    let id = victim + 1;
    let early = cluster.cli().run(&["node", "remove", &id.to_string(), "--dead"], b"").await;
    assert!(early.code == Some(1) && early.stderr.contains("it is not dead"), "{early:?}");
    cluster.nodes[victim].kill_9();
    let down = async || match info(&cluster).await.nodes.iter().find(|node| node.id.0 == id as u64) {
        Some(node) if node.state == NodeState::Down => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("the node is down", WITHIN, down).await;
    let hasty = cluster.cli().run(&["node", "remove", &id.to_string()], b"").await;
    assert!(hasty.code == Some(1) && hasty.stderr.contains("--dead"), "{hasty:?}");
    traffic.goes_on().await;

    let health = until("the health check names the last resort", WITHIN, async || {
        let said = String::from_utf8(cluster.cli().run(&["cluster", "health"], b"").await.stdout).unwrap();
        if said.contains("--dead") { Ok(said) } else { Err(said) }
    });
    run(&cluster, &recommended(&health.await.0, "node remove")).await;
    let left: Vec<u64> = (1..=4).filter(|node| *node != id as u64).collect();
    assert_eq!(ids(&info(&cluster).await), left);
    let client = cluster.client().await;
    let spread = replicas(&client, &traffic.topic).await;
    assert_eq!(spread, left.iter().map(|node| (*node, PARTITIONS as usize)).collect(), "all are rebuilt");
    wait_until_voters(&cluster, &left).await;
    traffic.goes_on().await;

    // With its old data the node is refused, and its log says what to do.
    cluster.nodes[victim].start();
    let status = cluster.nodes[victim].exited(WITHIN).await;
    let log = cluster.nodes[victim].log_tail();
    assert!(status.code() == Some(3) && log.contains("was removed from cluster") && log.contains("--join"), "{log}");
    // Without data it joins as a new node, with the same seeds as before.
    fs::remove_dir_all(&cluster.nodes[victim].data_dir).unwrap();
    cluster.nodes[victim].start();
    let back = async || match info(&cluster).await {
        info if ids(&info).contains(&5) && info.nodes.iter().all(|node| node.state == NodeState::Up) => Ok(()),
        info => Err(format!("{:?}", info.nodes)),
    };
    let ((), took) = until("the node is back", WITHIN, back).await;
    show("the wiped node is back with a new id", took);
    run(&cluster, &["cluster", "tasks", "--watch"]).await;
    let spread = replicas(&client, &traffic.topic).await;
    assert!(spread.len() == 4 && spread.values().all(|count| (4..=5).contains(count)), "{spread:?}");
    traffic.finish(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_its_disk_is_not_taken_for_the_leader_that_it_was() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let traffic = Traffic::start(&cluster).await;
    let victim = crate::busiest_leader(&cluster.client().await, &traffic.topic).await;
    cluster.nodes.iter_mut().for_each(Node::kill_9);
    fs::remove_dir_all(&cluster.nodes[victim].data_dir).unwrap();
    // The empty node listens before the others try to reach the node that had its address.
    cluster.nodes[victim].start();
    until("the empty node listens", WITHIN, async || {
        let listens = TcpStream::connect(cluster.nodes[victim].peer_address());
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
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let client = cluster.client().await;
    cluster.create_topic(&client, "orders", 1).await;
    let refused = cluster.cli().run(&["node", "remove", "2"], b"").await;
    assert!(refused.code == Some(1) && refused.stderr.contains("replication factor of orders"), "{refused:?}");
    // A node joins automatically, and then a removal is canceled.
    let seed = cluster.nodes[0].peer_address();
    cluster.start_another(WayIn::Join(seed));
    let joined = async || match info(&cluster).await.nodes.iter().find(|node| node.id == NodeId(4)) {
        Some(node) if node.state == NodeState::Up => Ok(()),
        other => Err(format!("{other:?}")),
    };
    until("node 4 is up", WITHIN, joined).await;
    run(&cluster, &["node", "remove", "2", "--wait", "0s"]).await;
    let said = run(&cluster, &["node", "remove", "2", "--cancel"]).await;
    assert_eq!(said, "node 2 remains in the cluster\n");
    run(&cluster, &["cluster", "tasks", "--watch"]).await;
    assert_eq!(ids(&info(&cluster).await), [1, 2, 3, 4]);
    // A node of another cluster cannot be added.
    let other = Cluster::start(NodeKind::Shipped, 1).await;
    let refused = cluster.cli().run(&["node", "add", &other.nodes[0].peer_address()], b"").await;
    assert!(refused.code == Some(1) && refused.stderr.contains("part of cluster"), "{refused:?}");
    let silent = cluster.cli().run(&["node", "add", "127.0.0.1:1", "--timeout", "3s"], b"").await;
    assert!(silent.code == Some(1) && silent.stderr.contains("--standby"), "{silent:?}");
}
