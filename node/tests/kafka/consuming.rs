//! Fetching from many partitions, and looking up start offsets.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsRequestPartition, ListOffsetsRequestTopic,
        MetadataRequest,
    },
};
use quorate_record::ProducerStamp;

use crate::{
    client::{Client, FETCH, PATIENCE, batch, fetch, records},
    server::Server,
};

const PARTITIONS: i32 = 10;

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_waits_for_all_partitions_at_once() {
    let server = Server::start().await;
    let mut consumer = server.with_topic("many", PARTITIONS as u32).await;
    let mut producer = Client::connect(&server.address).await;
    let from_start = || (0..PARTITIONS).map(|partition| (partition, 0));
    let began = Instant::now();
    let nothing = consumer.fetch(&fetch("many", from_start(), Duration::from_millis(50))).await;
    assert!(began.elapsed() >= Duration::from_millis(50));
    assert!(nothing.iter().all(|partition| partition.error_code == ErrorCode::NONE && records(partition).is_empty()));
    let waiting = consumer.send(FETCH, &fetch("many", from_start(), PATIENCE)).await;
    producer.produce("many", 7, batch(["seven"], ProducerStamp::NONE)).await;
    let found: FetchResponse = consumer.receive(&waiting).await;
    let found: Vec<_> = found.responses[0].partitions.iter().map(|partition| records(partition).len()).collect();
    assert_eq!(found, [0, 0, 0, 0, 0, 0, 0, 1, 0, 0]);
    // With more bytes to wait for, one record is not enough.
    let patient = FetchRequest { min_bytes: 150, ..fetch("many", from_start(), PATIENCE) };
    let waiting = consumer.send(FETCH, &patient).await;
    producer.produce("many", 3, batch(["three"], ProducerStamp::NONE)).await;
    producer.produce("many", 4, batch(["four"], ProducerStamp::NONE)).await;
    let found: FetchResponse = consumer.receive(&waiting).await;
    let found: usize = found.responses[0].partitions.iter().map(|partition| records(partition).len()).sum();
    assert!((2..=3).contains(&found), "{found}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_partitions_do_not_starve_the_others() {
    const BATCH: usize = 100_000;
    let server = Server::start().await;
    let mut client = server.with_topic("fair", PARTITIONS as u32).await;
    for partition in 0..PARTITIONS {
        for _ in 0..3 {
            let large = batch([vec![b'x'; BATCH]], ProducerStamp::NONE);
            assert_eq!(client.produce("fair", partition, large).await.error_code, ErrorCode::NONE);
        }
    }
    // The limit fits two batches, from one partition or from two, and the client never advances past its first offsets.
    let request = FetchRequest {
        max_bytes: 5 * BATCH as i32 / 2,
        ..fetch("fair", (0..PARTITIONS).map(|partition| (partition, 0)), PATIENCE)
    };
    let mut served = BTreeSet::new();
    for _ in 0..PARTITIONS {
        let found = client.fetch(&request).await;
        let found = found.iter().filter(|partition| !records(partition).is_empty());
        let found: Vec<i32> = found.map(|partition| partition.partition_index).collect();
        assert!((1..=2).contains(&found.len()), "{found:?}");
        served.extend(found);
    }
    assert_eq!(served.len(), PARTITIONS as usize, "{served:?}");
    // A batch is returned whole, however little the client requests.
    let small = FetchRequest { max_bytes: 1, ..request };
    let found = client.fetch(&small).await;
    assert_eq!(found.iter().map(|partition| records(partition).len()).sum::<usize>(), 1);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_hear_what_they_can_act_on() {
    let server = Server::start().await;
    let mut client = server.with_topic("known", 1).await;
    client.produce("known", 0, batch(["a", "b"], ProducerStamp::NONE)).await;
    let range = ErrorCode::OFFSET_OUT_OF_RANGE;
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    for offset in [3, -5] {
        assert_eq!(client.fetch(&fetch("known", [(0, offset)], PATIENCE)).await[0].error_code, range);
    }
    let found = client.fetch(&fetch("known", [(0, 1), (1, 0), (0, 1)], PATIENCE)).await;
    let codes: Vec<_> = found.iter().map(|partition| partition.error_code).collect();
    assert_eq!(codes, [ErrorCode::NONE, unknown, ErrorCode::INVALID_REQUEST], "nobody asks for a partition twice");
    assert_eq!((found[0].high_watermark, found[0].last_stable_offset, found[0].log_start_offset), (2, 2, 0));
    let hidden = client.fetch(&fetch("_quorate/consumer-groups", [(0, 0)], PATIENCE)).await;
    assert_eq!(hidden[0].error_code, unknown);
    // By topic ID, as newer clients do.
    let topics = client.call(12, &MetadataRequest::default()).await.topics;
    let mut request = fetch("", [(0, 0)], PATIENCE);
    request.topics[0].topic_id = topics[0].topic_id;
    let found: FetchResponse = client.call(17, &request).await;
    assert_eq!(records(&found.responses[0].partitions[0]).len(), 2);
    request.topics[0].topic_id += 1;
    let found: FetchResponse = client.call(17, &request).await;
    assert_eq!(found.responses[0].partitions[0].error_code, ErrorCode::UNKNOWN_TOPIC_ID);
    let found: FetchResponse = client.call(17, &FetchRequest { session_id: 5, session_epoch: 1, ..request }).await;
    assert_eq!(found.error_code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_are_found_by_place() {
    let server = Server::start().await;
    let mut client = server.with_topic("times", 1).await;
    client.produce("times", 0, batch(["a", "b"], ProducerStamp::NONE)).await;
    let question = |timestamp| ListOffsetsRequestPartition { timestamp, ..ListOffsetsRequestPartition::default() };
    let mut ask = async |times: &[i64]| {
        let partitions = times.iter().copied().map(question).collect();
        let topic = ListOffsetsRequestTopic { name: "times".to_owned(), partitions };
        let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..ListOffsetsRequest::default() };
        let answer = client.call(10, &request).await;
        answer.topics[0].partitions.iter().map(|found| (found.error_code.0, found.offset)).collect::<Vec<_>>()
    };
    let expected = [(-1, 0, 2), (-2, 0, 0), (-4, 0, 0), (-5, 0, -1), (-3, 0, 0), (0, 0, 0), (1, 0, -1)];
    for (time, code, offset) in expected {
        assert_eq!(ask(&[time]).await, [(code, offset)], "{time}");
    }
    assert_eq!(ask(&[-1, -2]).await, [(0, 2), (42, -1)], "nobody asks for a partition twice");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_does_not_look_like_a_disk_failure_to_a_waiting_fetch() {
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 1).await;
    let sent = client.send(FETCH, &fetch("orders", [(0, 0)], PATIENCE)).await;
    server.sdk().await.delete_topic(&"orders".parse().unwrap()).await.unwrap();
    let code = client.receive::<FetchResponse>(&sent).await.responses[0].partitions[0].error_code;
    assert!(matches!(code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::NOT_LEADER_OR_FOLLOWER), "{code}");
    server.stop().await;
}
