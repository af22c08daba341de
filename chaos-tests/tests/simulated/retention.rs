//! Old records are deleted on all nodes, and a node that was down catches up. Also tests positions by time and reads
//! from followers.

use std::{
    ops::Range,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use quorate::{Client, ErrorCode, NodeState, Position, Record, ServeFrom, TopicAlteration, TopicConfig, TopicName};
use quorate_chaos_tests::{
    harness::{Cluster, Node, NodeKind, connect, until},
    proxy::{Link, Rule},
};

/// Checks retention very often.
const OFTEN: (&str, &str) = ("QUORATE_RETENTION__CHECK_INTERVAL", "200ms");
const TRIMMED_MAX: Duration = Duration::from_secs(30);
const MIB: u64 = 1 << 20;

/// Appends records of about 1 kB that begin with these numbers.
async fn produce(client: &Client, topic: &TopicName, numbers: Range<u64>) {
    let producer = client.producer(topic).build().await.unwrap();
    let filler = "x".repeat(1000);
    let mut deliveries = Vec::new();
    for number in numbers {
        deliveries.push(producer.send(Record::new(format!("{number} {filler}"), 0).into()).await.unwrap());
    }
    for delivery in deliveries {
        delivery.await.unwrap();
    }
}

async fn log_start(client: &Client, topic: &TopicName) -> u64 {
    client.offset(topic, 0, quorate::OffsetQuery::First).await.unwrap()
}

/// The numbers of all records that a consumer reads from these replicas, from the first one to `end`.
async fn numbers(client: &Client, topic: &TopicName, serve_from: ServeFrom, end: u64) -> Vec<u64> {
    let mut consumer = client.consumer(topic).from(Position::First).serve_from(serve_from).build().await.unwrap();
    let mut numbers = Vec::new();
    let mut next = 0;
    while next < end {
        let records = consumer.poll(Duration::from_secs(10)).await.unwrap();
        assert!(!records.is_empty(), "nothing more comes behind offset {next} of {end}");
        for record in records {
            let value = record.record.value.unwrap();
            let number = value.split(|byte| *byte == b' ').next().unwrap();
            numbers.push(std::str::from_utf8(number).unwrap().parse().unwrap());
            next = record.offset + 1;
        }
    }
    numbers
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_keeps_so_many_bytes_and_a_node_that_was_down_follows() {
    let mut cluster = Cluster::start_with(NodeKind::Simulated, 3, &[OFTEN]).await;
    let client = cluster.client().await;
    let topic: TopicName = "orders".parse().unwrap();
    let config = TopicConfig {
        segment_bytes: MIB,
        retention_bytes: Some(3 * MIB),
        replication_factor: 3,
        ..TopicConfig::default()
    };
    client.create_topic(&topic, config).await.unwrap();
    produce(&client, &topic, 0..1_000).await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    // One node is down while most of its records are deleted.
    cluster.nodes[2].kill_9();
    produce(&client, &topic, 1_000..10_000).await;
    let start = until("old records are deleted", TRIMMED_MAX, async || match log_start(&client, &topic).await {
        start if start > 3_000 => Ok(start),
        start => Err(format!("the log starts at {start}")),
    })
    .await;
    cluster.nodes[2].start();
    cluster.wait_until_up().await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    let small = async || {
        let info = client.topic(&topic).await.map_err(|error| error.to_string())?;
        let replicas = &info.partitions[0].replicas;
        // The kept records, the segment being filled, and one that is about to be deleted.
        let large = replicas.iter().find(|replica| replica.log_bytes > 6 * MIB || replica.log_bytes < 2 * MIB);
        large.map_or(Ok(()), |replica| Err(format!("{replica:?}")))
    };
    until("all disks are relieved", TRIMMED_MAX, small).await;

    // Every replica returns exactly the retained records.
    for serve_from in [ServeFrom::Leader, ServeFrom::AnyReplica] {
        let numbers = numbers(&client, &topic, serve_from, 10_000).await;
        let expected: Vec<u64> = (10_000 - numbers.len() as u64..10_000).collect();
        assert_eq!(numbers, expected, "{serve_from:?}");
        assert!(numbers[0] >= start.min(7_000), "{serve_from:?} begins at {}", numbers[0]);
    }
    let mut behind = client.consumer(&topic).from(Position::Offset(5)).build().await.unwrap();
    let error = behind.poll(Duration::from_secs(10)).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::OffsetOutOfRange), "{error}");
    // All nodes lose power.
    cluster.nodes.iter_mut().for_each(Node::kill_9);
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_until_up().await;
    // Only the end offset waits until the leader has applied all that was committed. Before, it may not know of the
    // last trim.
    assert_eq!(client.offset(&topic, 0, quorate::OffsetQuery::Last).await.unwrap(), 10_000);
    assert!(log_start(&client, &topic).await >= start);
    produce(&client, &topic, 10_000..10_010).await;
    assert_eq!(numbers(&client, &topic, ServeFrom::Leader, 10_010).await.last(), Some(&10_009));
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_kept_for_a_time_and_found_by_time() {
    let cluster = Cluster::start_with(NodeKind::Simulated, 3, &[OFTEN]).await;
    let client = cluster.client().await;
    let topic: TopicName = "orders".parse().unwrap();
    let kept = Duration::from_secs(8);
    let config = TopicConfig { retention_time: Some(kept), ..TopicConfig::default() };
    client.create_topic(&topic, config).await.unwrap();
    produce(&client, &topic, 0..10).await;
    tokio::time::sleep(Duration::from_millis(50)).await;
    let between = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    tokio::time::sleep(Duration::from_millis(50)).await;
    produce(&client, &topic, 10..20).await;
    assert_eq!(client.offset_at_time(&topic, 0, between).await.unwrap(), 10);
    assert_eq!(client.offset_at_time(&topic, 0, 0).await.unwrap(), 0);
    assert_eq!(client.offset_at_time(&topic, 0, i64::MAX).await.unwrap(), 20, "the end, if there is nothing later");
    // The active segment is deleted, too, once all of its records are too old.
    until("all records are deleted", TRIMMED_MAX, async || match log_start(&client, &topic).await {
        20 => Ok(()),
        start => Err(format!("the log starts at {start}")),
    })
    .await;
    produce(&client, &topic, 20..21).await;
    assert_eq!(numbers(&client, &topic, ServeFrom::Leader, 21).await, [20]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_stale_metadata_deletes_no_records() {
    let cluster = Cluster::start_with(NodeKind::Simulated, 3, &[OFTEN]).await;
    let client = cluster.client().await;
    let topic = "orders".parse().unwrap();
    let config =
        TopicConfig { replication_factor: 1, segment_bytes: MIB, retention_bytes: Some(MIB), ..TopicConfig::default() };
    let leader = client.create_topic(&topic, config).await.unwrap().partitions[0].replicas[0].node.0;
    let near = connect(&cluster.nodes[leader as usize - 1].client_address(), Duration::from_secs(5)).await;
    let producer = near.producer(&topic).build().await.unwrap();
    let send = async || producer.send(Record::new(vec![7; 500_000], 0).into()).await.unwrap().await.unwrap();
    send().await;
    let far = connect(&cluster.nodes[leader as usize % 3].client_address(), TRIMMED_MAX).await;
    let links = (1..=3).map(|to| Link { from: leader, to }).flat_map(|link| [link, link.reversed()]);
    cluster.links.install(1, links.map(|link| (link, Rule::Drop)).collect());
    crate::wait_for_state(&far, leader, NodeState::Down).await;
    let protection = TopicAlteration::default().retention_bytes(None).option("protected", "true");
    far.alter_topic(&topic, &protection).await.unwrap();
    for _ in 0..8 {
        send().await;
    }
    let error = near.trim(&topic, 0, 1).await.unwrap_err().to_string();
    assert!(error.contains("protected"), "{error}");
    cluster.links.heal(1);
    assert_eq!(log_start(&client, &topic).await, 0);
}
