//! Tests of reads whose records or text are large compared with the memory budget.

use axum::{body::Body, http::Request};
use futures::future::join_all;
use quorate::{Compression, Record};
use serde_json::Value;

use crate::{
    records::{name, start},
    sockets::{connect, next},
    support::Api,
};

const RECORDS: &str = "/v1/topics/orders/records";
/// What one client's readers may hold in these tests: three quarters of half of the budget.
const SHARE: usize = 4 << 20;

/// Returns an API with a small budget, and `count` compressed records with this value.
async fn with(value: &str, count: usize) -> Api {
    let mut api = start(1, 1).await;
    api.limit_memory(8 * SHARE / 3);
    let producer = api.client.producer(&name("orders")).compression(Compression::Zstd).build().await.unwrap();
    for _ in 0..count {
        drop(producer.send(Record::new(value.to_owned(), 7).into()).await.unwrap());
    }
    producer.close().await.unwrap();
    api
}

fn has_value(line: &[u8], value: &str) -> bool {
    serde_json::from_slice::<Value>(line).unwrap()["value"] == value
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_fits_the_budget_and_concurrent_readers_all_get_records() {
    let api = with(&"x".repeat(900_000), 10).await;
    for page in join_all((0..8).map(|_| api.get(RECORDS))).await {
        assert_eq!(page.status, 200, "{}", page.text());
        assert!((900_000..SHARE).contains(&page.body.len()), "{}", page.body.len());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_that_exceeds_the_budget_is_encoded_while_it_is_sent() {
    let value = "\u{1}".repeat(720_000);
    let api = with(&value, 1).await;
    // A response that is not read holds its record, but not its text.
    let unread = api.begin(Request::get(RECORDS).body(Body::empty()).unwrap()).await;
    let page = api.get(RECORDS).await;
    assert_eq!([unread.status(), page.status], [200; 2]);
    assert!(page.body.len() > SHARE && has_value(&page.body, &value));
    assert_eq!(page.header("content-length"), page.body.len().to_string());
    drop(unread);
    assert!(api.get(&format!("{RECORDS}?follow&limit=1")).await.body == page.body);
    let events = api.call("GET", &format!("{RECORDS}?limit=1"), &[("accept", "text/event-stream")], "").await;
    assert!(events.text().ends_with(&format!("data: {}\n", page.text())));
    let message = next(&mut connect(&api, "").await).await;
    assert!(message.is_text() && has_value(&message.into_data(), &value));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_exceeds_the_budget_is_served_to_one_reader_at_a_time() {
    let value = "x".repeat(900_000);
    let mut api = with(&value, 1).await;
    api.limit_memory(1 << 20);
    let path = "/v1/topics/orders/partitions/0/records/0";
    let unread = api.begin(Request::get(path).body(Body::empty()).unwrap()).await;
    assert_eq!([unread.status(), api.get(path).await.status], [200, 429]);
    drop(unread);
    assert!(api.get(path).await.text() == value);
    assert_eq!(api.get("/console/topics/orders/records/0/0").await.status, 200);
    assert!(api.get("/console/topics/orders?q=xxx").await.text().contains("id=\"r0-0\""));
}
