//! Tests of the limits and topic options that apply to appends, through HTTP and the SDK.

use std::time::Duration;

use futures::future::join_all;
use quorate::{ErrorCode, OffsetQuery, Position, ProduceError, Record, TopicAlteration, limits::BATCH_BYTES_MAX};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::{
    records::{NDJSON, name, start, values},
    support::Api,
};

const RECORDS: &str = "/v1/topics/orders/records";
const TIMEOUT: Duration = Duration::from_secs(60);

async fn set(api: &Api, option: &str, value: impl ToString) {
    let alteration = TopicAlteration::default().option(option, value);
    api.client.alter_topic(&name("orders"), &alteration).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_with_too_many_headers_is_not_sent() {
    let api = start(1, 1).await;
    let line = |count| json!({"value": "x", "headers": vec![json!({"key": "h", "value": ""}); count]}).to_string();
    let rejected = api.post(RECORDS, &[NDJSON], line(65_537)).await;
    assert!(rejected.status == 413 && rejected.text().contains("65537 headers"), "{}", rejected.text());
    let producer = api.client.producer(&name("orders")).build().await.unwrap();
    let record = (0..65_537).fold(Record::new("x", 0), |record, _| record.with_header("h", ""));
    assert!(matches!(producer.send(record.into()).await, Err(ProduceError::Encode(_))));
    assert_eq!(api.post(RECORDS, &[NDJSON], line(65_536)).await.status, 200);
    assert_eq!(values(&api.get(RECORDS).await), ["x"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn records_up_to_the_largest_max_message_bytes_are_replicated_and_read() {
    let api = start(3, 1).await;
    let producer = api.client.producer(&name("orders")).build().await.unwrap();
    let large = "v".repeat(5 << 20);
    assert_eq!(api.post(RECORDS, &[], large.clone()).await.status, 413);
    set(&api, "max.message.bytes", BATCH_BYTES_MAX).await;
    assert_eq!(api.post(RECORDS, &[], large.clone()).await.status, 200);
    // The batch header and the fields around the value take 74 bytes.
    let of_size = |size| Record::new(vec![b'v'; size], 0).into();
    producer.send(of_size(BATCH_BYTES_MAX - 74)).await.unwrap().await.unwrap();
    assert!(matches!(producer.send(of_size(BATCH_BYTES_MAX - 73)).await, Err(ProduceError::RecordTooLarge { .. })));
    let mut consumer = api.client.consumer(&name("orders")).from(Position::First).build().await.unwrap();
    for (offset, size) in [large.len(), BATCH_BYTES_MAX - 74].into_iter().enumerate() {
        assert_eq!(consumer.poll(TIMEOUT).await.unwrap()[0].record.value.as_ref().unwrap().len(), size);
        assert_eq!(values(&api.get(&format!("{RECORDS}?from={offset}&limit=1")).await)[0].len(), size);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_follows_a_lower_max_message_bytes() {
    let api = start(1, 2).await;
    let producer = api.client.producer(&name("orders")).partition(Some(0)).build().await.unwrap();
    let send = async |size| producer.send(Record::new(vec![0; size], 0).into()).await;
    set(&api, "max.message.bytes", 1_000).await;
    assert_eq!(send(2_000).await.unwrap().await.unwrap_err().code(), Some(ErrorCode::TooLarge));
    for delivery in join_all((0..100).map(|_| send(300))).await {
        delivery.unwrap().await.unwrap();
    }
    assert!(matches!(send(2_000).await, Err(ProduceError::RecordTooLarge { size_max: 939, .. })));
    // A request for several partitions is rejected as a whole.
    let lines = [json!({"partition": 0, "value": "v".repeat(2_000)}), json!({"partition": 1, "value": "v"})];
    assert_eq!(api.post(RECORDS, &[NDJSON], format!("{}\n{}", lines[0], lines[1])).await.status, 413);
    assert_eq!(api.client.offset(&name("orders"), 1, OffsetQuery::Last).await, Ok(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn timestamp_options_apply_and_a_repeated_key_still_succeeds() {
    let api = start(1, 1).await;
    let old = json!({"value": "old", "timestamp_ms": 5}).to_string();
    let post = async |key| api.post(RECORDS, &[NDJSON, ("idempotency-key", key)], old.clone()).await;
    assert_eq!(post("first").await.status, 200);
    set(&api, "message.timestamp.before.max.ms", 3_600_000).await;
    assert_eq!(post("first").await.json()["appended"][0]["duplicate"], true);
    let rejected = post("second").await;
    assert!(rejected.status == 400 && rejected.text().contains("before.max.ms"), "{}", rejected.text());
    let producer = api.client.producer(&name("orders")).build().await.unwrap();
    let send = async |time_ms| producer.send(Record::new("sdk", time_ms).into()).await.unwrap().await;
    assert!(send(5).await.unwrap_err().has_no_side_effects());
    assert_eq!(send(-1).await.unwrap().offset, 1, "the producer continues");
    set(&api, "message.timestamp.type", "LogAppendTime").await;
    assert_eq!(post("second").await.status, 200);
    assert_eq!(post("second").await.json()["appended"][0]["duplicate"], true);
    let read = api.get(&format!("{RECORDS}?from=2")).await.json();
    assert!(read["timestamp_ms"].as_i64().unwrap() > 1_000_000_000_000, "{read}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_smaller_segment_size_applies_to_a_running_topic() {
    let api = start(1, 1).await;
    set(&api, "retention.bytes", 1 << 20).await;
    set(&api, "segment.bytes", 1 << 20).await;
    for _ in 0..6 {
        assert_eq!(api.post(RECORDS, &[], vec![0; 600_000]).await.status, 200);
    }
    // Only sealed segments are deleted by size.
    let deleted = async {
        while api.client.offset(&name("orders"), 0, OffsetQuery::First).await == Ok(0) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, deleted).await.unwrap();
}
