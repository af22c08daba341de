//! A write timeout for HTTP connections.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};

use quorate_node_cluster::{budget::Claim, net::Stream};
use quorate_protocol::{Pace, Timer};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::linger;

/// A stream that fails if the client reads too slowly. Unsent data holds memory that other clients need, so the client
/// must read at the minimum rate that applies to all clients ([`Pace::of_clients`]). While there is nothing to send, it
/// may stay idle indefinitely.
///
/// A WebSocket keeps using the stream after the HTTP server has handed the connection over, so the stream owns the
/// connection slot. Dropping it begins a lingering close, unless the client has timed out.
pub(super) struct WriteTimeout {
    stream: Stream,
    timer: Timer,
    has_timed_out: bool,
    slot: Option<Claim>,
}

impl Drop for WriteTimeout {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take().filter(|_| !self.has_timed_out) {
            linger::close(std::mem::replace(&mut self.stream, Box::new(tokio::io::empty())), slot);
        }
    }
}

impl WriteTimeout {
    pub(super) fn new(stream: Stream, slot: Claim) -> Self {
        Self { stream, timer: Timer::new(Pace::of_clients()), has_timed_out: false, slot: Some(slot) }
    }

    /// Waits for the client, and fails once its time is up.
    fn wait<T>(&mut self, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        ready!(self.timer.poll(context));
        self.has_timed_out = true;
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client is reading the response too slowly")))
    }

    fn wrote(&mut self, written: Poll<io::Result<usize>>, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        match written {
            Poll::Ready(Ok(bytes)) => {
                self.timer.moved(bytes);
                Poll::Ready(Ok(bytes))
            }
            Poll::Ready(failed) => Poll::Ready(failed),
            Poll::Pending => self.wait(context),
        }
    }
}

impl AsyncRead for WriteTimeout {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, to)
    }
}

impl AsyncWrite for WriteTimeout {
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
                self.timer.rest();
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

    const TIMEOUT: Duration = Duration::from_millis(50);

    #[tokio::test]
    async fn a_stalled_reader_times_out_and_an_idle_connection_does_not() {
        let slots = Budget::new(4);
        let slot = slots.of(std::net::IpAddr::from([10, 0, 0, 1]).into()).try_claim(1).unwrap();
        let (stream, mut client) = tokio::io::duplex(1 << 10);
        let mut stream = WriteTimeout::new(Box::new(stream), slot);
        stream.timer = Timer::new(Pace::any(TIMEOUT));
        stream.write_all(b"hello").await.unwrap();
        stream.flush().await.unwrap();
        sleep(3 * TIMEOUT).await;
        client.read_exact(&mut [0; 5]).await.unwrap();

        let stalled = stream.write_all(&[0; 4 << 10]).await.unwrap_err();
        assert_eq!(stalled.kind(), io::ErrorKind::TimedOut);
        assert_eq!(slots.free(), 3);
        drop(stream);
        assert_eq!(slots.free(), 4);
    }
}
