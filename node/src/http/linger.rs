//! The lingering close of an HTTP connection (RFC 9112, section 9.6).
//!
//! Closing a socket with unread input resets the connection, and the client loses what it has not read yet: the
//! response to a request that is rejected before its end, or the last messages of a WebSocket.

use std::time::Duration;

use quorate_node_cluster::{budget::Claim, net::Stream};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    runtime::Handle,
    time::timeout,
};

/// The limits for the whole close, for a pause in the input, and for the discarded bytes.
const LINGER_MAX: Duration = Duration::from_secs(30);
const SILENCE_MAX: Duration = Duration::from_secs(5);
const DISCARDED_BYTES_MAX: u64 = 64 << 20;
const BUFFER_BYTES: usize = 8 << 10;

/// Ends the output, and discards input in the background until the client closes. The slot is held until then.
pub(super) fn close(mut stream: Stream, slot: Claim) {
    let Ok(runtime) = Handle::try_current() else { return };
    let closing = async move {
        let _slot = slot;
        if stream.shutdown().await.is_ok() {
            let mut rest = stream.take(DISCARDED_BYTES_MAX);
            let mut buffer = vec![0; BUFFER_BYTES];
            while let Ok(Ok(1..)) = timeout(SILENCE_MAX, rest.read(&mut buffer)).await {}
        }
    };
    runtime.spawn(async { timeout(LINGER_MAX, closing).await });
}
