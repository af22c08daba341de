//! Tests of compacted topics, in the API and in the console.

use std::ops::Range;

use quorate::{Name, PartitionId, Record};
use serde_json::{Value, json};

use crate::{
    console::{post, wait_for_page},
    console_records::{hidden, link, shown},
    records::{NDJSON, name},
    sockets::{connect, next},
    support::{Answer, Api},
};

const TOPIC: &str = "/v1/topics/orders";
const RECORDS: &str = "/v1/topics/orders/records";
const PAGE: &str = "/console/topics/orders";

/// Starts a cluster with a compacted topic whose tombstones expire after this time.
async fn compacted(partitions: u32, delete_retention_ms: u64) -> Api {
    let api = Api::start(1).await;
    let options = json!({"cleanup.policy": "compact", "delete.retention.ms": delete_retention_ms});
    let created = api.call("PUT", TOPIC, &[], json!({"partitions": partitions, "options": options}).to_string()).await;
    assert_eq!(created.status, 201, "{}", created.text());
    api
}

async fn compact(api: &Api) {
    let answer = api.post(&format!("{TOPIC}/compact?wait=2m"), &[], "").await;
    assert_eq!(answer.json()["done"], true, "{}", answer.text());
}

/// Fills a partition up to `end`, and compacts it until only the records at the offsets `kept` remain.
async fn leave(api: &Api, partition: u32, kept: &[u64], end: u64) {
    let record = |offset: u64| match offset {
        _ if kept.contains(&offset) => {
            Record::new(format!("kept {offset}"), offset as i64).with_key(format!("{partition}-{offset}"))
        }
        _ if offset + 1 == end => quorate::tombstone("removed"),
        _ => Record::new("removed", offset as i64).with_key("removed"),
    };
    for start in (0..end).step_by(5_000) {
        let records = (start..end.min(start + 5_000)).map(record);
        api.client.append(&name("orders")).partition(partition).records(records).await.unwrap();
    }
    // The first pass keeps the tombstone.
    for _ in 0..10 {
        compact(api).await;
        if api.get(&format!("{TOPIC}/partitions/{partition}/records/{}", end - 1)).await.status == 404 {
            return;
        }
    }
    panic!("the last record was not removed");
}

fn field(answer: &Answer, name: &str) -> Vec<Value> {
    assert_eq!(answer.status, 200, "{}", answer.text());
    answer.text().lines().map(|line| serde_json::from_str::<Value>(line).unwrap()[name].take()).collect()
}

