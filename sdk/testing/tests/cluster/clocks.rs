//! Tests that no single node's clock determines retention.

use std::time::{Duration, Instant, SystemTime};

use quorate::{Client, NodeId, OffsetQuery, Record, TopicConfig, TopicName};
use quorate_testing::Cluster;

use crate::wait::until;

/// Long enough for several checks for old records.
const UNDISTURBED: Duration = Duration::from_secs(2);
const EIGHT_DAYS: Duration = Duration::from_secs(8 * 86_400);

/// The nodes with a wrong clock, according to node 1.
async fn off(client: &Client) -> Vec<NodeId> {
    let conditions = client.conditions().await.unwrap().into_iter();
    conditions.filter(|condition| condition.kind == "clock").map(|condition| condition.node).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn records_go_when_a_majority_of_the_clocks_says_so() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let client = cluster.client().await.unwrap();
    let orders = TopicName::parse("orders").unwrap();
    let config = TopicConfig { retention_time: Some(Duration::from_secs(7 * 86_400)), ..TopicConfig::default() };
    let topic = client.create_topic(&orders, config).await.unwrap();
    let producer = client.producer(&orders).build().await.unwrap();
    for number in 0..10 {
        producer.send(Record::new(number.to_string(), 0).into()).await.unwrap().await.unwrap();
    }
    let first = async || client.offset(&orders, 0, OffsetQuery::First).await.unwrap();

    // The leader's clock is ahead for a while.
    let leader = topic.partitions[0].leader.unwrap();
    let number = u16::try_from(leader.0).unwrap();
    cluster.set_clock(number, SystemTime::now() + EIGHT_DAYS).unwrap();
    until("it is told", async || off(&client).await == [leader]).await;
    let since = Instant::now();
    while since.elapsed() < UNDISTURBED {
        assert_eq!(first().await, 0);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    // Records that are written meanwhile get the time of the other clocks.
    producer.send(Record::new("10", 0).into()).await.unwrap().await.unwrap();
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_millis() as i64;
    assert_eq!(client.offset_at_time(&orders, 0, now + 3_600_000).await.unwrap(), 11, "nothing is from an hour later");

    // A second clock is eight days ahead: that is a majority.
    cluster.set_clock(number % 3 + 1, SystemTime::now() + EIGHT_DAYS).unwrap();
    until("all records are deleted", async || first().await == 11).await;
    until("the last one is off now", async || off(&client).await == [NodeId(u64::from((number + 1) % 3 + 1))]).await;
}
