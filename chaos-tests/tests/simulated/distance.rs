//! Clusters whose nodes are far apart, with default settings.

use std::time::Duration;

use futures::future::join_all;
use quorate::{Client, Name, NodeId, NodeState, PartitionInfo, Record, TopicName};
use quorate_chaos_tests::{
    harness::{
        Cluster, NodeKind, WayIn, Writers, assert_exactly_once, connect, try_connect, until, wait_until_healthy,
    },
    proxy::{CLIENTS, Link, Rule},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{sleep, timeout},
};

use crate::{WITHIN, is_real_time, wait_for_state};

/// The longest supported round trip.
const ROUND_TRIP: Duration = Duration::from_millis(300);
/// The default timeout of a client.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Puts each of the `far` nodes at a distance from all `others`.
fn move_away(cluster: &Cluster, far: &[u64], others: &[u64]) {
    let links = far.iter().flat_map(|from| others.iter().map(|to| Link { from: *from, to: *to }));
    let links = links.filter(|link| link.from != link.to).flat_map(|link| [link, link.reversed()]);
    cluster.links.install(1, links.map(|link| (link, Rule::Delay(ROUND_TRIP / 2))).collect());
}

/// Starts three nodes that have never been near each other, or near their clients.
async fn distant_cluster() -> (Cluster, Client) {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    cluster.nodes.iter_mut().for_each(|node| node.kill_9());
    move_away(&cluster, &[1, 2, 3], &[CLIENTS, 1, 2, 3]);
    cluster.nodes.iter_mut().for_each(|node| node.start());
    let connected = async || try_connect(&cluster.servers(), TIMEOUT).await;
    let client = until("a node accepts clients", WITHIN, connected).await;
    wait_until_healthy(&client).await;
    (cluster, client)
}

async fn partitions(client: &Client, topic: &TopicName) -> Vec<PartitionInfo> {
    client.topic(topic).await.unwrap().partitions
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_appends_reads_and_groups_work_and_no_leader_changes() {
    if is_real_time() {
        return;
    }
    let (cluster, client) = distant_cluster().await;
    let topic = cluster.create_topic(&client, "orders", 3).await;
    let epochs = async || partitions(&client, &topic).await.iter().map(|of| of.leader_epoch).collect::<Vec<_>>();
    let first_epochs = epochs().await;
    let journal = Writers::run(&cluster, &topic, 0, 1, 3).await;
    assert_exactly_once("at a distance", &cluster, &topic, &journal).await;

    let group = Name::parse("billing").unwrap();
    let mut consumer = client.group_consumer(&group, [topic.clone()]).build().await.unwrap();
    let has_records = async || match consumer.poll(TIMEOUT).await.unwrap().is_empty() {
        true => Err("no records".to_owned()),
        false => Ok(()),
    };
    until("the group reads", WITHIN, has_records).await;
    consumer.commit().await.unwrap();
    consumer.close().await.unwrap();
    assert!(!client.group(&group).await.unwrap().committed.is_empty());
    assert_eq!(epochs().await, first_epochs);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_partitions_of_a_dead_node_each_need_one_election() {
    if is_real_time() {
        return;
    }
    let (mut cluster, client) = distant_cluster().await;
    let topic = cluster.create_topic(&client, "orders", 30).await;
    wait_until_healthy(&client).await;
    let before = partitions(&client, &topic).await;
    cluster.nodes[2].kill_9();

    let client = connect(&cluster.nodes[0].client_address(), TIMEOUT).await;
    let is_led = |partition: &PartitionInfo| partition.leader.is_some_and(|leader| leader != NodeId(3));
    let all_led = async || match partitions(&client, &topic).await {
        after if after.iter().all(is_led) => Ok(after),
        after => Err(format!("{after:?}")),
    };
    let after = until("all partitions have a leader", WITHIN, all_led).await;
    let terms: Vec<u64> = before.iter().zip(&after).map(|(old, new)| new.leader_epoch - old.leader_epoch).collect();
    let lost: Vec<u64> = before.iter().map(|partition| u64::from(!is_led(partition))).collect();
    assert!(lost.contains(&1));
    assert_eq!(terms, lost);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_joins_from_another_region_and_keeps_its_leaderships() {
    if is_real_time() {
        return;
    }
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    move_away(&cluster, &[4], &[1, 2, 3]);
    cluster.start_another(WayIn::Join(cluster.nodes[0].peer_address()));
    wait_for_state(&client, 4, NodeState::Up).await;
    let topic = cluster.create_topic(&client, "orders", 4).await;
    // Twice the time after which a node counts as slow.
    sleep(Duration::from_secs(30)).await;
    assert_eq!(client.conditions().await.unwrap(), []);
    assert!(partitions(&client, &topic).await.iter().any(|partition| partition.leader == Some(NodeId(4))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_finds_distant_leaders_when_its_near_node_is_cut_off() {
    if is_real_time() {
        return;
    }
    let cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 3).await;
    let near = partitions(&client, &topic).await.into_iter().find(|partition| partition.leader == Some(NodeId(1)));
    let producer = client.producer(&topic).partition(Some(near.unwrap().index)).build().await.unwrap();
    let append = async || producer.send(Record::new("order", 0).into()).await.unwrap().await.unwrap().offset;
    assert_eq!(append().await, 0);

    move_away(&cluster, &[2, 3], &[CLIENTS]);
    let cut = [2, 3].map(|to| Link { from: 1, to }).into_iter().flat_map(|link| [link, link.reversed()]);
    cluster.links.install(2, cut.map(|link| (link, Rule::Drop)).collect());
    assert_eq!(append().await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_http_client_reads_many_partitions_before_its_timeout() {
    if is_real_time() {
        return;
    }
    const PARTITIONS: u32 = 48;
    let (cluster, client) = distant_cluster().await;
    let topic = cluster.create_topic(&client, "orders", PARTITIONS).await;
    let append =
        |index| client.append(&topic).partition(index).records(["one", "two"].map(|value| Record::new(value, 0)));
    join_all((0..PARTITIONS).map(async |index| append(index).await.unwrap())).await;
    for (query, count) in [("limit=1000", 2 * PARTITIONS), ("limit=49", 49), ("from=-5", 5)] {
        let mut stream = TcpStream::connect(cluster.nodes[0].http_address().unwrap()).await.unwrap();
        let request = format!("GET /v1/topics/orders/records?{query} HTTP/1.0\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        timeout(TIMEOUT, stream.read_to_string(&mut response)).await.unwrap().unwrap();
        assert_eq!(response.matches("\"offset\"").count(), count as usize, "{response}");
    }
}
