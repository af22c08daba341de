//! Draining of request bodies that were not read to the end.
//!
//! Many clients read the response only after sending everything. If the connection closed early, they would report a
//! broken pipe instead of the error (RFC 9112, section 9.6). Drained bytes are neither decompressed nor kept.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::{
    body::{Body, BodyDataStream, Bytes, HttpBody},
    extract::Request,
    http::header::EXPECT,
};
use futures::{Stream, StreamExt};
use tokio::{runtime::Handle, time::timeout};

/// The limits in bytes and time. A client that exceeds one is disconnected.
const DRAINED_BYTES_MAX: usize = 64 << 20;
const DRAINING_MAX: Duration = Duration::from_secs(30);

/// Wraps the body of a request, so that its remainder is drained wherever it is dropped.
pub(crate) async fn on_drop(request: Request) -> Request {
    if request.body().is_end_stream() {
        return request;
    }
    let expects = request.headers().get(EXPECT);
    let is_withheld = expects.is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"));
    request.map(|body| Body::from_stream(DrainedOnDrop { rest: Some(body.into_data_stream()), is_withheld }))
}

struct DrainedOnDrop {
    /// `None` once the body has ended or failed.
    rest: Option<BodyDataStream>,
    /// True while the client waits for `100 Continue`, which the first read sends.
    is_withheld: bool,
}

impl Stream for DrainedOnDrop {
    type Item = Result<Bytes, axum::Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.is_withheld = false;
        let Some(rest) = &mut self.rest else { return Poll::Ready(None) };
        let chunk = ready!(rest.poll_next_unpin(context));
        if !matches!(chunk, Some(Ok(_))) {
            self.rest = None;
        }
        Poll::Ready(chunk)
    }
}

impl Drop for DrainedOnDrop {
    fn drop(&mut self) {
        if !self.is_withheld
            && let Some(rest) = self.rest.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async { timeout(DRAINING_MAX, drain(rest)).await });
        }
    }
}

async fn drain(mut chunks: BodyDataStream) {
    let mut left = DRAINED_BYTES_MAX;
    while let Some(Ok(chunk)) = chunks.next().await
        && let Some(still) = left.checked_sub(chunk.len())
    {
        left = still;
    }
}
