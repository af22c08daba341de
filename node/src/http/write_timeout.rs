//! A connection that ends once its client takes nothing of what is sent to it.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};

use quorate_node_cluster::{budget::Claim, net::Stream};
use quorate_protocol::{Pace, Timer};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// What waits for a slow client holds memory that others need. So it must take its answers at the pace of all clients
/// ([`Pace::of_clients`]). While nothing is to be sent, it may be silent for ever.
///
/// A WebSocket goes on with the same stream when its connection has left the HTTP server, so the place of the connection is kept here.
#[derive(Debug)]
pub(super) struct Paced<S = Stream> {
    stream: S,
    taking: Timer,
    _place: Claim,
}

impl<S> Paced<S> {
    pub(super) fn new(stream: S, place: Claim) -> Self {
        Self { stream, taking: Timer::new(Pace::of_clients()), _place: place }
    }

    /// Waits for the client, unless it has had enough time.
    fn wait<T>(&mut self, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        ready!(self.taking.poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client takes its answer too slowly")))
    }

    fn wrote(&mut self, written: Poll<io::Result<usize>>, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        match written {
            Poll::Ready(Ok(bytes)) => {
                self.taking.moved(bytes);
                Poll::Ready(Ok(bytes))
            }
            Poll::Ready(failed) => Poll::Ready(failed),
            Poll::Pending => self.wait(context),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Paced<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, to)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Paced<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.wrote(written, context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.wrote(written, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.stream).poll_flush(context) {
            Poll::Pending => self.wait(context),
            Poll::Ready(flushed) => {
                self.taking.rest();
                Poll::Ready(flushed)
            }
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.stream).poll_shutdown(context) {
            Poll::Pending => self.wait(context),
            ended => ended,
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use quorate_node_cluster::budget::Budget;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        time::sleep,
    };

    use super::*;

    const PATIENCE: Duration = Duration::from_millis(50);

    #[tokio::test]
    async fn who_takes_nothing_is_given_up_and_who_has_nothing_to_take_is_not() {
        let places = Budget::new(4);
        let place = places.of(std::net::IpAddr::from([10, 0, 0, 1]).into()).try_claim(1).unwrap();
        let (stream, mut client) = tokio::io::duplex(1 << 10);
        let mut stream = Paced { taking: Timer::new(Pace::any(PATIENCE)), ..Paced::new(stream, place) };
        stream.write_all(b"hello").await.unwrap();
        stream.flush().await.unwrap();
        sleep(3 * PATIENCE).await;
        client.read_exact(&mut [0; 5]).await.unwrap();

        let stalled = stream.write_all(&[0; 4 << 10]).await.unwrap_err();
        assert_eq!(stalled.kind(), io::ErrorKind::TimedOut);
        assert_eq!(places.free(), 3);
        drop(stream);
        assert_eq!(places.free(), 4);
    }
}
