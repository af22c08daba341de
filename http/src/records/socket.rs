//! Subscriptions over WebSocket, with one text message per record. The socket is read-only; writes use `POST`.

use std::time::Duration;

use axum::{
    body::Bytes,
    extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, close_code},
};
use futures::SinkExt;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite::{Error, error::ProtocolError};

use super::{
    stream::{Notice, STALLED_MAX},
    subscriber::{Step, Subscriber},
};

/// The ping interval.
const BEAT: Duration = Duration::from_secs(15);
/// The time limit of the closing handshake. A slow reader must first get through megabytes in the socket buffers.
const CLOSING_MAX: Duration = Duration::from_secs(60);

/// The ways in which a subscription ends.
enum End {
    /// The node closes the connection, with this code and reason.
    Close(u16, &'static str),
    /// The client has sent a Close.
    ClosedByClient,
}

/// Sends at most `limit` records, until the client disconnects, the subscription ends or the node shuts down.
pub(super) async fn serve(mut socket: WebSocket, subscriber: Subscriber, limit: Option<usize>) {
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
    let reading = async { while let Some(Ok(_)) = socket.recv().await {} };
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
                    () = &mut stopping => return Some(End::Close(close_code::RESTART, "the node is shutting down: connect to another node")),
                    received = socket.recv() => match received {
                        None => return None,
                        Some(Ok(Message::Close(_))) => return Some(End::ClosedByClient),
                        Some(Err(error)) => return failure(error),
                        Some(Ok(Message::Text(_) | Message::Binary(_))) => {
                            return Some(End::Close(close_code::UNSUPPORTED, "this connection is read-only: use POST to write"));
                        }
                        Some(Ok(Message::Ping(_) | Message::Pong(_))) => is_heard = true,
                    },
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
                for (_, line) in lines.iter().take(left) {
                    // What serde_json writes is UTF-8.
                    let Ok(text) = Utf8Bytes::try_from(line) else { continue };
                    if !taken(socket.feed(Message::Text(text))).await {
                        return None;
                    }
                }
                left = left.saturating_sub(lines.len());
            }
            Ok(Step::Gap(gap)) => {
                if !taken(socket.feed(Message::text(Notice::Gap(*gap).json()))).await {
                    return None;
                }
            }
            Err(problem) => {
                taken(socket.feed(Message::text(Notice::Problem(problem).json()))).await;
                return Some(End::Close(close_code::ERROR, "the subscription failed: see the last message"));
            }
        }
        if !taken(socket.flush()).await {
            return None;
        }
    }
    Some(End::Close(close_code::NORMAL, "the record limit was reached"))
}

/// Returns the close code for invalid input (RFC 6455, section 7.4.1), or `None` if the connection is broken.
fn failure(error: axum::Error) -> Option<End> {
    Some(match *error.into_inner().downcast::<Error>().ok()? {
        Error::Capacity(_) => End::Close(close_code::SIZE, "the message is too large: use POST to write"),
        Error::Utf8(_) => End::Close(close_code::INVALID, "the text is not valid UTF-8"),
        Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => return None,
        Error::Protocol(_) => End::Close(close_code::PROTOCOL, "the frame violates the WebSocket protocol"),
        _ => return None,
    })
}

/// Returns true if the send completed in time.
async fn taken<E>(sending: impl Future<Output = Result<(), E>>) -> bool {
    matches!(timeout(STALLED_MAX, sending).await, Ok(Ok(())))
}
