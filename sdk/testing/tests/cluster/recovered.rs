//! Tests of consumers after an unsafe recovery lost records that they had already read.

use std::time::{Duration, Instant};

use quorate::{
    Client, CommitMode, Consumer, ErrorCode, GroupConsumer, Name, OnTruncated, OutlookInfo, Record, TopicConfig,
    TopicName,
};
use quorate_testing::Cluster;

use crate::wait::until;

const WITHIN: Duration = Duration::from_secs(60);
const WAIT: Duration = Duration::from_millis(200);

fn orders() -> TopicName {
    TopicName::parse("orders").unwrap()
}

fn billing() -> Name {
    Name::parse("billing").unwrap()
}

async fn append(client: &Client, word: &str, count: usize) {
    let producer = client.producer(&orders()).build().await.unwrap();
    for number in 0..count {
        producer.send(Record::new(format!("{word} {number}"), 0).into()).await.unwrap().await.unwrap();
    }
}

fn word(record: &quorate::ConsumedRecord) -> String {
    String::from_utf8(record.record.value.clone().unwrap().to_vec()).unwrap()
}

async fn read(consumer: &mut Consumer, count: usize) -> Vec<String> {
    let began = Instant::now();
    let mut read = Vec::new();
    while read.len() < count {
        assert!(began.elapsed() < WITHIN, "only {read:?} came");
        // Try again while there is no leader.
        let polled = consumer.poll(WAIT).await.or_else(|e| if e.is_retryable() { Ok(Vec::new()) } else { Err(e) });
        read.extend(polled.unwrap().iter().map(word));
    }
    read
}

async fn read_as_member(member: &mut GroupConsumer, count: usize) -> Vec<String> {
    let began = Instant::now();
    let mut read = Vec::new();
    while read.len() < count {
        assert!(began.elapsed() < WITHIN, "only {read:?} came");
        let polled = member.poll(WAIT).await.or_else(|e| if e.is_retryable() { Ok(Vec::new()) } else { Err(e) });
        read.extend(polled.unwrap().iter().map(word));
    }
    read
}

/// Recovers all partitions of a topic that have no majority.
async fn recover(client: &Client, topic: &TopicName) {
    until("the topic is recovered", async || {
        let lost = |outlook: &OutlookInfo| !outlook.has_majority;
        for outlook in client.outlook(topic).await.ok()?.iter().filter(|outlook| lost(outlook)) {
            client.recover_partition(topic, outlook.partition, outlook.survivors.first()?).await.ok()?;
        }
        Some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_of_records_that_a_recovery_lost_are_told_or_go_on_where_others_stand_now() {
    let mut cluster = Cluster::start(5).await.unwrap();
    let client = cluster.client().await.unwrap();
    let topic = client.create_topic(&orders(), TopicConfig::default()).await.unwrap();
    let replicas: Vec<u64> = topic.partitions[0].replicas.iter().map(|replica| replica.node.0).collect();
    let leader = topic.partitions[0].leader.unwrap().0;
    let survivor = *replicas.iter().find(|node| **node != leader).unwrap();
    append(&client, "kept", 5).await;
    // Records that the survivor does not know to be committed would also count as possibly different.
    let mut at_survivor = client.consumer(&orders()).only_from_node(quorate::NodeId(survivor)).build().await.unwrap();
    read(&mut at_survivor, 5).await;
    drop(at_survivor);

    // One replica gets no more records; then the other replicas are lost.
    cluster.isolate(survivor as u16).unwrap();
    append(&client, "lost", 10).await;
    let with = |policy| client.consumer(&orders()).on_truncated(policy).build();
    let mut strict = with(OnTruncated::Error).await.unwrap();
    let mut late = with(OnTruncated::Error).await.unwrap();
    let mut first = with(OnTruncated::First).await.unwrap();
    for consumer in [&mut strict, &mut late, &mut first] {
        assert_eq!(read(consumer, 15).await[14], "lost 9");
    }
    late.pause(0).unwrap();
    let as_member = || client.group_consumer(&billing(), [orders()]).commit_mode(CommitMode::AfterProcessing).build();
    let mut member = as_member().await.unwrap();
    read_as_member(&mut member, 15).await;
    member.commit().await.unwrap();
    member.close().await.unwrap();
    // The commit may so far be only on the two nodes that are about to be lost.
    until("a node that stays has the commit", async || {
        let groups = client.topic(&TopicName::consumer_groups()).await.ok()?;
        let logs = &groups.partitions[quorate::coordinator_of(&billing()) as usize].replicas;
        let end = logs.iter().map(|log| log.log_end_offset).max().filter(|end| *end > 0)?;
        logs.iter().any(|log| !replicas.contains(&log.node.0) && log.log_end_offset == end).then_some(())
    })
    .await;
    for node in replicas.into_iter().filter(|node| *node != survivor) {
        cluster.kill(node as u16).unwrap();
    }
    cluster.heal();
    recover(&client, &orders()).await;
    recover(&client, &TopicName::consumer_groups()).await;

    // The partition ends before what was read: that is noticed without any new record.
    let told =
        until("the consumer is told", async || strict.poll(WAIT).await.err().filter(|error| !error.is_retryable()));
    let told = told.await;
    assert_eq!(told.code(), Some(ErrorCode::OffsetOutOfRange), "{told}");
    assert!(told.to_string().contains("records from offset 5 onward may differ"), "{told}");
    append(&client, "new", 3).await;
    assert_eq!(read(&mut first, 3).await, ["new 0", "new 1", "new 2"]);
    // The partition is longer again: other records stand where this consumer continues.
    append(&client, "more", 20).await;
    late.resume(0).unwrap();
    let told =
        until("the late one is told", async || late.poll(WAIT).await.err().filter(|error| !error.is_retryable()));
    assert!(told.await.to_string().contains("records from offset 5 onward may differ"));
    until("it is told again", async || {
        late.poll(WAIT).await.inspect(|records| assert_eq!(records.len(), 0, "records before a seek")).err()
    })
    .await;
    late.seek(0, quorate::Position::Offset(5)).await.unwrap();
    assert_eq!(read(&mut late, 23).await[0], "new 0");
    assert_eq!(read(&mut first, 20).await[0], "more 0", "an election or a recovery that was seen to is no further one");
    // The offsets that the group committed for lost records do not count anymore.
    let mut member = as_member().await.unwrap();
    assert_eq!(read_as_member(&mut member, 23).await[0], "new 0");
}
