//! Kafka clients on topics with a key index or a protection.

use quorate::{TopicName, partition_of_key};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        DeleteRecordsRequest, DeleteRecordsRequestPartition, DeleteRecordsRequestTopic, DeleteTopicsRequest,
        DeleteTopicsRequestTopic,
    },
};
use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record};

use crate::{server::Server, topic_configs::change};

#[tokio::test(flavor = "multi_thread")]
async fn kafka_records_are_indexed_and_cannot_be_deleted_from_a_protected_topic() {
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 2).await;
    assert_eq!(
        change(&mut client, &[("index.keys", 0, "true"), ("protected", 0, "true")], false).await,
        ErrorCode::NONE
    );
    let mut batch = BatchBuilder::new(Compression::Zstd);
    batch.push(&Record::new("placed", 0).with_key("a"));
    let batch = batch.build(ProducerStamp::NONE).unwrap();
    let home = partition_of_key(b"a", 2).cast_signed();
    let misplaced = client.produce("orders", 1 - home, batch.clone()).await;
    assert_eq!(misplaced.error_code, ErrorCode::INVALID_RECORD);
    assert!(misplaced.error_message.unwrap().contains("partitioner=murmur2_random"));
    assert_eq!(client.produce("orders", home, batch).await.error_code, ErrorCode::NONE);

    let partitions = vec![DeleteRecordsRequestPartition { partition_index: home, offset: -1 }];
    let topics = vec![DeleteRecordsRequestTopic { name: "orders".to_owned(), partitions }];
    let trimmed = client.call(2, &DeleteRecordsRequest { topics, timeout_ms: 10_000 }).await;
    assert_eq!(trimmed.topics[0].partitions[0].error_code, ErrorCode::POLICY_VIOLATION);
    let topics = vec![DeleteTopicsRequestTopic { name: Some("orders".to_owned()), ..Default::default() }];
    let deleted = client.call(6, &DeleteTopicsRequest { topics, timeout_ms: 10_000, ..Default::default() }).await;
    assert_eq!(deleted.responses[0].error_code, ErrorCode::POLICY_VIOLATION);
    for (name, value) in [("retention.ms", "1000"), ("retention.bytes", "1048576"), ("cleanup.policy", "compact")] {
        assert_ne!(change(&mut client, &[(name, 0, value)], false).await, ErrorCode::NONE, "{name}");
    }

    let stream = server.sdk().await.key(&TopicName::parse("orders").unwrap(), "a");
    assert_eq!(stream.get().await.unwrap().unwrap(), "placed");
    let conflict = stream.append([Record::new("placed", 0)]).if_new().await.unwrap_err();
    assert_eq!(conflict.code(), Some(quorate::ErrorCode::EndOffsetMismatch));
    server.stop().await;
}