async fn offsets(api: &Api, query: &str) -> Vec<Value> {
    field(&api.get(&format!("{RECORDS}?{query}")).await, "offset")
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_and_single_records_skip_gaps_without_returning_another_record() {
    let api = compacted(1, 0).await;
    let kept = [7, 8, 40, 9_000, 9_002];
    leave(&api, 0, &kept, 12_000).await;
    assert_eq!(offsets(&api, "from=first").await, kept);
    assert_eq!(offsets(&api, "from=41").await, kept[3..]);

    let mut paged = Vec::new();
    let mut page = api.get(&format!("{RECORDS}?limit=2")).await;
    while !page.body.is_empty() {
        paged.extend(field(&page, "offset"));
        page = api.get(&format!("{RECORDS}?limit=2&from={}", page.header("quorate-next"))).await;
    }
    assert_eq!(paged, kept);
    assert!(page.header("quorate-next").starts_with("0.12000~"), "{page:?}");
    let waited = api.get(&format!("{RECORDS}?from=9003&wait=1s")).await;
    assert!(waited.body.is_empty() && waited.header("quorate-next").starts_with("0.12000~"), "{waited:?}");

    for count in 0..8 {
        assert_eq!(offsets(&api, &format!("from=-{count}")).await, kept[5_usize.saturating_sub(count)..], "{count}");
    }
    let value = async |offset: u64| api.get(&format!("{TOPIC}/partitions/0/records/{offset}")).await;
    assert_eq!(value(40).await.text(), "kept 40");
    for (offset, next) in [(0, 7), (9, 40), (9_001, 9_002), (11_999, 12_000)] {
        let problem = value(offset).await.json();
        assert_eq!((&problem["status"], &problem["type"]), (&json!(404), &json!("urn:quorate:problem:removed-record")));
        assert!(problem["detail"].as_str().unwrap().ends_with(&format!("offset {next}")), "{problem}");
    }
    assert_eq!(value(12_000).await.json()["type"], "urn:quorate:problem:unknown-record");
    api.post(&format!("{TOPIC}/partitions/0/trim"), &[], r#"{"before": "-3"}"#).await;
    assert_eq!(offsets(&api, "from=first").await, kept[2..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_cross_gaps_and_continue_with_new_records() {
    let api = compacted(1, 0).await;
    leave(&api, 0, &[3, 5, 90], 100).await;
    let mut lines = api.stream(&format!("{RECORDS}?follow"), &[]).await;
    let mut events = api.stream(RECORDS, &[("accept", "text/event-stream")]).await;
    let mut socket = connect(&api, "").await;
    assert_eq!(events.event().await.0, "0.0");
    for offset in [3, 5, 90, 100] {
        if offset == 100 {
            assert_eq!(api.post(&format!("{RECORDS}?key=new"), &[], "value").await.status, 200);
        }
        assert_eq!(lines.line().await["offset"], offset);
        assert_eq!(events.event().await.0, format!("0.{}", offset + 1));
        let message = next(&mut socket).await;
        assert!(message.to_text().unwrap().contains(&format!("\"offset\":{offset},")), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_that_is_only_a_gap_is_empty_and_does_not_hide_others() {
    let api = compacted(3, 0).await;
    leave(&api, 0, &[], 300).await;
    let page = api.get(RECORDS).await;
    assert!(page.body.is_empty() && page.header("quorate-next").starts_with("0.300-1.0-2.0~"), "{page:?}");
    assert!(api.get(PAGE).await.text().contains("No records."));
    assert!(field(&api.get(&format!("{TOPIC}/table")).await, "key").is_empty());

    leave(&api, 1, &[10, 30], 200).await;
    leave(&api, 2, &[20, 40], 100).await;
    let mut newest = field(&api.get(&format!("{RECORDS}?from=-3")).await, "value");
    newest.sort_by_key(Value::to_string);
    assert_eq!(newest, ["kept 20", "kept 30", "kept 40"]);
    assert_eq!(shown(&api.get(PAGE).await), [(2, 40), (1, 30), (2, 20), (1, 10)]);
    assert_eq!(shown(&api.get(&format!("{PAGE}?q=30")).await), [(1, 30)]);

    let group = Name::parse_group("billing").unwrap();
    let topic = api.client.topic(&name("orders")).await.unwrap().id;
    let reset = api.call("PUT", "/v1/groups/billing/offsets", &[], r#"{"topic": "orders", "to": "first"}"#).await;
    assert_eq!(reset.status, 200, "{}", reset.text());
    assert_eq!(api.client.group(&group).await.unwrap().committed[0].0, PartitionId { topic, index: 0 });
    wait_for_page(&api, "/console/groups/billing", "up to 72 records").await;
    wait_for_page(&api, "/console/topics", "≤\u{a0}600").await;
}

/// Returns the offsets on a console page and on those that the links with this text lead to.
async fn browse(api: &Api, path: &str, words: &str) -> Vec<u64> {
    let mut offsets = Vec::new();
    let mut path = path.to_owned();
    for _ in 0..10 {
        let page = api.get(&path).await;
        offsets.extend(shown(&page).into_iter().map(|(_, offset)| offset));
        let Some(next) = link(&page, words) else { return offsets };
        path = next;
    }
    panic!("the pages do not end: {path}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_browses_and_searches_across_gaps() {
    let api = compacted(1, 0).await;
    let ranges: [Range<u64>; 4] = [5..6, 1_000..1_130, 9_000..9_001, 20_000..20_002];
    let mut kept: Vec<u64> = ranges.into_iter().flatten().collect();
    leave(&api, 0, &kept, 30_000).await;
    assert_eq!(browse(&api, &format!("{PAGE}?q=0"), "Newer").await, kept);
    kept.reverse();
    assert_eq!(browse(&api, PAGE, "Older").await, kept);
    assert_eq!(browse(&api, &format!("{PAGE}?q=kept"), "Continue").await, kept);
    let by_key = api.get(&format!("{PAGE}?q=key:0-5")).await;
    assert!(
        shown(&by_key) == [(0, 5)] && by_key.text().contains("30,000 offsets scanned (complete)"),
        "{}",
        by_key.text()
    );
    assert!(api.get(&format!("{PAGE}?q=6")).await.text().contains("offset 6 was removed by compaction"));
    assert!(!api.get(&format!("{PAGE}?q=5")).await.text().contains("was removed"));

    let record = async |offset: u64| api.get(&format!("{PAGE}/records/0/{offset}")).await;
    let removed = record(8_999).await;
    assert!(removed.status == 404 && !removed.text().contains("kept"), "{}", removed.text());
    for (words, offset) in [("Previous", 1_129), ("Next", 20_000)] {
        let adjacent = api.get(&link(&record(9_000).await, words).unwrap()).await;
        assert_eq!(adjacent.header("location"), format!("{PAGE}/records/0/{offset}"));
    }
    assert_eq!(api.get(&link(&record(5).await, "Previous").unwrap()).await.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_table_has_the_last_value_of_each_key_and_records_need_keys() {
    let api = compacted(3, 3_600_000).await;
    let table = async |query: &str| api.get(&format!("{TOPIC}/table{query}")).await;
    for (key, value) in [("c", "1"), ("a", "2"), ("b", "3"), ("a", "4")] {
        api.post(&format!("{RECORDS}?key={key}"), &[], value).await;
        assert_eq!(field(&table(&format!("?key={key}")).await, "value"), [value]);
    }
    assert_eq!(api.post(&format!("{RECORDS}?key=b&tombstone"), &[], "").await.status, 200);
    for _ in 0..2 {
        let all = table("").await;
        assert_eq!(field(&all, "value"), ["4", "1"]);
        assert_eq!(all.header("content-length"), all.body.len().to_string());
        assert_eq!(table("?key=b").await.status, 404);
        assert!(api.get(PAGE).await.text().contains(">tombstone<"));
        compact(&api).await;
    }
    assert_eq!(table("?partition=3").await.status, 404);

    let mixed = r#"{"key":"x","value":"1","partition":1}
                   {"value":"2","partition":2}"#;
    for (query, headers, body, part) in [
        ("", &[][..], "value", "key"),
        ("", &[NDJSON], mixed, "record 2 of the request has no key"),
        ("?tombstone", &[], "", "?key=KEY&tombstone"),
        ("?key=a&tombstone", &[], "value", "send an empty body"),
    ] {
        let answer = api.post(&format!("{RECORDS}{query}"), headers, body).await;
        assert!(answer.status == 400 && answer.text().contains(part), "{}", answer.text());
    }
    assert_eq!(field(&table("").await, "key"), ["a", "c"]);

    for (partition, time) in [(0, 1), (1, 3), (2, 2)] {
        let record = Record::new(format!("at {time}"), time).with_key("b");
        api.client.append(&name("orders")).partition(partition).records([record]).await.unwrap();
    }
    assert_eq!(field(&table("").await, "value"), ["4", "at 3", "1"], "of several partitions, the latest record counts");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_must_fit_into_the_memory_budget() {
    let mut api = compacted(1, 0).await;
    let records = (0..30).map(|number| Record::new("x".repeat(100_000), 0).with_key(format!("key-{number}")));
    api.client.append(&name("orders")).records(records).await.unwrap();
    assert_eq!(field(&api.get(&format!("{TOPIC}/table")).await, "key").len(), 30);
    api.limit_memory(4 << 20);
    // The second request would find no memory if the first had kept any.
    for _ in 0..2 {
        let answer = api.get(&format!("{TOPIC}/table")).await;
        assert!(answer.status == 422 && answer.text().contains("limits.http_bytes_in_flight"), "{}", answer.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_requested_pass_is_not_done_while_a_node_with_old_files_is_down() {
    let mut api = Api::start(3).await;
    assert_eq!(api.call("PUT", TOPIC, &[], "").await.status, 201);
    assert_eq!(api.post(&format!("{TOPIC}/compact"), &[], "").await.status, 400);
    assert_eq!(api.call("PATCH", TOPIC, &[], r#"{"options": {"cleanup.policy": "compact"}}"#).await.status, 200);
    for value in ["old", "new"] {
        assert_eq!(api.post(&format!("{RECORDS}?key=a"), &[], value).await.status, 200);
    }
    let state = async |api: &Api| api.get(&format!("{TOPIC}/compaction")).await.json()["partitions"][0].take();
    assert_eq!(state(&api).await["dirty_ratio"], 1.0);
    api.cluster.kill(3).unwrap();
    let answer = api.post(&format!("{TOPIC}/compact?wait=30s"), &[], "").await.json();
    assert_eq!((&answer["done"], &answer["partitions"][0]["unreachable"]), (&json!(false), &json!([3])), "{answer}");
    api.cluster.restart(3).await.unwrap();
    compact(&api).await;
    let state = state(&api).await;
    assert_eq!((&state["clean_to"], &state["dirty_ratio"]), (&json!(2), &json!(0.0)), "{state}");

    api.call("PATCH", TOPIC, &[], r#"{"options": {"min.compaction.lag.ms": 3600000}}"#).await;
    api.post(&format!("{RECORDS}?key=a&tombstone"), &[], "").await;
    let answer = api.post(&format!("{TOPIC}/compact?wait=2m"), &[], "").await.json();
    assert_eq!(answer["partitions"][0]["young_from"], 2, "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_sets_the_policy_writes_tombstones_and_requests_a_pass() {
    let api = Api::start(1).await;
    let settings = format!("{PAGE}/settings");
    let partitions = format!("{PAGE}/partitions");
    post(&api, "/console/new-topic", "name=orders&was_cleanup_policy=delete&cleanup_policy=compact").await;
    assert!(api.get(&settings).await.text().contains("value=\"compact\" selected"));
    post(&api, &format!("{PAGE}/write"), "key=a&value=old").await;
    let written = post(&api, &format!("{PAGE}/write"), "key=a&value=&tombstone=on").await;
    assert!(api.get(written.header("location")).await.text().contains("is a tombstone"));
    assert!(api.get(&partitions).await.text().contains("Compact now"));
    assert_eq!(post(&api, &format!("{PAGE}/compact"), "").await.status, 303);
    wait_for_page(&api, &partitions, ">0\u{a0}%<").await;
    assert_eq!(shown(&api.get(PAGE).await), [(0, 1)]);

    // Both changes delete records that the topic would otherwise keep.
    for (from, to, action) in [("compact", "delete", "Reduce retention"), ("delete", "compact", "Enable compaction")] {
        let fields = format!("was_cleanup_policy={from}&cleanup_policy={to}");
        let asked = post(&api, &settings, &fields).await;
        assert!(asked.text().contains(action), "{}", asked.text());
        assert_eq!(api.get(TOPIC).await.json()["options"]["cleanup.policy"], from);
        post(&api, &settings, &format!("{fields}&confirm_name=orders&confirm_seen={}", hidden(&asked, "confirm_seen")))
            .await;
        assert_eq!(api.get(TOPIC).await.json()["options"]["cleanup.policy"], to);
    }
    assert!(post(&api, &settings, "partitions=2").await.text().contains("Add partitions to orders"));
}
