//! Tests of how WebSockets end.

use std::time::Duration;

use axum::{Extension, body::Bytes};
use futures::{SinkExt, StreamExt};
use quorate_http::Visitor;
use tokio::{
    io::AsyncWriteExt,
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_tungstenite::{
    MaybeTlsStream, WebSocketStream, connect_async_with_config,
    tungstenite::{Message, protocol::WebSocketConfig},
};

use crate::{records::start, support::Api};

/// The timeout for expected messages.
const TIMEOUT: Duration = Duration::from_secs(60);

type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

pub(crate) async fn connect(api: &Api, query: &str) -> Socket {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let visitor = Visitor { from: address, is_encrypted: false, certified: None };
    tokio::spawn(axum::serve(listener, api.router.clone().layer(Extension(visitor))).into_future());
    // Larger frames would each be copied into the node's socket.
    let config = WebSocketConfig::default().max_frame_size(Some(128 << 10));
    connect_async_with_config(format!("ws://{address}/v1/topics/orders/records{query}"), Some(config), false)
        .await
        .unwrap()
        .0
}

pub(crate) async fn next(socket: &mut Socket) -> Message {
    timeout(TIMEOUT, socket.next()).await.unwrap().unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_websocket_reader_that_pings_gets_all_records_and_a_normal_close() {
    let api = start(1, 1).await;
    let lines = format!("{}\n", "x".repeat(1_000)).repeat(300);
    assert_eq!(api.post("/v1/topics/orders/records?split=lines", &[], lines).await.status, 200);
    let mut socket = connect(&api, "?limit=200").await;
    let mut count = 0;
    let close = loop {
        match next(&mut socket).await {
            Message::Text(_) => {
                count += 1;
                socket.send(Message::Ping(Bytes::new())).await.unwrap();
            }
            Message::Close(close) => break close.unwrap(),
            _ => {}
        }
    };
    assert_eq!((count, u16::from(close.code)), (200, 1000));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ping_gets_its_pong_in_the_middle_of_a_large_message() {
    let api = start(1, 1).await;
    let options = r#"{"options": {"max.message.bytes": 8000000}}"#;
    assert_eq!(api.call("PATCH", "/v1/topics/orders", &[], options).await.status, 200);
    // Escaping makes the message much larger than the socket buffers.
    let value = format!("{}\n", "\u{1}".repeat(4 << 20));
    assert_eq!(api.post("/v1/topics/orders/records?split=lines", &[], value).await.status, 200);
    let mut socket = connect(&api, "?limit=1").await;
    let MaybeTlsStream::Plain(stream) = socket.get_ref() else { panic!("the connection is encrypted") };
    assert_eq!(stream.peek(&mut [0]).await.unwrap(), 1, "the message has begun");
    socket.send(Message::Ping(Bytes::new())).await.unwrap();
    assert!(next(&mut socket).await.is_pong());
    assert!(next(&mut socket).await.is_text());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_close_of_a_websocket_client_gets_a_reply() {
    let api = start(1, 1).await;
    let mut socket = connect(&api, "").await;
    socket.send(Message::Close(None)).await.unwrap();
    assert!(next(&mut socket).await.is_close());
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_input_closes_a_websocket_with_its_code() {
    let api = start(1, 1).await;
    // Each frame has the mask 0, except the one that lacks a mask.
    for (frame, code) in [
        (&b"\x81\x81\0\0\0\0a"[..], 1003),
        (b"\x81\x81\0\0\0\0\xff", 1007),
        (b"\x81\x01a", 1002),
        (b"\x83\x80\0\0\0\0", 1002),
        (b"\x82\xfe\xff\xff\0\0\0\0", 1009),
    ] {
        let mut socket = connect(&api, "").await;
        socket.get_mut().write_all(frame).await.unwrap();
        let Message::Close(Some(close)) = next(&mut socket).await else { panic!("{frame:?}") };
        assert_eq!(u16::from(close.code), code, "{frame:?}");
    }
}
