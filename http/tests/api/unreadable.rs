//! Tests of stored records that cannot be decoded, as earlier releases accepted them.

use std::sync::Arc;

use futures::future::BoxFuture;
use quorate::{Address, ByteStream, Client, Dialer, Record};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy, duplex, split},
    net::TcpStream,
};

use crate::{
    records::{name, start},
    sockets::{connect, next},
    support::{Answer, Api},
};

const RECORDS: &str = "/v1/topics/orders/records";
const MARKER: &str = "#unreadable:";
/// The polynomial of CRC-32C. Adding it to five bytes keeps the checksum, and makes ASCII invalid UTF-8.
const POLYNOMIAL: [u8; 5] = [0xf1, 0x76, 0xec, 0x05, 0x01];
const CAUSE: &str =
    "offsets 1 to 2 of partition 0 of topic orders: the record is malformed (a header key is not valid UTF-8";

/// Connections on which the bytes after each marker arrive changed. Nodes no longer accept such records.
#[derive(Debug)]
struct Rewriting;

impl Dialer for Rewriting {
    fn dial<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, Result<Box<dyn ByteStream>, String>> {
        Box::pin(async move {
            let (mut from_node, mut to_node) = TcpStream::connect(address.to_string()).await.unwrap().into_split();
            let (near, far) = duplex(64 << 10);
            let (mut from_client, mut to_client) = split(far);
            tokio::spawn(async move { copy(&mut from_client, &mut to_node).await });
            tokio::spawn(async move {
                let mut buffer = vec![0; 4096];
                let mut matched = 0_usize;
                while let Ok(size @ 1..) = from_node.read(&mut buffer).await {
                    for byte in &mut buffer[..size] {
                        matched = match matched.checked_sub(MARKER.len()) {
                            Some(at) => {
                                *byte ^= POLYNOMIAL[at];
                                (matched + 1) % (MARKER.len() + POLYNOMIAL.len())
                            }
                            None if *byte == MARKER.as_bytes()[matched] => matched + 1,
                            None => usize::from(*byte == MARKER.as_bytes()[0]),
                        };
                    }
                    drop(to_client.write_all(&buffer[..size]).await);
                }
            });
            Ok(Box::new(near) as Box<dyn ByteStream>)
        })
    }
}

/// Appends one batch of four records to partition 0. The two in the middle are unreadable.
async fn append(api: &Api) {
    let bad = Record::new("bad", 7).with_header(format!("{MARKER}AAAAA"), "");
    let records = [Record::new("before", 7), bad.clone(), bad, Record::new("after", 7)];
    api.client.append(&name("orders")).partition(0).records(records).await.unwrap();
}

async fn rewriting(partitions: u32) -> Api {
    let mut api = start(1, partitions).await;
    api.serve(Client::dialed(vec![api.cluster.servers().parse().unwrap()], Arc::new(Rewriting)));
    api
}

fn values(page: &Answer) -> Vec<Value> {
    assert_eq!(page.status, 200, "{}", page.text());
    page.text().lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["value"].take()).collect()
}

/// Requests the URL in the `Link` header of a response to a read of records.
async fn follow(api: &Api, answer: &Answer) -> Answer {
    let (_, query) = answer.header("link").split_once('>').unwrap().0.split_once('?').unwrap();
    api.get(&format!("{RECORDS}?{query}")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_end_before_unreadable_records_and_the_error_links_past_them() {
    let api = rewriting(2).await;
    append(&api).await;
    let first = api.get(RECORDS).await;
    assert_eq!(values(&first), ["before"]);
    api.client.append(&name("orders")).partition(1).records([Record::new("other", 7)]).await.unwrap();
    let failed = follow(&api, &first).await;
    let problem = failed.json();
    assert_eq!((failed.status.as_u16(), &problem["retryable"]), (422, &json!(false)));
    assert!(problem["detail"].as_str().unwrap().contains(CAUSE), "{problem}");
    assert_eq!(["partition", "from", "to"].map(|field| &problem["unreadable"][field]), [0, 1, 3]);
    assert_eq!(problem["unreadable"]["next"], failed.header("quorate-next"));
    let rest = values(&follow(&api, &failed).await);
    assert!(rest.len() == 2 && rest.contains(&json!("after")) && rest.contains(&json!("other")), "{rest:?}");
    assert_eq!(values(&api.get(&format!("{RECORDS}?from=-2")).await).len(), 2);
    let proxied = api.call("GET", &format!("{RECORDS}?from=0.1"), &[("x-forwarded-prefix", "/log")], "").await;
    assert!(proxied.json()["unreadable"]["link"].as_str().unwrap().starts_with("/log/v1/"), "{}", proxied.text());

    let one = api.get("/v1/topics/orders/partitions/0/records/1").await;
    assert_eq!((one.status.as_u16(), one.header("link")), (422, "<3>; rel=\"next\""));
    assert_eq!(api.get("/v1/topics/orders/partitions/0/records/3").await.text(), "after");
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_report_unreadable_records_and_continue() {
    let api = rewriting(1).await;
    let check = |[before, mut gap, after]: [Value; 3]| {
        assert_eq!([&before["value"], &after["value"]], ["before", "after"]);
        let gap = if gap["gap"].is_null() { gap } else { gap["gap"].take() };
        assert_eq!([&gap["from"], &gap["to"]], [1, 3]);
        assert!(gap["unreadable"].as_str().unwrap().starts_with(CAUSE), "{gap}");
    };
    let json = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    let mut lines = api.stream(&format!("{RECORDS}?follow"), &[]).await;
    append(&api).await;
    check([lines.line().await, lines.line().await, lines.line().await]);
    let mut events = api.stream(RECORDS, &[("accept", "text/event-stream")]).await;
    events.event().await;
    check([events.event().await, events.event().await, events.event().await].map(|(_, data)| json(&data)));
    let mut socket = connect(&api, "").await;
    check(
        [next(&mut socket).await, next(&mut socket).await, next(&mut socket).await]
            .map(|message| json(message.to_text().unwrap())),
    );
    // This subscriber has caught up, so it learns of new records from the shared reader.
    append(&api).await;
    let again = [lines.line().await, lines.line().await, lines.line().await];
    assert_eq!([&again[0]["offset"], &again[1]["gap"]["from"], &again[2]["offset"]], [4, 5, 7]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_names_unreadable_records_and_shows_the_others() {
    let api = rewriting(1).await;
    append(&api).await;
    for query in ["", "?q=0", "?q=e"] {
        let page = api.get(&format!("/console/topics/orders{query}")).await;
        assert!([CAUSE, "id=\"r0-0\"", "id=\"r0-3\""].iter().all(|part| page.text().contains(part)), "{}", page.text());
    }
    let page = api.get("/console/topics/orders/records/0/1").await;
    assert!(page.text().contains(CAUSE) && page.text().contains("records/0/3\" rel=\"next\""), "{}", page.text());
}
