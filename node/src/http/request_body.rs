//! A body that a client sends.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use quorate_cluster_config::limits::{CLIENT_BYTES_PER_SECOND_MIN, CLIENT_STALLED_MAX};
use tokio::time::{Instant, Sleep, sleep_until};

/// Ends with an error if the client sends too slowly: what has arrived holds memory that others need. Only the time counts in which it is
/// waited for the client.
#[derive(Debug)]
pub(super) struct Arriving<B = Incoming> {
    body: B,
    /// How long it is still waited, and how long at most without a byte.
    patience: Duration,
    patience_max: Duration,
    waits: Option<(Instant, Pin<Box<Sleep>>)>,
}

impl<B> Arriving<B> {
    pub(super) fn new(body: B) -> Self {
        Self { body, patience: CLIENT_STALLED_MAX, patience_max: CLIENT_STALLED_MAX, waits: None }
    }

    /// So many bytes have come.
    fn came(&mut self, bytes: usize) {
        if let Some((since, _)) = self.waits.take() {
            self.patience = self.patience.saturating_sub(since.elapsed());
        }
        let earned = Duration::from_secs_f64(bytes as f64 / f64::from(CLIENT_BYTES_PER_SECOND_MIN));
        self.patience = self.patience_max.min(self.patience + earned);
    }
}

impl<B> Body for Arriving<B>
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
                    self.came(frame.data_ref().map_or(0, Bytes::len));
                }
                Poll::Ready(frame.map(|frame| frame.map_err(io::Error::other)))
            }
            Poll::Pending => {
                let patience = self.patience;
                let (_, sleep) = self.waits.get_or_insert_with(|| {
                    let now = Instant::now();
                    (now, Box::pin(sleep_until(now + patience)))
                });
                ready!(sleep.as_mut().poll(context));
                Poll::Ready(Some(Err(io::Error::new(io::ErrorKind::TimedOut, "the request comes too slowly"))))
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

    const PATIENCE: Duration = Duration::from_millis(200);

    /// A body of so many parts, each after a pause. It is waited for as long as that.
    fn body(
        parts: usize,
        bytes: usize,
        pause: Duration,
    ) -> Arriving<impl Body<Data = Bytes, Error = Infallible> + Unpin> {
        let parts = stream::iter(0..parts).then(move |_| async move {
            sleep(pause).await;
            Ok(Frame::data(Bytes::from(vec![0; bytes])))
        });
        Arriving { patience: PATIENCE, patience_max: PATIENCE, ..Arriving::new(StreamBody::new(Box::pin(parts))) }
    }

    #[tokio::test]
    async fn a_body_may_come_slowly_but_not_for_ever() {
        let second = CLIENT_BYTES_PER_SECOND_MIN as usize;
        assert_eq!(body(20, second, PATIENCE / 10).collect().await.unwrap().to_bytes().len(), 20 * second);
        for too_slow in [body(2, second, 10 * PATIENCE), body(1_000, 1, PATIENCE / 10)] {
            assert_eq!(too_slow.collect().await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        }
    }

    #[tokio::test]
    async fn the_time_of_the_reader_does_not_count() {
        let mut body = body(3, 1, PATIENCE / 20);
        for _ in 0..3 {
            sleep(2 * PATIENCE).await;
            assert!(body.frame().await.unwrap().is_ok());
        }
        assert!(body.frame().await.is_none());
    }
}
