//! Tests of appending and reading records.

use std::{
    io::{Read, Write},
    time::Duration,
};

use axum::{
    Extension,
    body::{Body, BodyDataStream},
    http::{Request, StatusCode},
    response::Response,
};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use futures::{StreamExt, future::join_all};
use quorate::{Record, TopicAlteration, TopicConfig, TopicName};
use quorate_http::Visitor;
use serde_json::{Value, json};
use tokio::{net::TcpListener, time::timeout};

use crate::support::{Answer, Api};

/// The timeout for expected events.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const NDJSON: (&str, &str) = ("content-type", "application/x-ndjson");

pub(crate) async fn start(nodes: u16, partitions: u32) -> Api {
    let api = Api::start(nodes).await;
    create(&api, "orders", partitions).await;
    api
}

pub(crate) async fn create(api: &Api, topic: &str, partitions: u32) {
    let nodes = api.client.cluster_info().await.unwrap().nodes.len();
    let config = TopicConfig { partitions, replication_factor: nodes.min(3) as u32, ..TopicConfig::default() };
    api.client.create_topic(&name(topic), config).await.unwrap();
}

pub(crate) fn name(topic: &str) -> TopicName {
    topic.parse().unwrap()
}

impl Api {
    pub(crate) async fn post(&self, path: &str, headers: &[(&str, &str)], body: impl Into<Body>) -> Answer {
        self.call("POST", path, headers, body).await
    }

    pub(crate) async fn append(&self, value: impl Into<Body>) {
        let answer = self.post("/v1/topics/orders/records", &[], value).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
    }

    pub(crate) async fn stream(&self, path: &str, headers: &[(&str, &str)]) -> Reading {
        let mut request = Request::get(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = self.begin(request.body(Body::empty()).unwrap()).await;
        assert_eq!(response.status(), 200);
        Reading::new(response)
    }
}

/// A streaming response, read incrementally.
pub(crate) struct Reading {
    body: BodyDataStream,
    text: String,
}

impl Reading {
    fn new(response: Response) -> Self {
        Self { body: response.into_body().into_data_stream(), text: String::new() }
    }

    /// The text up to the next `end`; `None` if the response has ended.
    async fn next(&mut self, end: &str) -> Option<String> {
        loop {
            if let Some((next, rest)) = self.text.split_once(end) {
                let next = next.to_owned();
                let rest = rest.to_owned();
                self.text = rest;
                return Some(next);
            }
            let more = timeout(TIMEOUT, self.body.next()).await.expect("nothing came in time")?;
            self.text.push_str(str::from_utf8(&more.unwrap()).unwrap());
        }
    }

    /// The next line as JSON.
    pub(crate) async fn line(&mut self) -> Value {
        serde_json::from_str(&self.next("\n").await.unwrap()).unwrap()
    }

