//! Partitions that are added to a topic while it is being read.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use quorate::{Client, CommitMode, Consumer, ErrorCode, GroupConsumer, Name, Position, ProducerRecord, Record};
use quorate_protocol::{ApiError, PartitionCountRequest};

use crate::{
    cluster::{FakeCluster, orders},
    consuming::SOON,
    partition::Partition,
};

impl FakeCluster {
    pub(crate) fn grow(&self, partitions: u32) {
        let mut state = self.state();
        state.metadata_index += 1;
        state.partitions.resize_with(partitions as usize, Partition::default);
        state.topic.as_mut().unwrap().config.partitions = partitions;
        drop(state);
        self.refresh_groups();
    }
}

pub(crate) async fn partition_count(cluster: &FakeCluster, request: PartitionCountRequest) -> Result<u32, ApiError> {
    let until = tokio::time::Instant::now() + request.max_wait;
    loop {
        let topic = cluster.state().topic.clone().filter(|topic| topic.id == request.topic);
        let count = topic.ok_or_else(|| ApiError::new(ErrorCode::TopicDeleted, "it is gone"))?.config.partitions;
        if count != request.known || tokio::time::Instant::now() >= until {
            return Ok(count);
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Appends one record to each partition.
async fn fill(client: &Client, partitions: u32) {
    let producer = client.producer(&orders()).build().await.unwrap();
    for partition in 0..partitions {
        let record = ProducerRecord { partition: Some(partition), record: Record::new("x", 0) };
        producer.send(record).await.unwrap().await.unwrap();
    }
}

/// The partitions of the next records, and their offsets.
async fn read(consumer: &mut Consumer, count: usize) -> BTreeSet<(u32, u64)> {
    let mut read = BTreeSet::new();
    while read.len() < count {
        let records = consumer.poll(SOON).await.unwrap();
        assert!(!records.is_empty(), "only {read:?} came");
        read.extend(records.iter().map(|record| (record.partition, record.offset)));
    }
    read
}

async fn read_as_member(member: &mut GroupConsumer, count: usize) -> BTreeSet<(u32, u64)> {
    let began = Instant::now();
    let mut read = BTreeSet::new();
    while read.len() < count {
        assert!(began.elapsed() < 2 * SOON, "only {read:?} came");
        let records = member.poll(Duration::from_millis(100)).await.unwrap();
        read.extend(records.iter().map(|record| (record.partition, record.offset)));
    }
    read
}

#[tokio::test]
async fn a_running_consumer_reads_new_partitions_from_their_beginning_unless_it_was_told_which_to_read() {
    let cluster = FakeCluster::start(2, 1).await;
    let client = cluster.client().await;
    fill(&client, 1).await;
    let mut all = client.consumer(&orders()).from(Position::Last).build().await.unwrap();
    let mut one = client.consumer(&orders()).partitions(vec![0]).build().await.unwrap();
    let mut there = client.consumer(&orders()).until(Position::Last).build().await.unwrap();
    assert_eq!(read(&mut one, 1).await, BTreeSet::from([(0, 0)]));
    cluster.grow(3);
    fill(&client, 3).await;
    assert_eq!(read(&mut all, 3).await, BTreeSet::from([(0, 1), (1, 0), (2, 0)]));
    assert_eq!(read(&mut one, 1).await, BTreeSet::from([(0, 1)]));
    assert_eq!((all.position(2), one.position(2)), (Some(1), None));
    assert_eq!(read(&mut there, 1).await, BTreeSet::from([(0, 0)]));
    assert!(there.is_done());
    // And again, with records that are in the partitions before the consumer learns of the new one.
    cluster.grow(4);
    fill(&client, 4).await;
    assert!(read(&mut all, 4).await.contains(&(3, 0)));
}

#[tokio::test]
async fn members_that_begin_at_the_end_read_new_partitions_from_their_beginning() {
    let billing = Name::parse("billing").unwrap();
    for mode in [CommitMode::default(), CommitMode::Manual] {
        let cluster = FakeCluster::start(1, 1).await;
        let client = cluster.client().await;
        fill(&client, 1).await;
        let member = || {
            let builder = client.group_consumer(&billing, [orders()]).from(Position::Last).commit_mode(mode);
            builder.max_wait(Duration::from_millis(20)).build()
        };
        let mut first = member().await.unwrap();
        while first.assignment().is_empty() {
            assert!(first.poll(SOON).await.unwrap().is_empty());
        }
        // Records that were appended before any member reads the new partition are not skipped.
        cluster.grow(2);
        fill(&client, 2).await;
        assert_eq!(read_as_member(&mut first, 2).await, BTreeSet::from([(0, 1), (1, 0)]));
        first.commit().await.unwrap();
        first.close().await.unwrap();
        // Nor are records that come while the group has no members.
        cluster.grow(3);
        fill(&client, 3).await;
        let mut second = member().await.unwrap();
        assert_eq!(read_as_member(&mut second, 3).await, BTreeSet::from([(0, 2), (1, 1), (2, 0)]), "{mode:?}");
    }
}

#[tokio::test]
async fn running_producers_use_new_partitions() {
    let cluster = FakeCluster::start(2, 1).await;
    let client = cluster.client().await;
    let by_key = client.producer(&orders()).build().await.unwrap();
    let by_number = client.producer(&orders()).build().await.unwrap();
    let mut transactional = client.transactional("billing").build().await.unwrap();
    // This key belongs to the last of four partitions.
    let record = || Record::new("x", 0).with_key("abc");
    let mut partitions = async || {
        let mut transaction = transactional.begin();
        transaction.send(&orders(), record()).await.unwrap();
        let in_transaction = transaction.commit().await.unwrap()[0].partition;
        [in_transaction, by_key.send(record().into()).await.unwrap().await.unwrap().partition]
    };
    assert_eq!(partitions().await, [0, 0]);
    cluster.grow(4);
    by_number.send(ProducerRecord { partition: Some(2), record: record() }).await.unwrap().await.unwrap();
    let began = Instant::now();
    while partitions().await != [3, 3] {
        assert!(began.elapsed() < Duration::from_secs(120), "the producers stay with one partition");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
