//! A request body with a minimum transfer rate.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use quorate_cluster_config::limits::{CLIENT_BYTES_PER_SECOND_MIN, CLIENT_STALLED_MAX};
use tokio::time::{Instant, Sleep, sleep_until};

/// A body that fails if the client sends too slowly, because the part already received holds memory that other clients
/// need. Only time spent waiting for the client counts.
#[derive(Debug)]
pub(super) struct TimedBody<B = Incoming> {
    body: B,
    /// The remaining time allowance. Received bytes replenish it, up to `allowance_max`.
    allowance: Duration,
    allowance_max: Duration,
    waiting: Option<(Instant, Pin<Box<Sleep>>)>,
}

impl<B> TimedBody<B> {
    pub(super) fn new(body: B) -> Self {
        Self { body, allowance: CLIENT_STALLED_MAX, allowance_max: CLIENT_STALLED_MAX, waiting: None }
    }

    /// Updates the allowance after `bytes` bytes were received.
    fn received(&mut self, bytes: usize) {
        if let Some((since, _)) = self.waiting.take() {
            self.allowance = self.allowance.saturating_sub(since.elapsed());
        }
        let earned = Duration::from_secs_f64(bytes as f64 / f64::from(CLIENT_BYTES_PER_SECOND_MIN));
        self.allowance = self.allowance_max.min(self.allowance + earned);
    }
}

impl<B> Body for TimedBody<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        match Pin::new(&mut self.body).poll_frame(context) {
            Poll::Ready(frame) => {
                if let Some(Ok(frame)) = &frame {
                    self.received(frame.data_ref().map_or(0, Bytes::len));
                }
                Poll::Ready(frame.map(|frame| frame.map_err(io::Error::other)))
            }
            Poll::Pending => {
                let allowance = self.allowance;
                let (_, sleep) = self.waiting.get_or_insert_with(|| {
                    let now = Instant::now();
                    (now, Box::pin(sleep_until(now + allowance)))
                });
                ready!(sleep.as_mut().poll(context));
                Poll::Ready(Some(Err(io::Error::new(
                    io::ErrorKind::TimedOut,
                    "the request body is arriving too slowly",
                ))))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::convert::Infallible;

    use futures::{StreamExt, stream};
    use http_body_util::{BodyExt, StreamBody};
    use tokio::time::sleep;

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(200);

    /// Returns a body of `parts` chunks, each preceded by a pause, with an allowance of `TIMEOUT`.
    fn body(
        parts: usize,
        bytes: usize,
        pause: Duration,
    ) -> TimedBody<impl Body<Data = Bytes, Error = Infallible> + Unpin> {
        let parts = stream::iter(0..parts).then(move |_| async move {
            sleep(pause).await;
            Ok(Frame::data(Bytes::from(vec![0; bytes])))
        });
        TimedBody { allowance: TIMEOUT, allowance_max: TIMEOUT, ..TimedBody::new(StreamBody::new(Box::pin(parts))) }
    }

    #[tokio::test]
    async fn a_body_must_arrive_at_the_minimum_rate() {
        let second = CLIENT_BYTES_PER_SECOND_MIN as usize;
        assert_eq!(body(20, second, TIMEOUT / 10).collect().await.unwrap().to_bytes().len(), 20 * second);
        for too_slow in [body(2, second, 10 * TIMEOUT), body(1_000, 1, TIMEOUT / 10)] {
            assert_eq!(too_slow.collect().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        }
    }

    #[tokio::test]
    async fn the_time_of_the_reader_does_not_count() {
        let mut body = body(3, 1, TIMEOUT / 20);
        for _ in 0..3 {
            sleep(2 * TIMEOUT).await;
            assert!(body.frame().await.unwrap().is_ok());
        }
        assert!(body.frame().await.is_none());
    }
}
