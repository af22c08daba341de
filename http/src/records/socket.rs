//! Subscriptions over WebSocket, with one text message per record. The socket is read-only; writes use `POST`.
//!
//! It uses tungstenite directly, because axum cannot send a message in fragments.

use std::{ops::ControlFlow, time::Duration};

use axum::{
    body::Bytes,
    http::{HeaderName, Method, StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use futures::{FutureExt, SinkExt, StreamExt};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Error, Message, Utf8Bytes,
        error::ProtocolError,
        handshake::derive_accept_key,
        protocol::{
            CloseFrame, Role, WebSocketConfig,
            frame::{
                Frame,
                coding::{CloseCode, Data, OpCode},
            },
        },
    },
};

use super::{
    encode::Line,
    stream::{Notice, STALLED_MAX},
    subscriber::{Step, Subscriber},
};
use crate::problem::Problem;

type WebSocket = WebSocketStream<TokioIo<Upgraded>>;

/// The only version of the protocol.
const VERSION: &str = "13";
/// The size of the read buffer and of a client's message. Clients only read, and there may be thousands.
const READ_BYTES_MAX: usize = 4 << 10;
/// The number of buffered bytes at which a socket writes.
const WRITE_BUFFER_BYTES: usize = 16 << 10;
/// The ping interval.
const BEAT: Duration = Duration::from_secs(15);
/// The time limit of the closing handshake. A slow reader must first get through megabytes in the socket buffers.
const CLOSING_MAX: Duration = Duration::from_secs(60);

/// The ways in which a subscription ends.
enum End {
    /// The node closes the connection, with this code and reason.
    Close(CloseCode, &'static str),
    /// The client has sent a Close.
    ClosedByClient,
}

/// Accepts the opening handshake, and serves the socket in the background.
pub(super) fn upgrade(request: &Parts, subscriber: Subscriber, limit: Option<usize>) -> Response {
    let (accept, upgrade) = match handshake(request) {
        Ok(accepted) => accepted,
        Err(why) => return ([(header::SEC_WEBSOCKET_VERSION, VERSION)], Problem::malformed(why)).into_response(),
    };
    tokio::spawn(async move {
        let Ok(upgraded) = upgrade.await else { return };
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BYTES_MAX)
            .max_message_size(Some(READ_BYTES_MAX))
            .max_frame_size(Some(READ_BYTES_MAX))
            .write_buffer_size(WRITE_BUFFER_BYTES);
        let socket = WebSocket::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
        serve(socket, subscriber, limit).await;
    });
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, "websocket"),
        (header::SEC_WEBSOCKET_ACCEPT, accept.as_str()),
    ];
    (StatusCode::SWITCHING_PROTOCOLS, headers).into_response()
}

/// Checks the opening handshake (RFC 6455, section 4.2.1), and returns the value of `Sec-WebSocket-Accept` and the
/// pending upgrade. Unlike tungstenite's check, it accepts any key.
fn handshake(request: &Parts) -> Result<(String, OnUpgrade), &'static str> {
    let lists = |name: HeaderName, token: &str| {
        let mut listed = request.headers.get_all(name).iter().flat_map(|line| line.as_bytes().split(|&b| b == b','));
        listed.any(|item| item.trim_ascii().eq_ignore_ascii_case(token.as_bytes()))
    };
    if request.method != Method::GET {
        return Err("a WebSocket handshake must use the method GET");
    }
    if !lists(header::CONNECTION, "upgrade") || !lists(header::UPGRADE, "websocket") {
        return Err("a WebSocket handshake needs the headers Connection: Upgrade and Upgrade: websocket");
    }
    if !lists(header::SEC_WEBSOCKET_VERSION, VERSION) {
        return Err("a WebSocket handshake needs the header Sec-WebSocket-Version: 13");
    }
    let key = request.headers.get(header::SEC_WEBSOCKET_KEY);
    let key = key.ok_or("a WebSocket handshake needs the header Sec-WebSocket-Key")?;
    let upgrade = request.extensions.get::<OnUpgrade>();
    let upgrade = upgrade.ok_or("this connection cannot be upgraded to a WebSocket: use HTTP/1.1")?;
    Ok((derive_accept_key(key.as_bytes()), upgrade.clone()))
}

/// Sends at most `limit` records, until the client disconnects, the subscription ends or the node shuts down.
async fn serve(mut socket: WebSocket, subscriber: Subscriber, limit: Option<usize>) {
    let Some(end) = run(&mut socket, subscriber, limit.unwrap_or(usize::MAX)).await else { return };
    if let End::Close(code, reason) = end {
        let close = Message::Close(Some(CloseFrame { code, reason: Utf8Bytes::from_static(reason) }));
        if !taken(socket.send(close)).await {
            return;
        }
    }
    finish_closing(&mut socket).await;
}

