//! One proxied connection: identifies the dialer, and passes its bytes through a connection in memory.

use std::{io, net::SocketAddr, time::Duration};

use bytes::{Bytes, BytesMut};
use quorate_testing::network::MemoryStream;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use super::{CLIENTS, Dialers, Link, Links};

/// The handshake that opens each connection between nodes.
const HELLO_BYTES: usize = 64;
const HELLO_MAGIC: &[u8; 4] = b"QRTP";
/// The position of the dialer's id in it, big-endian. The id is 0 if the node has none yet.
const HELLO_FROM: usize = 32;
/// More than clients send before they have a response.
const CLIENT_HELLO_BYTES: usize = 4 << 10;
/// The time to wait for the handshake. Nodes themselves wait less.
const HELLO_MAX: Duration = Duration::from_secs(5);
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// Serves a connection until it ends.
pub(super) async fn serve(
    mut dialer: TcpStream,
    dialers: Dialers,
    to: u64,
    target: SocketAddr,
    links: &Links,
) -> io::Result<()> {
    dialer.set_nodelay(true)?;
    let (from, hello) = timeout(HELLO_MAX, hear(&mut dialer, dialers)).await??;
    let link = Link { from, to };
    let connected = tokio::select! {
        biased;
        opened = links.until_open(link) => opened,
        // The dialer sends nothing before it has a response, so this read returns only at its end.
        read = dialer.read_u8() => return read.map(drop),
    };
    let connect = async {
        connected?;
        timeout(CONNECT_MAX, TcpStream::connect(target)).await?
    };
    let listener = connect.await.or_else(|error| dialer.set_zero_linger().and(Err(error)))?;
    listener.set_nodelay(true)?;
    let (mut near, far) = links.open(link);
    near.write_all(&hello).await?;
    // Both run to their end: a cut link hides from one side that the other is gone.
    let (one, other) = tokio::join!(relay(near, dialer), relay(far, listener));
    one.and(other)
}

/// Resets the socket as soon as its end of the connection fails.
async fn relay(end: MemoryStream, mut socket: TcpStream) -> io::Result<()> {
    end.relay(&mut socket).await.or_else(|error| socket.set_zero_linger().and(Err(error)))
}

/// The dialer, and the first bytes that it sent. It sends no more until it has a response.
async fn hear(dialer: &mut TcpStream, dialers: Dialers) -> io::Result<(u64, Bytes)> {
    if dialers == Dialers::Clients {
        let mut hello = BytesMut::with_capacity(CLIENT_HELLO_BYTES);
        dialer.read_buf(&mut hello).await?;
        return Ok((CLIENTS, hello.freeze()));
    }
    let mut hello = BytesMut::zeroed(HELLO_BYTES);
    dialer.read_exact(&mut hello).await?;
    if !hello.starts_with(HELLO_MAGIC) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it does not begin with a peer handshake"));
    }
    let from = hello[HELLO_FROM..HELLO_FROM + 8].iter().fold(0, |id, byte| id << 8 | u64::from(*byte));
    Ok((from, hello.freeze()))
}
