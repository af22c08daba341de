//! A stream that ends together with the login of its client.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use quorate_node_cluster::net::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Fails all reads and writes once a future has completed. For connections that no one task serves to their end: a WebSocket goes on with
/// the same stream when its connection has left the HTTP server.
pub(crate) struct Ending {
    stream: Stream,
    /// `None` once it has completed.
    end: Option<BoxFuture<'static, ()>>,
}

impl Ending {
    pub(crate) fn new(stream: Stream, end: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { stream, end: Some(Box::pin(end)) }
    }

    /// The stream, unless it has ended. The end wakes whoever has asked last.
    fn open(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut Stream>> {
        if self.end.as_mut().is_some_and(|end| end.as_mut().poll(context).is_pending()) {
            return Ok(Pin::new(&mut self.stream));
        }
        self.end = None;
        Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the login of the client has ended"))
    }
}

impl AsyncRead for Ending {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.get_mut().open(context)?.poll_read(context, to)
    }
}

impl AsyncWrite for Ending {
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
