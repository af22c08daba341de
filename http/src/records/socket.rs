//! Subscriptions over WebSocket, with one text message per record. The socket is read-only; writes use `POST`.

use std::time::Duration;

use axum::{
    body::Bytes,
    extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, close_code},
};
use futures::SinkExt;
use tokio::time::{sleep, timeout};

use super::{
    stream::{Notice, STALLED_MAX},
    subscriber::{Step, Subscriber},
};

/// The ping interval.
const BEAT: Duration = Duration::from_secs(15);

/// Sends at most `limit` records, until the client disconnects, the subscription ends or the node shuts down.
pub(super) async fn serve(mut socket: WebSocket, subscriber: Subscriber, limit: Option<usize>) {
    let end = run(&mut socket, subscriber, limit.unwrap_or(usize::MAX)).await;
    if let Some((code, reason)) = end {
        let close = Message::Close(Some(CloseFrame { code, reason: Utf8Bytes::from_static(reason) }));
        // Ignore the error if the client has already disconnected.
        taken(socket.send(close)).await;
    }
}

/// Returns how to close the connection, unless the client did.
async fn run(socket: &mut WebSocket, mut subscriber: Subscriber, mut left: usize) -> Option<(u16, &'static str)> {
    let host = subscriber.host();
    let mut stopping = host.stopping();
    let mut is_heard = true;
    while left > 0 {
        let step = {
            let mut next = std::pin::pin!(subscriber.next());
            loop {
                tokio::select! {
                    biased;
                    () = &mut stopping => return Some((close_code::RESTART, "the node is shutting down: connect to another node")),
                    received = socket.recv() => match received {
                        None | Some(Err(_) | Ok(Message::Close(_))) => return None,
                        Some(Ok(Message::Text(_) | Message::Binary(_))) => {
                            return Some((close_code::UNSUPPORTED, "this connection is read-only: use POST to write"));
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
                return Some((close_code::ERROR, "the subscription failed: see the last message"));
            }
        }
        if !taken(socket.flush()).await {
            return None;
        }
    }
    Some((close_code::NORMAL, "the record limit was reached"))
}

/// Returns true if the send completed in time.
async fn taken<E>(sending: impl Future<Output = Result<(), E>>) -> bool {
    matches!(timeout(STALLED_MAX, sending).await, Ok(Ok(())))
}
