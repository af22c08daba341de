//! Streaming responses: NDJSON and server-sent events.

use std::{convert::Infallible, io::Write, mem::take, time::Duration};

use axum::{
    body::{Body, Bytes},
    http::{HeaderName, header},
    response::{IntoResponse, Response},
};
use futures::stream::poll_fn;
use quorate_cluster_config::limits::CLIENT_BYTES_PER_SECOND_MIN;
use serde::Serialize;
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

use super::{
    cursor::Cursor,
    encode::{Line, Lines},
    read::Gap,
    subscriber::{Step, Subscriber},
};
use crate::problem::Problem;

/// The interval of heartbeats. Proxies close connections that are idle for a minute.
const BEAT: Duration = Duration::from_secs(15);
/// The maximum time that a client may take for one piece.
pub(super) const STALLED_MAX: Duration = Duration::from_secs(10);
/// Events are joined up to this size. Each subscriber has its own copy of them, which no budget counts.
const JOINED_BYTES_MAX: usize = 8 << 10;

/// The format of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// One JSON object per line.
    Lines,
    /// Server-sent events, each with the cursor as its id.
    Events,
}

/// A message other than a record, encoded as an object with one field.
#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Notice<'a> {
    Gap(&'a Gap),
    Problem(&'a Problem),
}

impl Notice<'_> {
    pub(super) fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// Returns a response that streams at most `limit` records.
pub(super) fn answer(subscriber: Subscriber, form: Form, limit: Option<usize>) -> Response {
    let (client, body) = channel();
    tokio::spawn(write(subscriber, form, limit.unwrap_or(usize::MAX), client));
    let content_type = match form {
        Form::Lines => "application/x-ndjson",
        Form::Events => "text/event-stream",
    };
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CACHE_CONTROL, "no-store"),
        // Disables response buffering in nginx.
        (HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    (headers, body).into_response()
}

/// Returns a large body in parts. Its memory is released once the client has received it or has timed out.
pub(super) fn whole(parts: Vec<Lines>) -> Body {
    limited(parts.iter().map(Lines::size).sum(), |client| async move {
        for lines in parts {
            if !send_all(&client, lines.pieces()).await {
                return;
            }
        }
    })
}

/// Returns a body of `size` bytes that `write` sends. It is cancelled if the client is too slow.
pub(super) fn limited<F>(size: usize, write: impl FnOnce(mpsc::Sender<Bytes>) -> F) -> Body
where
    F: Future<Output = ()> + Send + 'static,
{
    let (client, body) = channel();
    let allowed = STALLED_MAX + Duration::from_secs(size as u64 / u64::from(CLIENT_BYTES_PER_SECOND_MIN));
    tokio::spawn(timeout(allowed, write(client)));
    body
}

fn channel() -> (mpsc::Sender<Bytes>, Body) {
    let (client, mut parts) = mpsc::channel(1);
    let body = poll_fn(move |context| parts.poll_recv(context).map(|part| part.map(Ok::<Bytes, Infallible>)));
    (client, Body::from_stream(body))
}

/// Writes until the client disconnects or stalls, the subscription ends, or the node shuts down.
async fn write(mut subscriber: Subscriber, form: Form, mut left: usize, client: mpsc::Sender<Bytes>) {
    let host = subscriber.host();
    let mut stopping = host.stopping();
    if form == Form::Events {
        // Send the cursor first, so that a client that is disconnected before the first event can also resume.
        let begin = format!("retry: 1000\nid: {}\n\n", subscriber.cursor());
        if !send(&client, begin.into()).await {
            return;
        }
    }
    while left > 0 {
        let before = subscriber.cursor().clone();
        let step = {
            let mut next = std::pin::pin!(subscriber.next());
            loop {
                tokio::select! {
                    biased;
                    () = client.closed() => return,
                    () = &mut stopping => return,
                    step = &mut next => break step,
                    () = sleep(BEAT) => {
                        // JSON allows a space before the next object. An empty line would fail in many clients.
                        if !send(&client, Bytes::from(if form == Form::Events { ":\n\n" } else { " " })).await {
                            return;
                        }
                    }
                }
            }
        };
        let part = match (step, form) {
            (Ok(Step::Records(lines)), form) => {
                let lines = lines.part(lines.first, left);
                left -= lines.len();
                let is_sent = match form {
                    Form::Lines => send_all(&client, lines.pieces()).await,
                    Form::Events => send_events(&client, before, &lines).await,
                };
                if is_sent {
                    continue;
                }
                return;
            }
            (Ok(Step::Gap(gap)), Form::Lines) => format!("{}\n", Notice::Gap(&gap).json()).into(),
            (Ok(Step::Gap(gap)), Form::Events) => {
                let data = serde_json::to_string(&gap).unwrap_or_default();
                format!("event: gap\nid: {}\ndata: {data}\n\n", subscriber.cursor()).into()
            }
            (Err(problem), form) => {
                left = 0;
                let data = serde_json::to_string(&problem).unwrap_or_default();
                match form {
                    Form::Lines => format!("{}\n", Notice::Problem(&problem).json()).into(),
                    Form::Events => format!("event: problem\ndata: {data}\n\n").into(),
                }
            }
        };
        if !send(&client, part).await {
            return;
        }
    }
}

/// Returns true if the client accepted the piece in time.
pub(super) async fn send(client: &mpsc::Sender<Bytes>, piece: Bytes) -> bool {
    matches!(timeout(STALLED_MAX, client.send(piece)).await, Ok(Ok(())))
}

/// Returns true if the client accepted every piece in time.
pub(super) async fn send_all(client: &mpsc::Sender<Bytes>, pieces: impl Iterator<Item = Bytes>) -> bool {
    for piece in pieces {
        if !send(client, piece).await {
            return false;
        }
    }
    true
}

/// Sends one event per record. Each ID is the cursor after the record. Large records are not copied.
async fn send_events(client: &mpsc::Sender<Bytes>, mut cursor: Cursor, lines: &Lines) -> bool {
    let mut text = Vec::new();
    for index in 0..lines.len() {
        cursor.set(lines.partition, lines.offset(index) + 1);
        // Writing into memory does not fail.
        let written = write!(text, "id: {cursor}\ndata: ");
        debug_assert!(written.is_ok(), "{written:?}");
        match lines.line(index) {
            Line::Encoded(line) if line.len() <= JOINED_BYTES_MAX => text.extend_from_slice(&line),
            line => {
                if !send(client, take(&mut text).into()).await || !send_all(client, line).await {
                    return false;
                }
            }
        }
        text.extend_from_slice(b"\n\n");
        let is_due = text.len() >= JOINED_BYTES_MAX || index + 1 == lines.len();
        if is_due && !send(client, take(&mut text).into()).await {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use quorate::Record;

    use super::*;

    #[tokio::test]
    async fn each_event_says_where_to_go_on() {
        let lines = Lines::of(1, &[17, 30], &[Record::new("a\nb", 0), Record::default()]);
        let (client, mut sent) = mpsc::channel(1);
        assert!(send_events(&client, [(0, 42), (1, 17)].into_iter().collect(), &lines).await);
        let text = sent.recv().await.unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let events: Vec<_> = text.split_terminator("\n\n").collect();
        assert_eq!(events.len(), 2);
        assert!(
            events[0].starts_with("id: 0.42-1.18\ndata: {\"topic\":\"orders\",\"partition\":1,\"offset\":17,"),
            "{text}"
        );
        assert!(events[1].starts_with("id: 0.42-1.31\ndata: {") && events[1].ends_with("\"headers\":[]}"), "{text}");
    }
}
