//! Reads across the gaps of compacted partitions.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use quorate::{Client, CommitMode, Error, ErrorCode, Name, Position, ServeFrom};
use tokio::time::{sleep, timeout};

use crate::{
    cluster::{FakeCluster, orders},
    consuming::{SOON, fill, filled, read},
};

const MOMENT: Duration = Duration::from_millis(20);
const KEPT: [u64; 4] = [5, 7, 12, 13];

/// Returns a partition of 20 offsets with gaps at its start, inside a batch, between batches and at its end.
async fn with_gaps() -> (FakeCluster, Client) {
    let (cluster, client, _producer) = filled(20, 4).await;
    let removed: Vec<_> = (0..20).filter(|offset| !KEPT.contains(offset)).collect();
    cluster.state().partitions[0].compact(&removed, 20);
    (cluster, client)
}

#[tokio::test]
async fn a_consumer_skips_gaps_and_continues_after_the_final_one() {
    for serve_from in [ServeFrom::Leader, ServeFrom::AnyReplica] {
        let (_cluster, client) = with_gaps().await;
        let builder = client.consumer(&orders()).serve_from(serve_from).fail_on_missed_delete(true);
        let mut consumer = builder.fetch_bytes(1).build().await.unwrap();
        assert_eq!(read(&mut consumer, 4).await, KEPT);
        let reach_the_end = async {
            while consumer.position(0) != Some(20) {
                assert_eq!(consumer.poll(MOMENT).await, Ok(vec![]));
            }
        };
        timeout(SOON, reach_the_end).await.unwrap();
        fill(&client.producer(&orders()).build().await.unwrap(), 20..22, 1).await;
        assert_eq!(read(&mut consumer, 2).await, [20, 21]);
    }
}

#[tokio::test]
async fn a_range_may_begin_and_end_in_a_gap() {
    let (_cluster, client) = with_gaps().await;
    for (from, until) in [(0, 20), (6, 10), (8, 11), (15, 18), (0, 3)] {
        let builder = client.consumer(&orders()).from(Position::Offset(from)).until(Position::Offset(until));
        let offsets = builder.build().await.unwrap().map_ok(|record| record.offset).try_collect::<Vec<_>>();
        let expected = KEPT.into_iter().filter(|offset| (from..until).contains(offset));
        assert_eq!(timeout(SOON, offsets).await.unwrap(), Ok(expected.collect()), "{from}..{until}");
    }
}

#[tokio::test]
async fn raw_and_single_reads_report_the_offset_after_a_gap() {
    let (_cluster, client) = with_gaps().await;
    let topic = client.topic(&orders()).await.unwrap();
    for (offset, offsets, next) in [(0, &[5, 7][..], 8), (6, &[7], 8), (8, &[12, 13], 14), (14, &[], 20)] {
        let read = client.read(&topic, 0, offset, 1).await.unwrap();
        assert!(read.records.iter().map(|record| &record.offset).eq(offsets), "{read:?}");
        assert_eq!((read.next_offset, read.end_offset), (next, 20));
        assert_eq!(client.read_raw(&topic, 0, offset, 1).await.unwrap().raw.next_offset, next);
    }
    let mut consumer = client.consumer(&orders()).from(Position::Offset(14)).build().await.unwrap();
    let polled = consumer.poll_raw(SOON).await.unwrap();
    assert_eq!((polled[0].batches.len(), polled[0].next_offset, consumer.position(0)), (0, 20, Some(20)));
}

#[tokio::test]
async fn a_gap_that_the_node_does_not_report_is_an_error() {
    let (cluster, client) = with_gaps().await;
    cluster.state().partitions[0].compacted = None;
    let topic = client.topic(&orders()).await.unwrap();
    // Before a batch, and inside one.
    for offset in [8, 5] {
        let builder = client.consumer(&orders()).from(Position::Offset(offset)).fetch_bytes(1);
        let polled = builder.build().await.unwrap().poll(SOON).await;
        assert!(matches!(polled, Err(Error::OffsetsNotDense { .. })), "{polled:?}");
        assert!(matches!(client.read(&topic, 0, offset, 1).await, Err(Error::OffsetsNotDense { .. })));
    }
}

#[tokio::test]
async fn a_group_commits_a_final_gap_while_it_waits_for_records() {
    let (_cluster, client) = with_gaps().await;
    let modes = [CommitMode::AfterProcessing, CommitMode::Interval(MOMENT)];
    for (number, (mode, is_stream)) in modes.into_iter().flat_map(|mode| [(mode, false), (mode, true)]).enumerate() {
        let group = Name::parse(&format!("group-{number}")).unwrap();
        let mut member = client.group_consumer(&group, [orders()]).commit_mode(mode).build().await.unwrap();
        let consume = async {
            if is_stream {
                member.stream().for_each(async |record| drop(record.unwrap())).await;
            }
            loop {
                member.poll(Duration::MAX).await.unwrap();
            }
        };
        let is_committed = async || client.group(&group).await.unwrap().committed.iter().any(|(_, at)| at.offset == 20);
        let commit = async {
            while !is_committed().await {
                sleep(MOMENT).await;
            }
        };
        tokio::select! {
            _ = consume => {}
            committed = timeout(SOON, commit) => committed.unwrap(),
        }
        assert!(member.lag().await.unwrap().values().map(|lag| lag.records).eq([0]));
    }
}

#[tokio::test]
async fn a_missed_delete_is_an_error_on_request_until_the_consumer_starts_again() {
    let (cluster, client, producer) = filled(4, 1).await;
    let strict = || client.consumer(&orders()).fetch_bytes(1).fail_on_missed_delete(true);
    let mut consumers = [strict().build().await.unwrap(), client.consumer(&orders()).build().await.unwrap()];
    for consumer in &mut consumers {
        assert_eq!(read(consumer, 4).await, [0, 1, 2, 3]);
        consumer.pause(0).unwrap();
    }
    fill(&producer, 4..8, 1).await;
    cluster.state().partitions[0].compact(&[1, 5], 6);
    consumers.iter_mut().for_each(|consumer| consumer.resume(0).unwrap());
    let [mut consumer, mut lenient] = consumers;
    assert_eq!(read(&mut lenient, 3).await, [4, 6, 7]);
    for _ in 0..2 {
        let error = consumer.poll(SOON).await.unwrap_err();
        assert_eq!((error.code(), error.partition()), (Some(ErrorCode::OffsetOutOfRange), Some(0)));
        assert!(error.to_string().contains("at offset 4: a delete may have been missed"), "{error}");
    }
    consumer.seek(0, Position::First).await.unwrap();
    assert_eq!(read(&mut consumer, 6).await, [0, 2, 3, 4, 6, 7]);

    // A consumer that resumes at a stored offset has read the earlier records.
    let resume_at = async |offset| strict().from(Position::Offset(offset)).build().await.unwrap().poll(SOON).await;
    assert!(resume_at(5).await.is_err());
    assert_eq!(resume_at(6).await.unwrap()[0].offset, 6);
}
