//! Records over a WebSocket: one text message each. It only reads; records are written by `POST`.

use std::time::Duration;

use axum::{
    body::Bytes,
    extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, close_code},
};
use futures::SinkExt;
use tokio::time::{sleep, timeout};

use super::{
    stream::{Notice, STALLED_MAX},
    subscriber::{Follower, Step},
};

/// How often the client is asked for a sign of life.
const BEAT: Duration = Duration::from_secs(15);

/// Sends what the follower finds, at most `limit` records, until the client leaves, the records end or the node stops.
pub(super) async fn serve(mut socket: WebSocket, follower: Follower, limit: Option<usize>) {
    let end = run(&mut socket, follower, limit.unwrap_or(usize::MAX)).await;
    if let Some((code, reason)) = end {
        let close = Message::Close(Some(CloseFrame { code, reason: Utf8Bytes::from_static(reason) }));
        // A client that is gone needs no farewell.
        taken(socket.send(close)).await;
    }
}

/// Returns how to close the connection, unless the client did.
async fn run(socket: &mut WebSocket, mut follower: Follower, mut left: usize) -> Option<(u16, &'static str)> {
    let host = follower.host();
    let mut stopping = host.stopping();
    let mut is_heard = true;
    while left > 0 {
        let step = {
            let mut next = std::pin::pin!(follower.next());
            loop {
                tokio::select! {
                    biased;
                    () = &mut stopping => return Some((close_code::RESTART, "the node stops: connect to another one")),
                    received = socket.recv() => match received {
                        None | Some(Err(_) | Ok(Message::Close(_))) => return None,
                        Some(Ok(Message::Text(_) | Message::Binary(_))) => {
                            return Some((close_code::UNSUPPORTED, "this connection only reads: write with POST"));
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
                return Some((close_code::ERROR, "reading has ended: the last message says why"));
            }
        }
        if !taken(socket.flush()).await {
            return None;
        }
    }
    Some((close_code::NORMAL, "that was all"))
}

/// Whether the client took it in time.
async fn taken<E>(sending: impl Future<Output = Result<(), E>>) -> bool {
    matches!(timeout(STALLED_MAX, sending).await, Ok(Ok(())))
}
