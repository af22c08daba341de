//! Tests of searches, in the API and in the console.

use quorate::{Grant, Name, TopicConfig, TopicOptionChanges};

use crate::{
    console_records::{link, shown},
    records::{NDJSON, name},
    support::Api,
};

const RECORDS: &str = "/v1/topics/logs/records";
const PAGE: &str = "/console/topics/logs";

/// The timestamps descend, and record 10 is not JSON.
async fn start() -> Api {
    let api = Api::start(1).await;
    let config = TopicConfig { partitions: 2, replication_factor: 1, ..TopicConfig::default() };
    api.client.create_topic_with_options(&name("logs"), config, TopicOptionChanges::new().index_keys()).await.unwrap();
    let line = |n: i64| {
        format!(r#"{{"key":"k{}","timestamp_ms":{},"value":{{"n":{n},"text":"<b>"}}}}"#, n % 3, 1_700_000_000_010 - n)
    };
    let body = (0..10).map(line).collect::<Vec<_>>().join("\n") + "\n{\"value\":\"text\"}";
    assert_eq!(api.post(&format!("{RECORDS}?json_values"), &[NDJSON], body).await.status, 200);
    api
}

/// Follows all pages, and appends a match after the first.
async fn numbers(api: &Api, mut url: String) -> Vec<u64> {
    let mut found = Vec::new();
    loop {
        let page = api.get(&url).await;
        assert_eq!(page.status, 200, "{}", page.text());
        found.extend(
            page.text()
                .lines()
                .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap()["value"]["n"].as_u64().unwrap()),
        );
        if page.header("quorate-complete") == "true" {
            found.sort_unstable();
            return found;
        }
        url = page.header("link")[1..].split_once('>').unwrap().0.to_owned();
        api.post(&format!("{RECORDS}?partition=1"), &[], r#"{"n":99}"#).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_of_a_search_have_each_match_once() {
    let api = start().await;
    for (query, expected) in [
        ("records?where=value.n%3E3&where=key!=k0", &[4, 5, 7, 8][..]),
        ("records?grep=:[12],", &[1, 2]),
        ("records?from=@1700000000003&until=@1700000000006&by=timestamp", &[5, 6, 7]),
        ("keys/k0/records?where=value.n!=3", &[0, 6, 9]),
        ("records?until=0", &[]),
    ] {
        assert_eq!(numbers(&api, format!("/v1/topics/logs/{query}&json_values&limit=1")).await, expected, "{query}");
    }
    let all = format!("{RECORDS}?json_values&where=value.n%3E8");
    assert_eq!(numbers(&api, all.clone()).await, numbers(&api, all + "&limit=1").await, "later records are left out");
    let csv = api.get(&format!("{RECORDS}?where=value.n=4&fields=key,value.n&format=csv")).await;
    assert_eq!((csv.text(), csv.header("quorate-not-json")), ("key,value.n\r\n\"k1\",\"4\"\r\n", "1"));
    for query in [
        "grep=(",
        "where=n=1",
        "fields=",
        "format=xml",
        "until=soon",
        "from=5&until=1",
        "grep=a&follow",
        "until=5&by=timestamp",
    ] {
        assert_eq!(api.get(&format!("{RECORDS}?{query}")).await.status, 400, "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_filters_and_shows_the_current_value_of_a_key() {
    let api = start().await;
    let page =
        api.get(&format!("{PAGE}?where=value.n%3E3%0D%0Akey%3Dk0&grep=&from=&by=timestamp&fields=value.text")).await;
    assert!(
        page.text().contains("2 found") && page.text().contains("&lt;b&gt;") && !page.text().contains("<b>"),
        "{}",
        page.text()
    );
    assert!(!page.text().contains("not JSON"), "only the records of k0 are parsed");
    assert!(api.get(&format!("{PAGE}?q=value.n%3E3")).await.text().contains("Some values are not JSON"));
    for query in ["where=n", "q=value.n=>1", "q=1&from=2", "from=5&until=4", "partition=x", "fields=time"] {
        assert_eq!(api.get(&format!("{PAGE}?{}", query.replace('>', "%3E"))).await.status, 400, "{query}");
    }
    assert_eq!(api.get(&format!("{PAGE}/filter?grep=a")).await.header("location"), format!("{PAGE}?grep=a"));
    assert_eq!(api.get(&format!("{PAGE}/filter?grep=ü")).await.header("location"), format!("{PAGE}?grep=%C3%BC"));
    api.post(&format!("{RECORDS}?key=k0&tombstone"), &[], "").await;
    assert!(api.get("/console/topics/logs?q=key:k0").await.text().contains("The key is deleted"));
    assert_eq!(api.get("/v1/topics/logs/storage").await.json()[1]["archived_bytes"], 0);
    assert_eq!(api.get("/v1/archive").await.json()["enabled"], false);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_append_permission_reveals_no_record() {
    let mut api = start().await;
    api.post(RECORDS, &[("idempotency-key", RECORDS)], "new").await;
    let shipper =
        api.cluster.add_user(&Name::parse("web").unwrap(), &[Grant::parse("append logs").unwrap()]).await.unwrap();
    api.serve(quorate::Client::connect(&shipper).await.unwrap());
    let key = "/v1/topics/logs/keys/k0/records";
    for path in [RECORDS, key] {
        for is_retry in [false, true] {
            let appended = api.post(path, &[("idempotency-key", path)], "new").await.json();
            assert_eq!(appended["appended"][0]["duplicate"], is_retry, "{appended}");
        }
    }
    for condition in [("if-none-match", "*"), ("if-match", "\"0\"")] {
        assert_eq!(api.post(key, &[condition], "new").await.status, 403);
    }
    for path in
        ["records", "records?grep=n", "records?follow", "keys/k0", "keys/k0/records", "table", "partitions/0/records/0"]
    {
        assert_eq!(api.get(&format!("/v1/topics/logs/{path}")).await.status, 403, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_field_that_no_page_has_found_is_named() {
    let api = start().await;
    let mut url = format!("{RECORDS}?fields=value.n,value.t%C3%A9xt&limit=1");
    let last = loop {
        let page = api.get(&url).await;
        if page.header("quorate-complete") == "true" {
            break page;
        }
        url = page.header("link")[1..].split_once('>').unwrap().0.to_owned();
    };
    assert_eq!(last.header("quorate-missing-fields"), "value.t%C3%A9xt");
    let page = api.get(&format!("{PAGE}?where=value.m%3E3")).await;
    assert!(page.text().contains("No record has the field <bdi>value.m<"), "{}", page.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_whole_history_of_a_key_has_its_tag() {
    let api = start().await;
    let tag = async |query| api.get(&format!("/v1/topics/logs/keys/k0/records{query}")).await.header("etag").to_owned();
    let version = tag("").await;
    assert!(!version.is_empty());
    assert_eq!([tag("?json_values").await, tag("?format=csv").await], [version.as_str(); 2]);
    assert_eq!([tag("?json_values&limit=1").await, tag("?where=value.n=9").await], [""; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_download_of_the_console_has_the_records_of_its_page() {
    let api = start().await;
    api.post(&format!("{RECORDS}?key=k1"), &[], r#"{"name":"M\u00fcller"}"#).await;
    for (query, count) in [
        ("", 12),
        ("q=m%C3%9Cller", 1),
        ("q=K2", 3),
        ("q=key:k1&where=value.n%3E1", 2),
        ("q=value.n%3C5&grep=[1-9],", 4),
        ("q=@1700000000008&where=value.n%3E0", 2),
        ("from=@1700000000003&until=@1700000000006", 3),
        ("q=b&from=@-1h&until=last&by=arrival", 10),
        ("until=@1700000000006&by=arrival", 0),
        ("q=key:k0&from=1&until=first", 0),
    ] {
        let page = api.get(&format!("{PAGE}?{query}")).await;
        let mut listed = shown(&page);
        listed.sort_unstable();
        let csv = api.get(&link(&page, "Download CSV").unwrap()).await;
        let place = |row: &str| {
            let mut cells = row.split(',');
            (cells.next().unwrap().parse().unwrap(), cells.next().unwrap().parse().unwrap())
        };
        assert_eq!(csv.status, 200, "{query}: {}", csv.text());
        assert_eq!(listed, csv.text().lines().skip(1).map(place).collect::<Vec<_>>(), "{query}");
        assert_eq!(listed.len(), count, "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_is_followed_from_the_end() {
    let api = start().await;
    let next = |page: &str| {
        let query = page.split_once("data-follow-query=\"").unwrap().1.split_once('"').unwrap().0;
        format!("{PAGE}?{}", query.replace("&amp;", "&"))
    };
    let mut page = api.get(&format!("{PAGE}?q=text")).await;
    for (appended, count) in [("text before", 0), ("other", 0), ("text", 1), ("other", 0)] {
        api.post(RECORDS, &[], appended).await;
        page = api.get(&next(page.text())).await;
        assert_eq!(shown(&page).len(), count, "{appended}");
    }
    let page = api.get(&next(api.get(&format!("{PAGE}?q=text&from=-1")).await.text())).await;
    for _ in 0..3 {
        api.post(&format!("{RECORDS}?partition=0"), &[], "text").await;
    }
    assert_eq!(shown(&api.get(&next(page.text())).await).len(), 3, "From applies only to the first search");
    // A cursor from before the second partition was added.
    let page = api.get(&next(api.get(&format!("{PAGE}?q=added&partition=0")).await.text())).await;
    api.post(&format!("{RECORDS}?partition=1"), &[], "added").await;
    assert_eq!(shown(&api.get(&next(page.text()).replace("&partition=0", "")).await).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn searches_and_the_console_have_arrival_times() {
    let api = start().await;
    let now_ms = || std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let mut windows = Vec::new();
    for _ in 0..3 {
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        let before = now_ms();
        api.post(RECORDS, &[NDJSON], r#"{"key":"late","value":"","timestamp_ms":-1}"#).await;
        windows.push(before..=now_ms());
    }
    for path in [format!("{RECORDS}?where=key=late&"), "/v1/topics/logs/keys/late/records?".to_owned()] {
        let found = api.get(&format!("{path}fields=partition,offset,arrival_ms,arrival_utc,timestamp_utc")).await;
        assert_eq!(found.text().lines().count(), 3);
        for (line, window) in found.text().lines().zip(&windows) {
            let row: serde_json::Value = serde_json::from_str(line).unwrap();
            assert!(window.contains(&row["arrival_ms"].as_u64().unwrap()) && row["timestamp_utc"].is_null(), "{row}");
            let time = row["arrival_utc"].as_str().unwrap();
            let record = format!("{PAGE}/records/{}/{}", row["partition"], row["offset"]);
            for page in [record, format!("{PAGE}?q=key:late&fields=arrival_utc")] {
                assert!(api.get(&page).await.text().contains(time), "{page}");
            }
        }
    }
}
