//! A TCP stream that can move to another runtime.
//!
//! A Tokio socket learns of incoming data from the runtime that created it, whichever runtime reads it. The stream may
//! be wrapped in TLS by the time that its purpose is known, so it moves automatically, when a marked thread first uses
//! it.

use std::{
    cell::Cell,
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

thread_local! {
    static ADOPTS_SOCKETS: Cell<bool> = const { Cell::new(false) };
}

/// Makes the runtime of this thread take over each socket that it uses.
pub(crate) fn adopt_sockets_on_this_thread() {
    ADOPTS_SOCKETS.set(true);
}

pub(super) struct Socket {
    /// `None` after a move has failed.
    stream: Option<TcpStream>,
    has_moved: bool,
}

impl Socket {
    pub(super) fn new(stream: TcpStream) -> Self {
        Self { stream: Some(stream), has_moved: false }
    }

    fn stream(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if !self.has_moved && ADOPTS_SOCKETS.get() {
            self.has_moved = true;
            self.stream = self.stream.take().map(|stream| TcpStream::from_std(stream.into_std()?)).transpose()?;
        }
        self.stream.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(context, to)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(context)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{io::Write, net::TcpListener, time::Duration};

    use tokio::{io::AsyncReadExt, runtime::Builder, time::timeout};

    use super::*;

    #[test]
    fn an_adopted_socket_does_not_need_the_runtime_that_created_it() {
        let runtime = || Builder::new_current_thread().enable_all().build().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stalled = runtime();
        let mut socket = Socket::new(stalled.block_on(TcpStream::connect(listener.local_addr().unwrap())).unwrap());
        listener.accept().unwrap().0.write_all(&[7]).unwrap();
        let read = std::thread::spawn(move || {
            adopt_sockets_on_this_thread();
            runtime().block_on(async { timeout(Duration::from_secs(10), socket.read_u8()).await })
        });
        assert_eq!(read.join().unwrap().unwrap().unwrap(), 7);
    }
}
