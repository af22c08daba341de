//! A stream that closes when its client's login is revoked.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use quorate_node_cluster::net::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream that fails all reads and writes once a future has completed. It is for connections that are not owned by a
/// single task: a WebSocket keeps using the stream after the HTTP server has handed the connection over.
pub(crate) struct RevocableStream {
    stream: Stream,
    /// `None` once it has completed.
    revoked: Option<BoxFuture<'static, ()>>,
}

impl RevocableStream {
    pub(crate) fn new(stream: Stream, revoked: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { stream, revoked: Some(Box::pin(revoked)) }
    }

    /// Returns the stream unless it has been revoked. Revocation wakes the task that polled last.
    fn open(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut Stream>> {
        if self.revoked.as_mut().is_some_and(|revoked| revoked.as_mut().poll(context).is_pending()) {
            return Ok(Pin::new(&mut self.stream));
        }
        self.revoked = None;
        Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the client's login is no longer valid"))
    }
}

impl AsyncRead for RevocableStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.get_mut().open(context)?.poll_read(context, to)
    }
}

impl AsyncWrite for RevocableStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().open(context)?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().open(context)?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().open(context)?.poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().open(context)?.poll_shutdown(context)
    }
}
