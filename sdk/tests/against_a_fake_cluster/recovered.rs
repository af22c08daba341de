//! Unsafe recoveries that lost records that were already read.

use std::time::Duration;

use quorate::{
    Client, CommitMode, Consumer, ConsumerBuilder, Error, ErrorCode, Name, NodeId, OnTruncated, Position, Producer,
    RecoveryInfo, ServeFrom,
};

use crate::{
    cluster::{FakeCluster, orders},
    consuming::{SOON, fill, filled, read},
};

/// Recovers the partition from a replica that ended at `end` and knew the records up to `committed` to be committed.
fn recover(cluster: &FakeCluster, end: u64, committed: u64) {
    let mut state = cluster.state();
    state.metadata_index += 1;
    state.partitions[0].recover(end);
    let info = RecoveryInfo {
        partition: 0,
        metadata_index: state.metadata_index,
        decided_at_ms: 1,
        node: NodeId(1),
        log_end_offset: end,
        high_watermark: committed,
        lost: vec![NodeId(2), NodeId(3)],
    };
    state.topic.as_mut().unwrap().recoveries.push(info);
}

/// Reads ten records, of which a recovery then loses the last four.
async fn after_a_loss(with: impl Fn(ConsumerBuilder) -> ConsumerBuilder) -> (FakeCluster, Client, Producer, Consumer) {
    let (cluster, client, producer) = filled(10, 1).await;
    let mut consumer = with(client.consumer(&orders())).max_wait(Duration::from_millis(20)).build().await.unwrap();
    assert_eq!(read(&mut consumer, 10).await.len(), 10);
    recover(&cluster, 6, 6);
    (cluster, client, producer, consumer)
}

async fn told(consumer: &mut Consumer) -> Error {
    loop {
        match consumer.poll(SOON).await {
            Ok(records) => assert!(records.is_empty(), "{records:?}"),
            Err(error) => break error,
        }
    }
}

#[tokio::test]
async fn a_consumer_is_told_that_records_it_has_read_are_others_now_until_it_seeks() {
    for serve_from in [ServeFrom::Leader, ServeFrom::AnyReplica] {
        // Without new records, and with more of them than the consumer has read.
        for written in [0, 8] {
            let (_cluster, client, _old, mut consumer) = after_a_loss(|builder| builder.serve_from(serve_from)).await;
            let producer = client.producer(&orders()).build().await.unwrap();
            fill(&producer, 6..6 + written, 1).await;
            for _ in 0..2 {
                let error = told(&mut consumer).await;
                assert_eq!((error.code(), error.is_retryable()), (Some(ErrorCode::OffsetOutOfRange), false), "{error}");
                assert!(error.to_string().contains("records from offset 6 onward may differ"), "{error}");
            }
            consumer.seek(0, Position::Offset(6)).await.unwrap();
            fill(&producer, 6 + written..20, 1).await;
            assert_eq!(read(&mut consumer, 14).await, (6..20).collect::<Vec<_>>());
        }
    }
}

#[tokio::test]
async fn a_consumer_that_is_to_go_on_does_so_where_the_records_differ_or_at_the_end() {
    for (policy, expected) in [(OnTruncated::First, 6..18), (OnTruncated::Last, 14..18)] {
        let (_cluster, client, _old, mut consumer) = after_a_loss(|builder| builder.on_truncated(policy)).await;
        let producer = client.producer(&orders()).build().await.unwrap();
        if policy == OnTruncated::First {
            fill(&producer, 6..14, 1).await;
        } else {
            // The consumer goes to the end at the moment when it notices the recovery.
            while consumer.position(0) != Some(6) {
                assert!(consumer.poll(Duration::from_millis(20)).await.unwrap().is_empty());
            }
            fill(&producer, 6..14, 1).await;
            assert_eq!(read(&mut consumer, 8).await, (6..14).collect::<Vec<_>>());
        }
        fill(&producer, 14..18, 1).await;
        assert_eq!(read(&mut consumer, expected.clone().count()).await, expected.collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn a_recovery_that_lost_nothing_that_was_read_goes_unnoticed() {
    let (cluster, client, _old) = filled(10, 1).await;
    let mut consumer = client.consumer(&orders()).build().await.unwrap();
    assert_eq!(read(&mut consumer, 10).await.len(), 10);
    // The surviving replica had not received the last commits.
    recover(&cluster, 10, 8);
    let producer = client.producer(&orders()).build().await.unwrap();
    fill(&producer, 10..14, 1).await;
    assert_eq!(read(&mut consumer, 4).await, [10, 11, 12, 13]);
}

#[tokio::test]
async fn after_two_recoveries_it_goes_on_where_the_first_one_began() {
    let (cluster, client, _old, mut consumer) = after_a_loss(|builder| builder.on_truncated(OnTruncated::First)).await;
    consumer.pause(0).unwrap();
    let producer = client.producer(&orders()).build().await.unwrap();
    fill(&producer, 6..9, 1).await;
    recover(&cluster, 8, 8);
    let producer = client.producer(&orders()).build().await.unwrap();
    fill(&producer, 8..20, 1).await;
    consumer.resume(0).unwrap();
    assert_eq!(read(&mut consumer, 14).await, (6..20).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_member_does_not_commit_what_it_has_read_of_lost_records() {
    let (cluster, client, _old) = filled(10, 1).await;
    let billing = Name::parse("billing").unwrap();
    let builder = client.group_consumer(&billing, [orders()]).on_truncated(OnTruncated::First);
    let builder = builder.commit_mode(CommitMode::Interval(Duration::MAX)).max_wait(Duration::from_millis(20));
    let mut member = builder.build().await.unwrap();
    let mut seen = 0;
    while seen < 10 {
        seen += member.poll(SOON).await.unwrap().len();
    }
    let partition = member.assignment()[0];
    recover(&cluster, 6, 6);
    while member.position(partition) != Some(6) {
        assert!(member.poll(Duration::from_millis(20)).await.unwrap().is_empty());
    }
    member.close().await.unwrap();
    assert!(client.group(&billing).await.unwrap().committed.is_empty());
}

#[tokio::test]
async fn a_recovery_is_judged_correctly_after_compaction_has_removed_the_last_record_that_was_read() {
    for end in [10, 6] {
        let (cluster, client, _old) = filled(10, 1).await;
        let mut consumer = client.consumer(&orders()).build().await.unwrap();
        assert_eq!(read(&mut consumer, 10).await.len(), 10);
        consumer.pause(0).unwrap();
        recover(&cluster, end, 4);
        fill(&client.producer(&orders()).build().await.unwrap(), end as u32..14, 1).await;
        cluster.state().partitions[0].compact(&[5, 9, 10], 0);
        consumer.resume(0).unwrap();
        if end == 10 {
            assert_eq!(read(&mut consumer, 3).await, [11, 12, 13]);
        } else {
            let error = told(&mut consumer).await;
            assert!(error.to_string().contains("records from offset 4 onward may differ"), "{error}");
        }
    }
}