/// Reads until the closing handshake is complete (RFC 6455, section 7.1.1), which also replies to the client's Close.
///
/// If the socket were dropped earlier, the next ping would reset the connection and discard undelivered records. After
/// invalid input, nothing more can be parsed, and the node discards the rest when it closes the connection.
async fn finish_closing(socket: &mut WebSocket) {
    let reading = async { while let Some(Ok(_)) = socket.next().await {} };
    drop(timeout(CLOSING_MAX, reading).await);
}

/// Returns `None` if the client is gone or unresponsive.
async fn run(socket: &mut WebSocket, mut subscriber: Subscriber, mut left: usize) -> Option<End> {
    let host = subscriber.host();
    let mut stopping = host.stopping();
    let mut is_heard = true;
    while left > 0 {
        let step = {
            let mut next = std::pin::pin!(subscriber.next());
            loop {
                tokio::select! {
                    biased;
                    () = &mut stopping => return Some(End::Close(CloseCode::Restart, "the node is shutting down: connect to another node")),
                    received = socket.next() => {
                        if let ControlFlow::Break(end) = handle_input(received, &mut is_heard) {
                            return end;
                        }
                    }
                    step = &mut next => break step,
                    () = sleep(BEAT) => {
                        if !is_heard {
                            return None;
                        }
                        is_heard = false;
                        if !taken(socket.send(Message::Ping(Bytes::new()))).await {
                            return None;
                        }
                    }
                }
            }
        };
        match &step {
            Ok(Step::Records(lines)) => {
                for index in 0..lines.len().min(left) {
                    if let ControlFlow::Break(end) = feed_line(socket, lines.line(index), &mut is_heard).await {
                        return end;
                    }
                }
                left = left.saturating_sub(lines.len());
            }
            Ok(Step::Gap(gap)) => {
                if !taken(socket.feed(Message::text(Notice::Gap(gap).json()))).await {
                    return None;
                }
            }
            Err(problem) => {
                taken(socket.feed(Message::text(Notice::Problem(problem).json()))).await;
                return Some(End::Close(CloseCode::Error, "the subscription failed: see the last message"));
            }
        }
        if !taken(socket.flush()).await {
            return None;
        }
    }
    Some(End::Close(CloseCode::Normal, "the record limit was reached"))
}

/// Handles the result of a read. Breaks with the result of [`run`] if it ends the subscription.
fn handle_input(received: Option<Result<Message, Error>>, is_heard: &mut bool) -> ControlFlow<Option<End>> {
    let end = match received {
        Some(Ok(Message::Ping(_) | Message::Pong(_))) => {
            *is_heard = true;
            return ControlFlow::Continue(());
        }
        None => None,
        Some(Ok(Message::Close(_))) => Some(End::ClosedByClient),
        Some(Err(error)) => failure(error),
        Some(Ok(Message::Text(_) | Message::Binary(_) | Message::Frame(_))) => {
            Some(End::Close(CloseCode::Unsupported, "this connection is read-only: use POST to write"))
        }
    };
    ControlFlow::Break(end)
}

/// Sends a text message with one fragment per piece, because the socket copies each frame into a buffer that it keeps.
/// Breaks like [`handle_input`], or if the client did not accept a fragment in time.
async fn feed_line(socket: &mut WebSocket, line: Line<'_>, is_heard: &mut bool) -> ControlFlow<Option<End>> {
    let mut pieces = line.peekable();
    let mut kind = Data::Text;
    while let Some(piece) = pieces.next() {
        // A large message can take longer than a client waits for a pong.
        if kind == Data::Continue
            && let Some(received) = socket.next().now_or_never()
        {
            handle_input(received, is_heard)?;
        }
        let frame = Frame::message(piece, OpCode::Data(kind), pieces.peek().is_none());
        if !taken(socket.feed(Message::Frame(frame))).await {
            return ControlFlow::Break(None);
        }
        kind = Data::Continue;
    }
    ControlFlow::Continue(())
}

/// Returns the close code for invalid input (RFC 6455, section 7.4.1), or `None` if the connection is broken.
fn failure(error: Error) -> Option<End> {
    Some(match error {
        Error::Capacity(_) => End::Close(CloseCode::Size, "the message is too large: use POST to write"),
        Error::Utf8(_) => End::Close(CloseCode::Invalid, "the text is not valid UTF-8"),
        Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => return None,
        Error::Protocol(_) => End::Close(CloseCode::Protocol, "the frame violates the WebSocket protocol"),
        _ => return None,
    })
}

/// Returns true if the send completed in time.
async fn taken<E>(sending: impl Future<Output = Result<(), E>>) -> bool {
    matches!(timeout(STALLED_MAX, sending).await, Ok(Ok(())))
}
