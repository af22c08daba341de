//! Tests of request body encodings and of the HTTP memory budget.

use std::{
    io::{self, Write},
    time::Duration,
};

use axum::{body::Body, http::Request};
use flate2::{Compression, write::GzEncoder};
use futures::{future::join_all, stream};
use tokio::time::timeout;

use crate::records::{NDJSON, start, values};

const RECORDS: &str = "/v1/topics/orders/records";
const LINES: &str = "/v1/topics/orders/records?split=lines";
const GZIP: (&str, &str) = ("content-encoding", "gzip");

fn gzip(text: &str) -> Vec<u8> {
    let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
    compressed.write_all(text.as_bytes()).unwrap();
    compressed.finish().unwrap()
}

/// A text in UTF-8 and in UTF-16, each with its byte-order mark.
fn marked(text: &str) -> [Vec<u8>; 2] {
    let text = format!("\u{feff}{text}");
    [text.clone().into_bytes(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()]
}

#[tokio::test(flavor = "multi_thread")]
async fn content_encodings_are_recognized_in_every_spelling() {
    let api = start(1, 1).await;
    let names = ["GZIP", "x-gzip", "X-Gzip", "identity, gzip"];
    for name in names {
        assert_eq!(api.post(RECORDS, &[("content-encoding", name)], gzip(name)).await.status, 200, "{name}");
    }
    for twice in [vec![GZIP, GZIP], vec![("content-encoding", "gzip, zstd")]] {
        assert_eq!(api.post(RECORDS, &twice, gzip("a")).await.status, 415, "{twice:?}");
    }
    assert_eq!(values(&api.get(RECORDS).await), names);
}

#[tokio::test(flavor = "multi_thread")]
async fn files_are_read_as_windows_saves_them() {
    let api = start(1, 1).await;
    for body in marked("é\r\nb\r\n") {
        api.post(LINES, &[], body).await;
    }
    for body in marked("{\"value\":\"ü\"}\r\n") {
        api.post(RECORDS, &[NDJSON], body).await;
    }
    api.post(RECORDS, &[], "\u{feff}as it is").await;
    assert_eq!(values(&api.get(RECORDS).await), ["é", "b", "é", "b", "ü", "ü", "\u{feff}as it is"]);
    for body in marked("{\"partitions\":1}\r\n") {
        assert_eq!(api.call("PUT", "/v1/topics/orders", &[], body).await.status, 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_that_cannot_be_appended_whole_is_not_appended_in_part() {
    let api = start(1, 1).await;
    let dump = "{\"partition\":0,\"value\":\"a\"}\n{\"partition\":1,\"value\":\"b\"}";
    let stalled = stream::iter([Ok("a\n"), Err(io::Error::from(io::ErrorKind::TimedOut))]);
    for (headers, body, status, why) in [
        (vec![GZIP], Body::from([gzip("a\n"), gzip("b\n")].concat()), 400, "gzip files separately"),
        (vec![], gzip("a\n").into(), 400, "gunzip"),
        (vec![("content-encoding", "br")], "a".into(), 415, "gzip or zstd"),
        (vec![NDJSON], dump.into(), 404, "?partition=0"),
        (vec![], Body::from_stream(stalled), 408, "send it again"),
    ] {
        let answer = api.post(if headers.contains(&NDJSON) { RECORDS } else { LINES }, &headers, body).await;
        assert!(answer.status == status && answer.text().contains(why), "{why}: {answer:?}");
    }
    api.post(LINES, &[GZIP], gzip("whole\n")).await;
    assert_eq!(values(&api.get(RECORDS).await), ["whole"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn split_lines_stores_each_line_as_a_value_even_in_ndjson() {
    let api = start(1, 1).await;
    let lines = [r#"{"level":"info"}"#, r#"{"key":"a","value":"b"}"#];
    let rejected = api.post(RECORDS, &[NDJSON], lines.join("\n")).await;
    assert!(rejected.status == 400 && rejected.text().contains("add ?split=lines"), "{rejected:?}");
    assert_eq!(api.post(&format!("{LINES}&key=k"), &[NDJSON], lines.join("\n")).await.status, 200);
    assert_eq!(values(&api.get(RECORDS).await), lines);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_break_after_the_last_line_is_no_record_and_keys_count_for_each_line() {
    let api = start(1, 1).await;
    let most = "a\n".repeat(100_000);
    assert_eq!(api.post(LINES, &[], format!("{most}a")).await.status, 413);
    let keyed = api.post(&format!("{LINES}&key={}", "k".repeat(100)), &[], most.clone()).await;
    assert!(keyed.status == 413 && keyed.text().contains("a request is limited to"), "{keyed:?}");
    assert_eq!(api.post(LINES, &[], most).await.json()["appended"][0]["count"], 100_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_framing_of_a_multipart_form_is_not_stored() {
    let api = start(1, 1).await;
    let form = "--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\nhello\r\n--b--\r\n";
    for path in [RECORDS, LINES] {
        let answer = api.post(path, &[("content-type", "Multipart/Form-Data; boundary=b")], form).await;
        assert!(answer.status == 415 && answer.text().contains("--data-binary @FILE"), "{answer:?}");
    }
    assert_eq!(api.get(RECORDS).await.text(), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_that_fill_the_memory_do_not_wait_for_each_other() {
    let api = start(1, 1).await;
    // Four of these have the client's 24 MiB and the overdraft when they end, and each needs more for its records.
    let file = format!("{}\n", "x".repeat(1023)).repeat(4096);
    let barrier = std::sync::Arc::new(tokio::sync::Barrier::new(4));
    let uploads = (0..4).map(|_| {
        let file = file.clone();
        let barrier = barrier.clone();
        let body = stream::once(async move {
            barrier.wait().await;
            Ok::<_, io::Error>(file)
        });
        api.post(LINES, &[("content-length", "4194304")], Body::from_stream(body))
    });
    for answer in join_all(uploads).await {
        assert_eq!(answer.status, 200, "{}", answer.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_uploads_and_untaken_responses_of_one_client_leave_memory_for_another() {
    let api = start(1, 1).await;
    api.post(RECORDS, &[], "x".repeat(1_000_000)).await;
    let of_other = |mut request: Request<Body>| {
        let from = ([127, 0, 0, 2], 50_000).into();
        request.extensions_mut().insert(quorate_http::Visitor { from, is_encrypted: false, certified: None });
        request
    };
    let value = || Request::get("/v1/topics/orders/partitions/0/records/0").body(Body::empty()).unwrap();
    let mut untaken = Vec::new();
    while let Ok(response) = timeout(Duration::from_secs(2), api.begin(value())).await {
        untaken.push(response);
    }
    assert_eq!(api.send(of_other(value())).await.status, 200, "beside {} responses", untaken.len());
    let large = format!("{}\n", "x".repeat(1023)).repeat(7 << 10);
    let upload = api.post(LINES, &[("content-length", &large.len().to_string())], large.clone()).await;
    assert_eq!(upload.status, 200, "beside its own responses: {}", upload.text());
    drop(untaken);

    let endless = || Body::from_stream(stream::pending::<Result<String, io::Error>>());
    let mut uploads = Box::pin(join_all((0..5).map(|_| api.post(LINES, &[("content-length", "4194304")], endless()))));
    assert!(timeout(Duration::from_secs(1), &mut uploads).await.is_err());
    let append = api.send(of_other(Request::post(RECORDS).body(Body::from("one")).unwrap())).await;
    assert_eq!(append.status, 200, "{}", append.text());
    let large = Request::post(LINES).header("content-length", large.len()).body(Body::from(large)).unwrap();
    let upload = api.send(of_other(large)).await;
    assert_eq!(upload.status, 200, "larger than the free memory: {}", upload.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_for_an_oversized_request_fits_that_request() {
    let api = start(1, 1).await;
    let advice = async |path: &str, headers: &[(&str, &str)], body: String| {
        let answer = api.post(path, headers, body).await;
        assert_eq!(answer.status, 413, "{}", answer.text());
        answer.json()["detail"].as_str().unwrap().to_owned()
    };
    let many = "{\"value\":\"a\"}\n".repeat(100_001);
    let dump = advice(RECORDS, &[NDJSON], many.clone()).await;
    let command = r#"split -C 7M --filter='split -l 10000 --filter="curl -sSL --max-redirs 0 --fail-with-body -H Content-Type:application/x-ndjson --data-binary @- \"http://localhost:7301/v1/topics/orders/records\""' FILE"#;
    assert!(dump.ends_with(command), "{dump}");
    let keyed = advice(&format!("{LINES}&key=$'{}", "k".repeat(1_022)), &[], many.clone()).await;
    assert!(keyed.contains("-l 512 ") && keyed.contains("?split=lines&key=%24%27k"), "{keyed}");
    assert!(!keyed.contains("ndjson"), "{keyed}");
    // The command would drop the condition or the key, and cannot make a record smaller.
    for (headers, body) in [
        (vec![("if-match", "\"0\"")], many.clone()),
        (vec![("idempotency-key", "a")], many),
        (vec![], format!("a\n{}", "x".repeat(2 << 20))),
    ] {
        let detail = advice(LINES, &headers, body).await;
        assert!(!detail.contains("curl"), "{detail}");
    }
    let one = advice(&format!("{RECORDS}?key=a"), &[], "x".repeat(2 << 20)).await;
    assert!(one.contains("add &split=lines") && one.contains("max.message.bytes"), "{one}");
}

#[tokio::test(flavor = "multi_thread")]
async fn values_hold_their_memory_until_they_are_taken_and_pages_get_shorter_meanwhile() {
    let api = start(1, 1).await;
    for _ in 0..6 {
        api.post(RECORDS, &[], "x".repeat(1_000_000)).await;
    }
    let value = || Request::get("/v1/topics/orders/partitions/0/records/0").body(Body::empty()).unwrap();
    let untaken = join_all((0..9).map(|_| api.begin(value()))).await;
    // A request that waits for memory gives up after 5 s.
    let page = timeout(Duration::from_millis(4_900), api.get(RECORDS)).await.unwrap();
    assert_eq!(values(&page).len(), 1);
    drop((untaken, page));
    assert_eq!(values(&api.get(RECORDS).await).len(), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_in_another_format_is_named() {
    let api = start(1, 1).await;
    for (body, format) in
        [("a\rb\r", r"\r alone"), ("[{\"value\":\"a\"}]", "a JSON array"), ("{\n}", "spans several lines")]
    {
        let as_lines = api.post(LINES, &[], body).await.json();
        let as_json = api.post(RECORDS, &[NDJSON], body).await.json();
        assert!(as_lines["warning"].as_str().unwrap().contains(format), "{as_lines}");
        assert!(as_json["detail"].as_str().unwrap().contains(format), "{as_json}");
    }
    assert!(api.post(LINES, &[], "a\r\n\nb").await.json().get("warning").is_none());
    let dump = api.get(RECORDS).await.body;
    assert!(api.post(LINES, &[], dump).await.text().contains("a JSON dump"));
}
