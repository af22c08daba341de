//! Transient errors that precede a handler: a node without free connections, and their form for an `EventSource`.

use axum::{
    extract::Request,
    http::{
        HeaderMap, Method,
        header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER},
    },
    middleware::Next,
    response::{IntoResponse, Response},
};

use crate::{
    accept::prefers,
    problem::{Problem, overloaded},
};

/// A request extension with which the node has the request rejected with status 429 and this message. The response
/// is then like any other error, including its CORS headers.
#[derive(Clone, Debug)]
pub struct Overloaded(pub String);

/// Returns true if a request for records asks for server-sent events.
pub(crate) fn wants_events(headers: &HeaderMap) -> bool {
    prefers(headers, "text/event-stream", "application/x-ndjson")
}

/// Rejects an [`Overloaded`] request. Reports any transient error to an `EventSource` in a comment, because it
/// reconnects when a response ends but never after a status other than 200.
pub(crate) async fn check(request: Request, next: Next) -> Response {
    let is_event_source = request.method() == Method::GET
        && request.uri().path().ends_with("/records")
        && wants_events(request.headers());
    let response = match request.extensions().get::<Overloaded>() {
        Some(Overloaded(detail)) => overloaded(detail),
        None => next.run(request).await,
    };
    let Some(problem) = response.extensions().get::<Problem>().filter(|problem| is_event_source && problem.retryable)
    else {
        return response;
    };
    let seconds = response.headers().get(RETRY_AFTER).and_then(|seconds| seconds.to_str().ok()).unwrap_or("1");
    // No empty line follows: an event without an id makes some clients forget their last one.
    let text = format!("retry: {seconds}000\n: {{\"problem\":{}}}\n", problem.json().trim_end());
    ([(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-store")], text).into_response()
}
