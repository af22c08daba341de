//! Tests of the endpoints of one key, and of the console's search by key.

use quorate::{Record, TopicAlteration};

use crate::{
    console_records::shown,
    records::{NDJSON, name, start, values},
    support::{Answer, Api},
};

const KEY: &str = "/v1/topics/orders/keys/a";
const RECORDS: &str = "/v1/topics/orders/keys/a/records";
const NEW: (&str, &str) = ("if-none-match", "*");

async fn set(api: &Api, option: &str) {
    api.client.alter_topic(&name("orders"), &TopicAlteration::default().option(option, true)).await.unwrap();
}

async fn indexed() -> Api {
    let api = start(1, 1).await;
    set(&api, "index.keys").await;
    api
}

fn tagged(answer: &Answer) -> (u16, &str) {
    (answer.status.as_u16(), answer.header("etag"))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_append_needs_the_tag_of_its_key() {
    let api = indexed().await;
    assert_eq!(tagged(&api.get(KEY).await), (404, ""));
    assert_eq!(tagged(&api.post(RECORDS, &[("if-match", "\"0\"")], "paid").await), (412, ""));
    assert_eq!(tagged(&api.post(RECORDS, &[NEW], "placed").await), (200, "\"0\""));
    assert_eq!(tagged(&api.post(RECORDS, &[NEW], "placed").await), (412, "\"0\""));
    api.append("another record").await;
    for _ in 0..2 {
        let headers = [("if-match", "\"0\""), ("idempotency-key", "pay"), NDJSON];
        assert_eq!(
            tagged(&api.post(RECORDS, &headers, "{\"value\":\"paid\"}\n{\"value\":\"sent\"}").await),
            (200, "\"3\"")
        );
    }
    let reused = api.post(RECORDS, &[("if-match", "\"0\""), ("idempotency-key", "pay")], "other").await;
    assert_eq!((reused.status.as_u16(), api.get(&format!("{RECORDS}?from=99")).await.status.as_u16()), (422, 400));
    for unsupported in [("if-match", "*"), ("if-match", "\"3\", \"4\""), ("if-match", ""), ("if-none-match", "\"0\"")] {
        assert_eq!(api.post(RECORDS, &[unsupported], "lost").await.status, 400, "{unsupported:?}");
    }
    assert_eq!(api.post(RECORDS, &[NDJSON], "{\"key\":\"b\",\"value\":\"\"}").await.status, 400);
    let value = api.get(KEY).await;
    let all = api.get(RECORDS).await;
    assert_eq!((tagged(&value), value.text(), tagged(&all)), ((200, "\"3\""), "sent", (200, "\"3\"")));
    assert_eq!(values(&all), ["placed", "paid", "sent"]);
    assert_eq!(api.call("GET", KEY, &[("if-none-match", "\"3\"")], "").await.status, 304);

    let first = api.get(&format!("{RECORDS}?limit=2")).await;
    let rest = api.get(&format!("{RECORDS}?from={}", first.header("quorate-next"))).await;
    assert_eq!((tagged(&first), tagged(&rest), values(&rest)), ((200, ""), (200, "\"3\""), vec!["sent".to_owned()]));
    let mut following = api.stream(&format!("{RECORDS}?follow&from=3"), &[]).await;
    assert_eq!(following.line().await["offset"], 3);
    api.append("another record").await;
    assert_eq!(api.post(&format!("{RECORDS}?tombstone"), &[("if-match", "\"3\"")], "").await.status, 200);
    assert_eq!(following.line().await["offset"], 5);
    assert_eq!(tagged(&api.get(KEY).await), (404, "\"5\""));
    for query in ["from=-2", "partition=0", "uncommitted"] {
        assert_eq!(api.get(&format!("{RECORDS}?{query}")).await.status, 400, "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_bytes_are_a_key_with_and_without_an_index() {
    let api = start(1, 3).await;
    let keys: [(&[u8], &str); 7] = [
        (b"\xff\0/ ?", "%ff%00%2F%20%3F"),
        (b"", "~"),
        (b"~", "~~"),
        (b"..", "~.."),
        (b"~a", "~a"),
        (b"a+b", "a+b"),
        (b"records", "records"),
    ];
    assert_eq!(api.post(RECORDS, &[NEW], "placed").await.status, 400);
    for round in ["scanned", "indexed"] {
        for (key, segment) in keys {
            let path = format!("/v1/topics/orders/keys/{segment}");
            let value = format!("{round} {segment}");
            for value in ["old", &value] {
                assert_eq!(api.post(&format!("{path}/records"), &[], value.to_owned()).await.status, 200, "{segment}");
            }
            assert_eq!(api.get(&path).await.text(), value);
            assert_eq!(api.get(&format!("{path}/records?limit=1")).await.header("etag"), "");
            assert_eq!(values(&api.get(&format!("{path}/records")).await).last(), Some(&value));
            assert_eq!(api.client.key(&name("orders"), key).get().await.unwrap().unwrap(), value);
        }
        set(&api, "index.keys").await;
    }
    set(&api, "protected").await;
    let deleted = api.call("DELETE", "/v1/topics/orders", &[], "").await;
    assert!(deleted.status == 400 && deleted.text().contains("is protected"), "{deleted:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_finds_the_newest_records_of_a_key() {
    let api = indexed().await;
    let records = (0..6_000).map(|at| Record::new("", at).with_key(if at % 100 == 7 { "a" } else { "b" }));
    api.client.append(&name("orders")).records(records).await.unwrap();
    let page = api.get("/console/topics/orders?q=key:a").await;
    assert_eq!(shown(&page), Vec::from_iter((10..60).rev().map(|at| (0, 100 * at + 7))));
}
