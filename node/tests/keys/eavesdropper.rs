//! A test network that inspects the traffic between nodes, as an eavesdropper would.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    task::{Context, Poll, ready},
};

use quorate::Address;
use quorate_node::{BoxFuture, Listener, Net, Stream, TcpNet};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A byte sequence that no compression or protocol produces by chance.
pub(crate) const MARKER: &[u8] = b"overheard:4f1a9c27-5be0-4d83-a6f9-72c1e08d3b56";

/// Counts how often the marker passes between nodes.
#[derive(Debug, Default)]
pub(crate) struct Overheard(Arc<AtomicUsize>);

impl Overheard {
    pub(crate) fn count(&self) -> usize {
        self.0.load(SeqCst)
    }
}

impl Net for Overheard {
    fn listen<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        TcpNet.listen(address)
    }

    fn connect<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let stream = TcpNet.connect(address).await?;
            let ear = || Ear { last: Vec::new(), count: self.0.clone() };
            Ok(Box::new(Tapped { stream, sent: ear(), received: ear() }) as Stream)
        })
    }
}

/// One direction of a connection.
struct Ear {
    /// The most recent bytes, which may contain the start of a marker.
    last: Vec<u8>,
    count: Arc<AtomicUsize>,
}

impl Ear {
    fn hear(&mut self, bytes: &[u8]) {
        self.last.extend_from_slice(bytes);
        let found = self.last.windows(MARKER.len()).filter(|window| *window == MARKER).count();
        self.count.fetch_add(found, SeqCst);
        let done = self.last.len().saturating_sub(MARKER.len() - 1);
        self.last.drain(..done);
    }
}

struct Tapped {
    stream: Stream,
    sent: Ear,
    received: Ear,
}

impl AsyncRead for Tapped {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.received.hear(&buffer.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Tapped {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes))?;
        self.sent.hear(&bytes[..written]);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
