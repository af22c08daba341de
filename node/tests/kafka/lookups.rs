//! Lookups of records by timestamp, and of the end offsets of leader epochs.

use bytes::Bytes;
use quorate::TopicName;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        ListOffsetsRequest, ListOffsetsRequestPartition, ListOffsetsRequestTopic, MetadataRequest,
        OffsetForLeaderEpochRequest, OffsetForLeaderEpochRequestPartition, OffsetForLeaderEpochRequestTopic,
    },
};
use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record};

use crate::{
    client::{Client, batch},
    server::Server,
};

/// The first second of 2001.
const YEAR_2001: i64 = 978_307_200_000;
/// Records of three batches, the middle one compressed.
const TIMES: [&[i64]; 3] = [&[YEAR_2001 + 50, YEAR_2001 + 20], &[YEAR_2001 + 40, YEAR_2001 + 90, 7], &[YEAR_2001 + 90]];

fn dated(times: &[i64], codec: Compression) -> Bytes {
    let mut batch = BatchBuilder::new(codec);
    times.iter().for_each(|time_ms| _ = batch.push(&Record::new("the same value ".repeat(20), *time_ms)));
    batch.build(ProducerStamp::NONE).unwrap()
}

/// Error, offset and timestamp of the record of this time.
pub(crate) async fn ask(client: &mut Client, topic: &str, timestamp: i64) -> (ErrorCode, i64, i64) {
    let asked = ListOffsetsRequestPartition { timestamp, ..ListOffsetsRequestPartition::default() };
    let topic = ListOffsetsRequestTopic { name: topic.to_owned(), partitions: vec![asked] };
    let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..ListOffsetsRequest::default() };
    let found = client.call(10, &request).await.topics.remove(0).partitions.remove(0);
    assert_eq!(found.leader_epoch >= 0, found.timestamp >= 0, "both belong to the record");
    (found.error_code, found.offset, found.timestamp)
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_found_by_their_own_timestamps() {
    let server = Server::start().await;
    let mut client = server.with_topic("times", 1).await;
    assert_eq!(ask(&mut client, "times", -3).await, (ErrorCode::NONE, -1, -1), "there is no record yet");
    for (times, codec) in TIMES.into_iter().zip([Compression::None, Compression::Zstd, Compression::Lz4]) {
        assert_eq!(client.produce("times", 0, dated(times, codec)).await.error_code, ErrorCode::NONE);
    }
    let expected = [(0, 0, 50), (20, 0, 50), (51, 3, 90), (90, 3, 90)];
    for (after, offset, found) in expected {
        let found = (ErrorCode::NONE, offset, YEAR_2001 + found);
        assert_eq!(ask(&mut client, "times", YEAR_2001 + after).await, found, "{after}");
    }
    assert_eq!(ask(&mut client, "times", YEAR_2001 + 91).await, (ErrorCode::NONE, -1, -1));
    assert_eq!(ask(&mut client, "times", -3).await, (ErrorCode::NONE, 3, YEAR_2001 + 90));
    assert_eq!(ask(&mut client, "times", -6).await.0, ErrorCode::UNSUPPORTED_VERSION);
    // Native clients look up the time at which the leader received a record.
    let sdk = server.sdk().await;
    let topic = TopicName::parse("times").unwrap();
    assert_eq!(sdk.offset_at_time(&topic, 0, YEAR_2001 + 91).await, Ok(0));
    // Deleted records are no longer found, even in the middle of a batch.
    sdk.trim(&topic, 0, 4).await.unwrap();
    assert_eq!(ask(&mut client, "times", YEAR_2001).await, (ErrorCode::NONE, 5, YEAR_2001 + 90));
    assert_eq!(ask(&mut client, "times", -3).await, (ErrorCode::NONE, 5, YEAR_2001 + 90));
    assert_eq!(ask(&mut client, "times", 1).await, (ErrorCode::NONE, 4, 7));
    server.stop().await;
}

/// Error, epoch and end of a leader epoch.
async fn end_of(client: &mut Client, current_leader_epoch: i32, leader_epoch: i32) -> (ErrorCode, i32, i64) {
    let asked = OffsetForLeaderEpochRequestPartition { partition: 0, current_leader_epoch, leader_epoch };
    let topic = OffsetForLeaderEpochRequestTopic { topic: "epochs".to_owned(), partitions: vec![asked] };
    let request = OffsetForLeaderEpochRequest { replica_id: -1, topics: vec![topic] };
    let found = client.call(4, &request).await.topics.remove(0).partitions.remove(0);
    (found.error_code, found.leader_epoch, found.end_offset)
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_hear_where_a_leader_epoch_ends() {
    let server = Server::start().await;
    let mut client = server.with_topic("epochs", 1).await;
    client.produce("epochs", 0, batch(["a", "b"], ProducerStamp::NONE)).await;
    let topics = client.call(12, &MetadataRequest::default()).await.topics;
    let current = topics[0].partitions[0].leader_epoch;
    assert!(current > 0);
    assert_eq!(end_of(&mut client, -1, 0).await, (ErrorCode::NONE, 0, 0));
    assert_eq!(end_of(&mut client, current, current).await, (ErrorCode::NONE, current, 2));
    assert_eq!(end_of(&mut client, current, current + 1).await, (ErrorCode::NONE, -1, -1), "there was no such epoch");
    assert_eq!(end_of(&mut client, current - 1, current).await.0, ErrorCode::FENCED_LEADER_EPOCH);
    assert_eq!(end_of(&mut client, current + 1, current).await.0, ErrorCode::UNKNOWN_LEADER_EPOCH);
    assert_eq!(end_of(&mut client, current, -1).await, (ErrorCode::NONE, -1, -1));
    server.stop().await;
}
