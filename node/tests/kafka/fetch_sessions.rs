//! Incremental fetches.

use std::time::Duration;

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{FetchRequest, FetchRequestForgottenTopic, FetchResponse},
};
use quorate_record::ProducerStamp;

use crate::{
    client::{FETCH, batch, fetch, records},
    server::Server,
};

fn request(session_id: i32, session_epoch: i32, from: impl IntoIterator<Item = (i32, i64)>) -> FetchRequest {
    FetchRequest { session_id, session_epoch, ..fetch("orders", from, Duration::ZERO) }
}

/// The listed partitions, with their numbers of records.
fn listed(response: &FetchResponse) -> Vec<(i32, usize)> {
    assert_eq!(response.error_code, ErrorCode::NONE);
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| (partition.partition_index, records(partition).len())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_lists_only_partitions_with_records_errors_or_new_offsets() {
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 3).await;
    let full = client.call(FETCH, &request(0, 0, [(0, 0), (1, 0), (9, 0)])).await;
    assert_eq!(listed(&full), [(0, 0), (1, 0), (9, 0)]);
    let id = full.session_id;
    assert_eq!(listed(&client.call(FETCH, &request(id, 1, [])).await), [(9, 0)], "the error is repeated");
    for partition in [0, 1] {
        client.produce("orders", partition, batch(["a"], ProducerStamp::NONE)).await;
    }
    let forgotten = FetchRequestForgottenTopic { topic: "orders".to_owned(), topic_id: 0, partitions: vec![9] };
    let changed = FetchRequest { forgotten_topics_data: vec![forgotten], ..request(id, 2, [(0, 1), (2, 0)]) };
    assert_eq!(listed(&client.call(FETCH, &changed).await), [(0, 0), (1, 1), (2, 0)]);
    assert_eq!(listed(&client.call(FETCH, &request(id, 3, [])).await), [(1, 1)], "only the client advances an offset");
    assert_eq!(listed(&client.call(FETCH, &request(id, 4, [(1, 1)])).await), []);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_ends_when_it_is_closed_skips_an_epoch_or_outgrows_a_request() {
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 1).await;
    let unknown = ErrorCode::FETCH_SESSION_ID_NOT_FOUND;
    for (epoch, added, expected) in
        [(-1, 0, ErrorCode::NONE), (2, 0, ErrorCode::INVALID_FETCH_SESSION_EPOCH), (1, 19_999, unknown)]
    {
        let id = client.call(FETCH, &request(0, 0, [(0, 0)])).await.session_id;
        let response = client.call(FETCH, &request(id, epoch, (1..=added).map(|partition| (partition, 0)))).await;
        assert_eq!((response.error_code, response.session_id), (expected, 0));
        assert_eq!(client.call(FETCH, &request(id, 1, [])).await.error_code, unknown);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_without_a_session_waits_for_records_whatever_its_id() {
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 1).await;
    let mut producer = server.with_topic("other", 1).await;
    let sent = client.send(FETCH, &FetchRequest { max_wait_ms: 20_000, ..request(-1, -1, [(0, 0)]) }).await;
    producer.produce("orders", 0, batch(["later"], ProducerStamp::NONE)).await;
    let response: FetchResponse = client.receive(&sent).await;
    assert_eq!(records(&response.responses[0].partitions[0]), [(0, "later".to_owned())]);
    server.stop().await;
}
