//! Timeouts for requests that make no progress. A transfer may take much longer while its bytes move.

use std::{
    collections::VecDeque,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use object_store::client::HttpRequest;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    sync::Notify,
    time::timeout,
};

use crate::response::is_listing;

/// The idle timeout of the first attempt of a small request.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);
/// The timeout of a request that makes progress.
pub(crate) const TRANSFER_TIME_MAX: Duration = Duration::from_secs(30 * 60);
const DOUBLINGS_MAX: usize = 3;
const HISTORY_COUNT_MAX: usize = 256;

/// Chooses idle timeouts. They double with each stall of a path, so that retries succeed if the server is only slow.
#[derive(Debug)]
pub(crate) struct Timeouts {
    pub(crate) base: Duration,
    stalled_paths: Mutex<VecDeque<String>>,
}

impl Timeouts {
    pub(crate) fn new(base: Duration) -> Self {
        Self { base, stalled_paths: Mutex::default() }
    }

    pub(crate) fn of(&self, request: &HttpRequest) -> Duration {
        // An upload seems idle while the send buffer drains, and while the server syncs the object.
        let is_slow = is_listing(request) || request.body().content_length() >= 1 << 20;
        let stall_count = self.stalled_paths.lock().iter().filter(|path| *path == request.uri().path()).count();
        self.base * (1 << (stall_count + usize::from(is_slow)).min(DOUBLINGS_MAX))
    }

    pub(crate) fn extend(&self, path: &str) {
        let mut paths = self.stalled_paths.lock();
        paths.push_front(path.to_owned());
        paths.truncate(HISTORY_COUNT_MAX);
    }

    pub(crate) fn reset(&self, path: &str) {
        self.stalled_paths.lock().retain(|stalled| stalled != path);
    }
}

/// A signal that a socket has sent or received bytes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress(Arc<Notify>);

impl Progress {
    /// Returns when the socket has been idle for this long.
    pub(crate) async fn stalled(&self, limit: Duration) {
        while timeout(limit, self.0.notified()).await.is_ok() {}
    }

    fn record<T>(&self, poll: Poll<T>) -> Poll<T> {
        if poll.is_ready() {
            self.0.notify_one();
        }
        poll
    }
}

/// A socket that reports its progress.
pub(crate) struct Watched(pub(crate) TcpStream, pub(crate) Progress);

impl AsyncRead for Watched {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self(stream, progress) = self.get_mut();
        progress.record(Pin::new(stream).poll_read(context, buffer))
    }
}

impl AsyncWrite for Watched {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(data)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self(stream, progress) = self.get_mut();
        progress.record(Pin::new(stream).poll_write_vectored(context, data))
    }

    // Otherwise hyper copies each body.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
