//! The details of HTTP that the node implements itself: the end of a connection, and the formats of the metrics.

use std::time::Duration;

use crate::{
    exchange::{Exchange, ask, status},
    nodes::Nodes,
};

/// More than the socket buffers hold.
const LARGE: usize = 16 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn an_early_response_reaches_a_client_that_sends_everything_first() {
    let nodes = Nodes::start(1).await;
    let body = "x".repeat(LARGE);
    let large_header = format!("Cookie: {}\r\n", "x".repeat(1 << 20));
    for (line, headers, expected) in [
        ("POST /livez", "", 405),
        ("GET /livez", "", 200),
        ("POST /v1/topics/unknown/records", "Expect: 100-continue\r\n", 404),
        ("POST /v1/topics/unknown/records", &large_header, 431),
    ] {
        let response = ask(&nodes.http[0], line, headers, &body).await;
        assert_eq!(status(&response), expected, "{line}: {response}");
        assert_eq!(response.contains("allow: GET,HEAD"), expected == 405, "{response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_websocket_handshake_is_checked() {
    let nodes = Nodes::start(1).await;
    assert_eq!(status(&ask(&nodes.http[0], "PUT /v1/topics/orders", "", "").await), 201);
    let valid = "Connection: keep-alive, Upgrade\r\nUpgrade: WebSocket\r\nSec-WebSocket-Version: 13\r\n\
                 Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
    for (part, replacement, code, expected) in [
        ("", "", 101, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="),
        ("dGhlIHNhbXBsZSBub25jZQ==", "short", 101, "sec-websocket-accept"),
        (", Upgrade", "", 400, "needs the headers Connection"),
        ("13", "8", 400, "needs the header Sec-WebSocket-Version"),
        ("-Key", "-Other", 400, "needs the header Sec-WebSocket-Key"),
    ] {
        let headers = valid.replace(part, replacement);
        let mut socket = Exchange::begin(&nodes.http[0], "GET /v1/topics/orders/records", &headers, "").await;
        assert!(socket.until(expected).await && status(&socket.read) == code, "{}", socket.read);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_close_frame_reaches_a_client_that_is_still_sending() {
    let nodes = Nodes::start(1).await;
    assert_eq!(status(&ask(&nodes.http[0], "PUT /v1/topics/orders", "", "").await), 201);
    let upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                   Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
    let mut socket = Exchange::begin(&nodes.http[0], "GET /v1/topics/orders/records", upgrade, "").await;
    assert!(socket.until("\r\n\r\n").await && status(&socket.read) == 101, "{}", socket.read);
    socket.send(&[&b"\x82\xff"[..], &(LARGE as u64).to_be_bytes(), &vec![0; 4 + LARGE]].concat()).await;
    assert!(socket.until("the message is too large").await, "{}", socket.read);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_idle_timeout_is_announced_and_applied() {
    let nodes =
        Nodes::built(1, |_| Default::default(), |config| config.http_idle_timeout = Duration::from_secs(2)).await;
    let idle = Exchange::begin(&nodes.http[0], "GET /v1/topics", "", "").await.end().await;
    assert!(idle.contains("keep-alive: timeout=2\r\n"), "{idle}");
    let closed = ask(&nodes.http[0], "GET /v1/topics", "", "").await;
    assert!(!closed.contains("keep-alive"), "{closed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_have_the_format_that_the_scraper_prefers() {
    let nodes = Nodes::start(1).await;
    for (accept, is_plain) in [
        ("text/plain;version=0.0.4", true),
        ("application/openmetrics-text;q=0.2, TEXT/plain;q=0.3, */*;q=0.1", true),
        ("application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3,*/*;q=0.2", false),
        ("*/*", false),
    ] {
        let response = ask(&nodes.http[0], "GET /metrics", &format!("Accept: {accept}\r\n"), "").await;
        for part in ["content-type: text/plain; version=0.0.4", "# TYPE quorate_fetched_bytes_total counter\n"] {
            assert_eq!(response.contains(part), is_plain, "{accept}: {part}");
        }
        assert_eq!(response.ends_with("# EOF\n"), !is_plain, "{accept}");
        assert!(response.contains("\nquorate_fetched_bytes_total"), "{accept}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_browser_needs_a_known_host_name_for_open_metrics() {
    let nodes = Nodes::start(1).await;
    let browser = "Accept-Language: en\r\n";
    for (host, headers, expected) in
        [("localhost", browser, 200), ("other.example", "", 200), ("other.example", browser, 403)]
    {
        let mut exchange = Exchange::begin(&nodes.http[0], "GET /v1/topics", "", "").await;
        exchange
            .send(format!("GET /metrics HTTP/1.1\r\nHost: {host}\r\n{headers}Connection: close\r\n\r\n").as_bytes())
            .await;
        assert_eq!(status(exchange.end().await.rsplit("HTTP/1.1").next().unwrap()), expected, "{host} {headers}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_stream_of_lines_has_a_heartbeat() {
    let nodes = Nodes::start(1).await;
    assert_eq!(status(&ask(&nodes.http[0], "PUT /v1/topics/orders", "", "").await), 201);
    assert!(
        Exchange::begin(&nodes.http[0], "GET /v1/topics/orders/records?follow", "", "").await.until("1\r\n \r\n").await
    );
}
