//! Tests of transactions: writing them, and reading topics that have them, in the API and in the console.

use std::time::Duration;

use quorate::{Client, Grant, Name, Record, Transaction, TransactionalProducer};
use serde_json::json;

use crate::{
    console_records::shown,
    records::{NDJSON, create, name, start, values},
    support::{Answer, Api, until},
};

const TRANSACTIONS: &str = "/v1/transactions";
const RECORDS: &str = "/v1/topics/orders/records";
const PARTITION: &str = "/v1/topics/orders/partitions/0";
const PAGE: &str = "/console/topics/orders";
const WITHIN: Duration = Duration::from_secs(60);

fn line(topic: &str, value: &str) -> String {
    format!("{}\n", json!({"topic": topic, "value": value}))
}

async fn commit(api: &Api, values: &[&str]) -> Answer {
    let body: String = values.iter().map(|value| line("orders", value)).collect();
    let answer = api.post(TRANSACTIONS, &[NDJSON], body).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer
}

/// Returns an open transaction whose only record is in partition 0.
async fn open<'a>(api: &Api, producer: &'a mut TransactionalProducer, value: &'static str) -> Transaction<'a> {
    let orders = name("orders");
    let mut transaction = producer.begin();
    transaction.send_to(&orders, 0, Record::new(value, 1)).await.unwrap();
    until("the partition has an open transaction", async || {
        let found = api.client.partition_transactions(&orders, 0).await.unwrap();
        if found.open.is_empty() { Err(format!("{found:?}")) } else { Ok(()) }
    })
    .await;
    transaction
}

