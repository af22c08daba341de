//! The records of transactions, as readers of both isolation levels see them.

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        FetchResponse, ListOffsetsRequest, ListOffsetsRequestPartition, ListOffsetsRequestTopic, ProduceRequest,
    },
};
use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record, filler};

use super::producer::{COMMITTED, ID, OK, OLDEST, Producer, TOPIC, UNCOMMITTED, V1, V2, fetching, read, start};
use crate::{
    client::{Client, FETCH, PATIENCE, PRODUCE, batch, fetch, leader_epoch, produce, records},
    mirrors,
    server::Server,
    support::until,
};

async fn offset_at(client: &mut Client, timestamp: i64, isolation_level: i8) -> i64 {
    let partition = ListOffsetsRequestPartition { timestamp, ..ListOffsetsRequestPartition::default() };
    let topics = vec![ListOffsetsRequestTopic { name: TOPIC.to_owned(), partitions: vec![partition] }];
    let request = ListOffsetsRequest { replica_id: -1, isolation_level, topics, ..ListOffsetsRequest::default() };
    let found = client.call(7, &request).await.topics.remove(0).partitions.remove(0);
    assert_eq!(found.error_code, OK);
    found.offset
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_readers_see_only_committed_transactions() {
    for versions in [OLDEST, V1, V2] {
        let (server, mut client) = start().await;
        let mut producer = Producer::start(&server.address, ID, versions).await;
        assert_eq!(producer.epoch, 0);
        for (value, commit, offset) in
            [("first", true, 0), ("aborted", false, 2), ("last", true, 4), ("tail", false, 6)]
        {
            let before = read(&mut client, 1, COMMITTED).await;
            for index in [0, 1] {
                assert_eq!(producer.write(index, value).await, offset, "a marker takes one offset: {versions:?}");
            }
            assert_eq!(read(&mut client, 1, COMMITTED).await, before, "{versions:?}");
            assert_eq!(read(&mut client, 1, UNCOMMITTED).await.last().unwrap(), value);
            assert_eq!(producer.end(commit).await, OK, "{versions:?}");
            assert_eq!(offset_at(&mut client, -1, COMMITTED).await, offset + 2, "the response follows the markers");
        }
        assert_eq!(producer.epoch, if versions == V2 { 4 } else { 0 });
        for index in [0, 1] {
            assert_eq!(read(&mut client, index, COMMITTED).await, ["first", "last"], "{versions:?}");
            assert_eq!(read(&mut client, index, UNCOMMITTED).await, ["first", "aborted", "last", "tail"]);
        }
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_transaction_holds_back_later_records_and_lookups() {
    let (server, mut client) = start().await;
    assert_eq!(client.produce(TOPIC, 0, batch(["before"], ProducerStamp::NONE)).await.error_code, OK);
    let mut producer = Producer::start(&server.address, ID, V2).await;
    producer.write(0, "open").await;
    let mut later = BatchBuilder::new(Compression::None);
    later.push(&Record::new("after", 500));
    assert_eq!(client.produce(TOPIC, 0, later.build(ProducerStamp::NONE).unwrap()).await.base_offset, 2);
    // The end, the first record of a time, and the record with the greatest timestamp.
    for (timestamp, committed, uncommitted) in [(-1, 1, 3), (0, 0, 0), (500, -1, 2), (-3, -1, 2)] {
        assert_eq!(offset_at(&mut client, timestamp, COMMITTED).await, committed, "{timestamp}");
        assert_eq!(offset_at(&mut client, timestamp, UNCOMMITTED).await, uncommitted, "{timestamp}");
    }
    for (offset, code) in [(1, OK), (2, OK), (3, OK), (4, ErrorCode::OFFSET_OUT_OF_RANGE)] {
        let found = client.fetch(&fetching(0, offset, COMMITTED, std::time::Duration::ZERO)).await.remove(0);
        assert_eq!((found.error_code, records(&found)), (code, Vec::new()), "{offset}");
        assert!(code != OK || (found.last_stable_offset, found.high_watermark) == (1, 3), "{found:?}");
    }
    let waiting = client.send(FETCH, &fetching(0, 1, COMMITTED, 2 * PATIENCE)).await;
    assert_eq!(producer.end(true).await, OK);
    let found = client.receive::<FetchResponse>(&waiting).await.responses.remove(0).partitions.remove(0);
    assert!(!found.records.unwrap().is_empty(), "the commit ends the wait");
    assert_eq!(read(&mut client, 0, COMMITTED).await, ["before", "open", "after"]);
    assert_eq!(offset_at(&mut client, 500, COMMITTED).await, 2);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn interleaved_transactions_have_their_own_outcomes() {
    let (server, mut client) = start().await;
    let mut one = Producer::start(&server.address, "one", V1).await;
    let mut other = Producer::start(&server.address, "other", V2).await;
    for value in ["a", "b"] {
        one.write(0, &format!("one {value}")).await;
        other.write(0, &format!("other {value}")).await;
    }
    assert_eq!(other.end(true).await, OK);
    assert!(read(&mut client, 0, COMMITTED).await.is_empty());
    assert_eq!(one.end(false).await, OK);
    assert_eq!(read(&mut client, 0, COMMITTED).await, ["other a", "other b"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_outside_of_its_transaction_is_rejected() {
    let (server, mut client) = start().await;
    let mut producer = Producer::start(&server.address, ID, V1).await;
    assert_eq!(producer.produce(0, "before the start").await, Err(ErrorCode::INVALID_TXN_STATE));
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    assert_eq!(producer.add(TOPIC, &[0, 2]).await, [ErrorCode::OPERATION_NOT_ATTEMPTED, unknown]);
    assert_eq!(producer.add("missing", &[0]).await, [unknown]);
    producer.write(1, "added").await;
    assert_eq!(producer.produce(0, "not added").await, Err(ErrorCode::INVALID_TXN_STATE));
    Producer::start(&server.address, "other", V1).await;
    for (name, request) in [
        (None, producer.producing(1, "no id")),
        (Some("other"), producer.producing(1, "the id of another producer")),
        (Some("unknown"), producer.producing(0, "an unknown id")),
    ] {
        let request = ProduceRequest { transactional_id: name.map(str::to_owned), ..request };
        let code = until("the partition decides on the batch", async || {
            let code = client.call(PRODUCE, &request).await.responses[0].partition_responses[0].error_code;
            (code != ErrorCode::NOT_ENOUGH_REPLICAS).then_some(code)
        });
        assert_ne!(code.await, OK, "{name:?}");
    }
    assert_eq!(producer.end(true).await, OK);
    assert_eq!(producer.produce(1, "after the end").await, Err(ErrorCode::INVALID_TXN_STATE));
    assert!(read(&mut client, 0, UNCOMMITTED).await.is_empty());
    assert_eq!(read(&mut client, 1, UNCOMMITTED).await, ["added"]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_requests_have_no_second_effect() {
    for versions in [V1, V2] {
        let (server, mut client) = start().await;
        let mut producer = Producer::start(&server.address, ID, versions).await;
        for _ in 0..2 {
            producer.sequences = [0; 2];
            assert_eq!(producer.write(0, "once").await, 0);
        }
        let late = producer.producing(0, "late");
        let commit = producer.ending(true);
        let abort = producer.ending(false);
        let ended = producer.client.call(versions.end, &commit).await;
        assert_eq!(ended.error_code, OK);
        assert_eq!(producer.client.call(versions.end, &commit).await, ended);
        assert_eq!(producer.client.call(versions.end, &abort).await.error_code, ErrorCode::INVALID_TXN_STATE);
        assert_ne!(client.call(versions.produce, &late).await.responses[0].partition_responses[0].error_code, OK);
        assert_eq!(read(&mut client, 0, UNCOMMITTED).await, ["once"]);
        assert_eq!(offset_at(&mut client, -1, COMMITTED).await, 2);
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_transactional_id_of_an_ordinary_batch_is_ignored() {
    let (server, mut client) = start().await;
    for name in ["", ID] {
        let plain = produce(TOPIC, [(0, batch(["plain"], ProducerStamp::NONE))], -1);
        let request = ProduceRequest { transactional_id: Some(name.to_owned()), ..plain };
        assert_eq!(client.call(PRODUCE, &request).await.responses[0].partition_responses[0].error_code, OK);
    }
    assert_eq!(read(&mut client, 0, COMMITTED).await, ["plain"; 2]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_batch_that_stands_for_a_marker_has_its_leader_epoch() {
    let (server, mut client) = start().await;
    let mut producer = Producer::start(&server.address, ID, V1).await;
    producer.write(0, "committed").await;
    assert_eq!(producer.end(true).await, OK);
    let mut from = async |offset| {
        client.fetch(&fetch(TOPIC, [(0, offset)], PATIENCE)).await.remove(0).records.unwrap().into_bytes()
    };
    let record = from(0).await;
    let marker = from(1).await;
    assert_eq!(marker, filler(1, 1, leader_epoch(&record)));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_writes_to_a_mirror_only_after_its_promotion() {
    for versions in [V1, V2] {
        let server = Server::start().await;
        let sdk = server.sdk().await;
        let topic = mirrors::create(&sdk, TOPIC, mirrors::mirrored()).await;
        mirrors::copy(&sdk, mirrors::first_partition(&topic), 0..5, Vec::new().into(), 0).await.unwrap();
        let mut producer = Producer::start(&server.address, ID, versions).await;
        if versions == V1 {
            assert_eq!(producer.add(TOPIC, &[0]).await, [OK]);
        }
        assert_eq!(producer.produce(0, "early").await, Err(ErrorCode::POLICY_VIOLATION));
        assert_eq!(producer.end(false).await, OK);
        // A marker would be a local write.
        mirrors::copy(&sdk, mirrors::first_partition(&topic), 5..7, Vec::new().into(), 0).await.unwrap();
        mirrors::promote(&sdk, &topic, None).await;
        assert_eq!(producer.write(0, "late").await, 7);
        assert_eq!(producer.end(true).await, OK);
        until("the record is committed", async || read(&mut producer.client, 0, COMMITTED).await == ["late"]).await;
        server.stop().await;
    }
}