    /// The next event with the offsets of its id, and its data, leaving out comments.
    pub(crate) async fn event(&mut self) -> (String, String) {
        loop {
            let event = self.next("\n\n").await.unwrap();
            let field =
                |name: &str| event.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default().to_owned();
            if !event.starts_with(':') {
                return (offsets(&field("id: ")).to_owned(), field("data: "));
            }
        }
    }
}

/// A cursor without the id of its topic.
fn offsets(cursor: &str) -> &str {
    cursor.split_once('~').unwrap().0
}

pub(crate) fn values(answer: &Answer) -> Vec<String> {
    let value = |line: &str| serde_json::from_str::<Value>(line).unwrap()["value"].as_str().unwrap().to_owned();
    answer.text().lines().map(value).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_is_a_record_byte_for_byte_and_a_dump_can_be_posted_back() {
    let api = start(1, 1).await;
    let bytes: Vec<u8> =
        (0..100_000_u32).flat_map(|number| number.wrapping_mul(2_654_435_761).to_le_bytes()).take(100_000).collect();
    let answer =
        api.post("/v1/topics/orders/records?key=a%ff+b", &[("content-type", "image/png")], bytes.clone()).await;
    let appended = json!({"appended": [{"partition": 0, "offset": 0, "count": 1, "duplicate": false}]});
    assert_eq!((answer.status, answer.json()), (StatusCode::OK, appended));
    let line = "{\"value\":null,\"key\":\"k\",\"headers\":[{\"key\":\"kind\",\"value\":\"x\"}],\"timestamp_ms\":7}\n";
    assert_eq!(api.post("/v1/topics/orders/records", &[NDJSON], line).await.status, 200);

    let value = api.get("/v1/topics/orders/partitions/0/records/0").await;
    assert!(value.body == bytes && value.header("x-content-type-options") == "nosniff");
    assert_eq!(api.get("/v1/topics/orders/partitions/0/records/1").await.status, 204);
    let missing = api.get("/v1/topics/orders/partitions/0/records/2").await;
    assert!(missing.status == 404 && missing.text().contains("it ends at 2"), "{}", missing.text());
    let partition = api.get("/v1/topics/orders/partitions/0").await;
    assert_eq!(partition.json(), json!({"partition": 0, "start": 0, "end": 2}));
    assert_eq!(partition.header("etag"), "\"2\"");

    let dump = api.get("/v1/topics/orders/records").await;
    create(&api, "shop/copy", 1).await;
    assert_eq!(api.post("/v1/topics/shop:copy/records", &[NDJSON], dump.body.clone()).await.status, 200);
    let copy = api.get("/v1/topics/shop:copy/records").await;
    assert_eq!(copy.text().replace("shop/copy", "orders"), dump.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_follow_each_other_and_each_position_has_its_records() {
    let api = start(1, 3).await;
    let lines: Vec<String> = (0..250).map(|number| format!("line {number:03}")).collect();
    let path = "/v1/topics/orders/records";
    for (partition, lines) in lines.chunks(100).enumerate() {
        let path = format!("{path}?split=lines&partition={partition}");
        let answer = api.post(&path, &[], lines.join("\r\n")).await;
        assert_eq!(answer.json()["appended"][0]["count"], lines.len());
    }
    let mut found = Vec::new();
    let mut next = format!("{path}?limit=60");
    loop {
        let page = api.get(&next).await;
        assert_eq!(page.status, 200, "{}", page.text());
        let values = values(&page);
        assert!(values.len() <= 60);
        if values.is_empty() {
            assert_eq!(offsets(page.header("quorate-next")), "0.100-1.100-2.50");
            break;
        }
        found.extend(values);
        page.header("link").strip_prefix('<').unwrap().split_once('>').unwrap().0.clone_into(&mut next);
    }
    found.sort();
    assert_eq!(found, lines);

    let compressed = api.call("GET", path, &[("accept-encoding", "gzip")], Body::empty()).await;
    let mut decompressed = String::new();
    GzDecoder::new(&*compressed.body).read_to_string(&mut decompressed).unwrap();
    assert_eq!((decompressed.lines().count(), compressed.header("content-encoding")), (100, "gzip"));

    let read = async |from: &str| values(&api.get(&format!("{path}?partition=2&limit=100&from={from}")).await);
    assert_eq!(read("48").await, ["line 248", "line 249"]);
    assert_eq!(read("-2").await, ["line 248", "line 249"]);
    assert_eq!((read("last").await.len(), read("@-1h").await.len()), (0, 50));
    let newest = values(&api.get(&format!("{path}?from=-50")).await);
    assert!(newest.len() == 50 && newest.iter().all(|value| value.as_str() >= "line 200"), "{newest:?}");

    let waiting = api.get("/v1/topics/orders/records?from=0.100-1.100-2.50&wait=60s");
    let appending = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        api.append("at last").await;
    };
    let (page, ()) = tokio::join!(waiting, appending);
    assert_eq!(values(&page), ["at last"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_that_expect_the_same_end_one_succeeds() {
    let api = start(1, 1).await;
    let post = |body| api.post("/v1/topics/orders/records", &[("if-match", "\"0\"")], body);
    let (one, other) = tokio::join!(post("a"), post("b"));
    let (won, lost) = if one.status == 200 { (one, other) } else { (other, one) };
    assert_eq!((won.status.as_u16(), lost.status.as_u16()), (200, 412), "{}", lost.text());
    assert_eq!(lost.header("etag"), "\"1\"");
    assert_eq!(api.get("/v1/topics/orders/records").await.text().lines().count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_wrong_is_told_with_what_to_do() {
    let api = start(1, 2).await;
    let path = "/v1/topics/orders/records";
    let malformed = |path: &str| (path.to_owned(), 400);
    for ((path, status), why) in [
        (malformed(&format!("{path}?form=last")), "did you mean from?"),
        (malformed(&format!("{path}?from=newest")), "use first, last, an offset"),
        (malformed(&format!("{path}?from=5")), "partition 0 ends at 0"),
        (malformed(&format!("{path}?limit=0")), "between 1 and 10000"),
        (malformed(&format!("{path}?wait=30")), "such as 30s"),
        (malformed("/v1/topics/or%20ders/records"), "the topic is not valid"),
        (("/v1/topics/ordres/records".to_owned(), 404), "does not exist"),
        ((format!("{path}?partition=2"), 404), "its partitions are 0 to 1"),
        (("/v1/topics/orders/partitions/x".to_owned(), 400), "x is not a valid partition"),
    ] {
        let answer = api.get(&path).await;
        let detail = answer.json()["detail"].as_str().unwrap().to_owned();
        assert!(answer.status == status && detail.contains(why), "{path}: {} {detail}", answer.status);
        assert_eq!(answer.header("content-type"), "application/problem+json");
    }
    let both = "{\"partition\":0,\"value\":\"a\"}\n{\"partition\":1,\"value\":\"b\"}";
    for (headers, body, status, why) in [
        (vec![NDJSON], "{\"vaule\":\"a\"}", 400, "line 1, column"),
        (vec![NDJSON], "", 400, "no record"),
        (vec![NDJSON, ("if-match", "\"0\"")], both, 400, "specify one, as in ?partition=0"),
        (vec![("if-match", "W/\"0\"")], "a", 412, "If-Match: \"42\""),
        (vec![("content-encoding", "gzip")], "no gzip", 400, "Content-Encoding"),
    ] {
        let answer = api.post(path, &headers, body).await;
        let detail = answer.json()["detail"].as_str().unwrap().to_owned();
        assert!(answer.status == status && detail.contains(why), "{body}: {} {detail}", answer.status);
    }
    let one_too_large = both.replace("\"b\"", &format!("\"{}\"", "b".repeat(1 << 20)));
    assert_eq!(api.post(path, &[NDJSON], one_too_large).await.status, 413);
    let nothing = api.get(path).await;
    assert_eq!((nothing.status.as_u16(), nothing.text()), (200, ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_bodies_are_rejected_however_well_they_compress() {
    let api = start(1, 1).await;
    let path = "/v1/topics/orders/records";
    let large = api.post(path, &[], vec![0; (1 << 20) + 1]).await;
    assert!(large.status == 413 && large.text().contains("?split=lines"), "{}", large.text());
    // 64 MiB of line breaks.
    let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
    (0..64).for_each(|_| compressed.write_all(&[b'\n'; 1 << 20]).unwrap());
    let compressed = compressed.finish().unwrap();
    let bomb = api.post(&format!("{path}?split=lines"), &[("content-encoding", "gzip")], compressed).await;
    assert!(bomb.status == 413 && bomb.text().contains("split -l"), "{}", bomb.text());
    let many = api.post(&format!("{path}?split=lines"), &[], "\n".repeat(200_000)).await;
    assert_eq!(many.status, 413);
    assert_eq!(api.get(path).await.text(), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribers_get_every_record_once_wherever_they_resume() {
    let api = start(1, 1).await;
    api.append("0").await;
    let path = "/v1/topics/orders/records";
    let events = [("accept", "text/event-stream")];
    let mut reading = api.stream(path, &events).await;
    // A client that is disconnected before the first event can also resume.
    assert_eq!(reading.event().await, ("0.0".to_owned(), String::new()));
    assert_eq!(reading.event().await.0, "0.1");
    let mut lines = api.stream(&format!("{path}?follow&from=last"), &[]).await;
    api.append("1").await;
    let (id, data) = reading.event().await;
    assert!(id == "0.2" && data.contains("\"value\":\"1\""), "{id} {data}");
    assert_eq!(lines.line().await["value"], "1");

    // These are written while no client is connected. The URL still has the original position.
    drop(reading);
    api.append("2").await;
    let mut reading = api.stream(&format!("{path}?from=first"), &[events[0], ("last-event-id", &id)]).await;
    assert_eq!(reading.event().await.0, "0.2");
    assert_eq!(reading.event().await.0, "0.3");
    assert_eq!(lines.line().await["value"], "2");

    let of_two = format!("{path}?follow&from=last&limit=2");
    let others = join_all((0..200).map(|_| api.stream(&of_two, &[]))).await;
    api.append("3").await;
    api.append("4").await;
    for mut other in others {
        assert_eq!((&other.line().await["value"], &other.line().await["value"]), (&json!("3"), &json!("4")));
        assert_eq!(other.next("\n").await, None, "that were two");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_see_new_partitions_deleted_records_and_the_end_of_the_topic() {
    let api = start(1, 1).await;
    for value in ["0", "1", "2"] {
        api.append(value).await;
    }
    let path = "/v1/topics/orders/records";
    api.client.trim(&name("orders"), 0, 2).await.unwrap();
    let gone = api.get(&format!("{path}?from=1")).await;
    assert!(gone.status == 410 && gone.text().contains("resume at 2"), "{}", gone.text());
    let mut reading = api.stream(&format!("{path}?follow&from=0"), &[]).await;
    assert_eq!(reading.line().await, json!({"gap": {"partition": 0, "from": 0, "to": 2}}));
    assert_eq!(reading.line().await["offset"], 2);

    let grown = TopicAlteration::default().partitions(2);
    api.client.alter_topic(&name("orders"), &grown).await.unwrap();
    let line = "{\"partition\":1,\"value\":\"new\"}";
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    // The new partition needs a leader first.
    while api.post(path, &[NDJSON], line).await.status != 200 {
        assert!(tokio::time::Instant::now() < deadline);
    }
    let new = reading.line().await;
    assert_eq!((&new["partition"], &new["offset"]), (&json!(1), &json!(0)));

    api.client.delete_topic(&name("orders")).await.unwrap();
    let end = reading.line().await;
    assert_eq!(end["problem"]["status"], 404, "{end}");
    assert_eq!(reading.next("\n").await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_are_whole_whatever_the_size_of_their_records() {
    let api = start(1, 1).await;
    let lines = [1, 200_000, 5_000, 5_000, 9_000, 0, 1].map(|size| "x".repeat(size));
    api.post("/v1/topics/orders/records?split=lines", &[], lines.join("\n")).await;
    let mut reading = api.stream("/v1/topics/orders/records", &[("accept", "text/event-stream")]).await;
    reading.event().await;
    for (next, line) in (1..).zip(lines) {
        let (id, data) = reading.event().await;
        assert!(id == format!("0.{next}") && serde_json::from_str::<Value>(&data).unwrap()["value"] == line, "{id}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_outlive_leaders() {
    let mut api = start(3, 3).await;
    let path = "/v1/topics/orders/records";
    let mut reading = api.stream(&format!("{path}?follow"), &[]).await;
    let mut expected = Vec::new();
    for round in 0..3_u16 {
        for partition in 0..3 {
            let value = format!("{round} {partition}");
            let answer = api.post(&format!("{path}?partition={partition}"), &[], value.clone()).await;
            assert_eq!(answer.status, 200, "{}", answer.text());
            expected.push(value);
        }
        if round < 2 {
            api.cluster.kill(round + 1).unwrap();
            api.cluster.restart(round + 1).await.unwrap();
        }
    }
    let mut found = Vec::new();
    for _ in &expected {
        found.push(reading.line().await["value"].as_str().unwrap().to_owned());
    }
    found.sort();
    assert_eq!(found, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_websocket_has_a_message_for_each_record_and_takes_none() {
    let api = start(1, 1).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let visitor = Visitor { from: address, is_encrypted: false, certified: None };
    let serving = tokio::spawn(axum::serve(listener, api.router.clone().layer(Extension(visitor))).into_future());
    let records: Vec<_> = ["a", "b"].map(|value| Record::new(value, 0)).into();
    api.client.append(&name("orders")).records(records).await.unwrap();
    let url = format!("ws://{address}/v1/topics/orders/records");
    let (mut socket, _) = tokio_tungstenite::connect_async(&url).await.unwrap();
    let mut next = async || timeout(TIMEOUT, socket.next()).await.unwrap().unwrap().unwrap();
    for value in ["a", "b"] {
        let message: Value = serde_json::from_str(next().await.to_text().unwrap()).unwrap();
        assert_eq!(message["value"], value);
    }
    futures::SinkExt::send(&mut socket, "hello".into()).await.unwrap();
    let closed = timeout(TIMEOUT, socket.next()).await.unwrap().unwrap().unwrap();
    assert!(closed.is_close() && closed.to_string().contains("POST"), "{closed}");
    serving.abort();
}
