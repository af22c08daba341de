//! Streaming responses: NDJSON and server-sent events.

use std::{convert::Infallible, io::Write, time::Duration};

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
    encode::Lines,
    read::Gap,
    subscriber::{Step, Subscriber},
};
use crate::problem::Problem;

/// The interval of keep-alive comments. Proxies close connections that are idle for a minute.
const BEAT: Duration = Duration::from_secs(15);
/// The maximum time that a client may stall.
pub(super) const STALLED_MAX: Duration = Duration::from_secs(10);
/// The number of bytes that a client must accept within that time.
const PIECE_BYTES: usize = 64 << 10;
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
    Gap(Gap),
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
    let (client, body) = channel();
    let size: usize = parts.iter().map(|lines| lines.text().len()).sum();
    let allowed = STALLED_MAX + Duration::from_secs(size as u64 / u64::from(CLIENT_BYTES_PER_SECOND_MIN));
    tokio::spawn(timeout(allowed, async move {
        for lines in parts {
            if !send(&client, lines.text().clone()).await {
                return;
            }
        }
    }));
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
                    () = sleep(BEAT), if form == Form::Events => {
                        if !send(&client, Bytes::from_static(b":\n\n")).await {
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
                match form {
                    Form::Lines => lines.text().clone(),
                    Form::Events => {
                        for piece in events(before, &lines) {
                            if !send(&client, piece).await {
                                return;
                            }
                        }
                        continue;
                    }
                }
            }
            (Ok(Step::Gap(gap)), Form::Lines) => format!("{}\n", Notice::Gap(gap).json()).into(),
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

/// Returns true if the client accepted every piece in time.
async fn send(client: &mpsc::Sender<Bytes>, mut part: Bytes) -> bool {
    while !part.is_empty() {
        let piece = part.split_to(part.len().min(PIECE_BYTES));
        if !matches!(timeout(STALLED_MAX, client.send(piece)).await, Ok(Ok(()))) {
            return false;
        }
    }
    true
}

/// Encodes one event per record, in pieces. Each ID is the cursor after the record. Large records are not copied.
fn events(mut cursor: Cursor, lines: &Lines) -> impl Iterator<Item = Bytes> {
    let mut records = lines.iter();
    let pieces = std::iter::from_fn(move || {
        let mut text = Vec::new();
        while text.len() < JOINED_BYTES_MAX
            && let Some((offset, line)) = records.next()
        {
            cursor.set(lines.partition, offset + 1);
            // Writing into memory does not fail.
            let written = write!(text, "id: {cursor}\ndata: ");
            debug_assert!(written.is_ok(), "{written:?}");
            if line.len() > JOINED_BYTES_MAX {
                return Some(vec![text.into(), line, Bytes::from_static(b"\n\n")]);
            }
            text.extend_from_slice(&line);
            text.extend_from_slice(b"\n\n");
        }
        (!text.is_empty()).then(|| vec![text.into()])
    });
    pieces.flatten()
}

#[cfg(test)]
mod tests {
    use quorate::Record;

    use super::*;

    #[test]
    fn each_event_says_where_to_go_on() {
        let records = [Record::new("a\nb", 0), Record::default()];
        let lines = Lines::write("orders", 1, 17, usize::MAX, &records);
        let text = events([(0, 42), (1, 17)].into_iter().collect(), &lines).collect::<Vec<_>>().concat();
        let text = String::from_utf8_lossy(&text);
        let events: Vec<_> = text.split_terminator("\n\n").collect();
        assert_eq!(events.len(), 2);
        assert!(
            events[0].starts_with("id: 0.42-1.18\ndata: {\"topic\":\"orders\",\"partition\":1,\"offset\":17,"),
            "{text}"
        );
        assert!(events[1].starts_with("id: 0.42-1.19\ndata: {") && events[1].ends_with("\"headers\":[]}"), "{text}");
    }
}