async fn read(api: &Api, query: &str) -> Vec<String> {
    let page = api.get(&format!("{RECORDS}?{query}")).await;
    assert_eq!(page.status, 200, "{query}: {}", page.text());
    values(&page)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_writes_to_all_its_topics_or_to_none() {
    let api = start(1, 2).await;
    create(&api, "shop/ledger", 1).await;
    let first = r#"{"topic":"orders","partition":1,"value":"paid"}"#.to_owned() + "\n";
    let answer =
        api.post(TRANSACTIONS, &[], first.clone() + &line("shop/ledger", "a") + &line("shop:ledger", "b")).await;
    let appended = json!([
        {"topic": "orders", "partition": 1, "offset": 0, "last_offset": 0, "count": 1},
        {"topic": "shop/ledger", "partition": 0, "offset": 0, "last_offset": 1, "count": 2},
    ]);
    assert_eq!(answer.json()["appended"], appended, "{}", answer.text());
    let id = answer.json()["transactional_id"].take();
    assert!(id.as_str().unwrap().starts_with("quorate-http-"), "{id}");
    assert_eq!(commit(&api, &["again"]).await.json()["transactional_id"], id, "the id is reused");

    let compacted = json!({"options": {"cleanup.policy": "compact"}}).to_string();
    assert_eq!(api.call("PUT", "/v1/topics/prices", &[], compacted).await.status, 201);
    for (second, status, part) in [
        (r#"{"value":"x"}"#.to_owned(), 400, "line 2: the record has no topic"),
        (r#"{"topic":7,"value":"x"}"#.to_owned(), 400, "line 2"),
        ("hello".to_owned(), 400, "line 2"),
        (line("nowhere", "x"), 404, "line 2"),
        (r#"{"topic":"orders","partition":2,"value":"x"}"#.to_owned(), 404, "no partition 2"),
        (line("shop/ledger", &"x".repeat(2 << 20)), 413, "aborted"),
        (line("prices", "without a key"), 400, "key"),
        (line("orders", "x").repeat(100_000), 413, "limited to"),
    ] {
        let answer = api.post(TRANSACTIONS, &[], first.clone() + &second).await;
        assert!(answer.status == status && answer.text().contains(part), "{part}: {}", answer.text());
        assert_eq!(answer.json()["outcome"], "none");
    }
    assert_eq!(api.post(TRANSACTIONS, &[], "").await.status, 400);
    assert_eq!(api.post(TRANSACTIONS, &[("idempotency-key", "a")], first.clone()).await.status, 400);
    for query in ["timeout=soon", "timeout=9d", "transactional_id="] {
        assert_eq!(api.post(&format!("{TRANSACTIONS}?{query}"), &[], first.clone()).await.status, 400, "{query}");
    }
    let mut all = read(&api, "").await;
    all.sort();
    assert_eq!(all, ["again", "paid"]);
    assert_eq!(values(&api.get("/v1/topics/shop:ledger/records").await), ["a", "b"]);
    assert_eq!(api.client.unfinished_transactions().await.unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_needs_permissions_on_its_id_and_on_all_topics() {
    let mut api = start(1, 1).await;
    create(&api, "secrets", 1).await;
    let grants =
        ["write orders", "read secrets", "write transaction:quorate-http-*"].map(|text| Grant::parse(text).unwrap());
    let anna = api.cluster.add_user(&Name::parse("anna").unwrap(), &grants).await.unwrap();
    api.serve(Client::connect(&anna).await.unwrap());
    for (query, topic) in [("?transactional_id=billing", "orders"), ("", "secrets")] {
        let answer = api.post(&format!("{TRANSACTIONS}{query}"), &[], line("orders", "no") + &line(topic, "no")).await;
        assert!(answer.status == 403 && answer.json()["outcome"] == "none", "{}", answer.text());
    }
    commit(&api, &["yes"]).await;
    assert_eq!(read(&api, "").await, ["yes"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_skip_aborted_records_and_end_at_an_open_transaction() {
    let api = start(1, 1).await;
    let mut producer = api.client.transactional("<billing>").timeout(10 * WITHIN).build().await.unwrap();
    // The offsets 2, 4 and 6 are markers.
    commit(&api, &["a", "b"]).await;
    open(&api, &mut producer, "aborted").await.abort().await.unwrap();
    commit(&api, &["c"]).await;
    let transaction = open(&api, &mut producer, "open").await;
    api.append("later").await;

    assert_eq!(read(&api, "").await, ["a", "b", "c"]);
    assert_eq!(read(&api, "from=-2").await, ["b", "c"]);
    assert_eq!(read(&api, "from=8").await, [""; 0]);
    assert_eq!(read(&api, "uncommitted").await, ["a", "b", "aborted", "c", "open", "later"]);
    assert_eq!(read(&api, "uncommitted&from=-4").await, ["aborted", "c", "open", "later"]);
    let last = api.get(&format!("{RECORDS}?from=last")).await.header("quorate-next").to_owned();
    assert_eq!(api.get(PARTITION).await.json(), json!({"partition": 0, "start": 0, "end": 9, "last_stable_offset": 7}));
    for (offset, part) in
        [(2, "removed-record"), (3, "removed-record"), (7, "open transaction"), (8, "open transaction")]
    {
        let answer = api.get(&format!("{PARTITION}/records/{offset}")).await;
        assert!(answer.status == 404 && answer.text().contains(part), "{offset}: {}", answer.text());
    }
    assert_eq!(api.get(&format!("{PARTITION}/records/3?uncommitted")).await.text(), "aborted");
    for (to, offset) in [("last", 7), ("-1", 5)] {
        let reset =
            api.call("PUT", "/v1/groups/g/offsets", &[], json!({"topic": "orders", "to": to}).to_string()).await;
        assert_eq!(reset.json()["partitions"][0]["now"], offset, "{}", reset.text());
    }

    assert_eq!(shown(&api.get(PAGE).await), [(0, 5), (0, 1), (0, 0)]);
    let page = api.get(&format!("{PAGE}/partitions")).await;
    assert!(page.text().contains("&lt;billing&gt;") && page.text().contains("holds back partition 0 from offset 7"));

    transaction.commit().await.unwrap();
    assert_eq!(read(&api, &format!("from={last}")).await, ["open", "later"]);
    assert_eq!(api.get(PARTITION).await.json(), json!({"partition": 0, "start": 0, "end": 10}));
    assert!(!api.get(&format!("{PAGE}/partitions")).await.text().contains("Open transactions"));
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribers_get_the_records_of_their_isolation() {
    let api = start(1, 1).await;
    let mut producer = api.client.transactional("billing").timeout(10 * WITHIN).build().await.unwrap();
    let mut committed = api.stream(&format!("{RECORDS}?follow"), &[]).await;
    let mut all = api.stream(&format!("{RECORDS}?follow&uncommitted"), &[]).await;
    for round in ["a", "b", "c"] {
        let transaction = open(&api, &mut producer, "aborted").await;
        assert_eq!(all.line().await["value"], "aborted");
        commit(&api, &[round]).await;
        assert_eq!(all.line().await["value"], round);
        transaction.abort().await.unwrap();
        assert_eq!(committed.line().await["value"], round);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn open_transactions_are_listed_with_what_they_hold_back() {
    let api = start(1, 1).await;
    let mut producer = api.client.transactional("<i>").build().await.unwrap();
    let transaction = open(&api, &mut producer, "a").await;
    assert_eq!(api.get(RECORDS).await.header("quorate-held-back"), "true");
    assert_eq!(api.get(TRANSACTIONS).await.json()[0]["id"], "<i>");
    assert_eq!(api.get("/v1/topics/orders/transactions").await.json()[0]["first_offset"], 0);
    let page = api.get("/console/transactions").await;
    assert!(
        page.text().contains("orders, partition 0, from offset 0") && !page.text().contains("<i>"),
        "{}",
        page.text()
    );
    transaction.commit().await.unwrap();
    crate::console::wait_for_page(&api, "/console/transactions", "No transaction is open").await;
}
