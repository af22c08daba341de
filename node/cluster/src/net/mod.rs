//! The network abstraction: byte streams behind traits, so that tests can inject faults.

mod prefixed;
mod socket;

pub use prefixed::Prefixed;
pub(crate) use socket::adopt_sockets_on_this_thread;

use std::{fmt::Debug, io, net::SocketAddr, time::Duration};

use quorate_cluster_config::Address;
use quorate_raft::BoxFuture;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
};

use self::socket::Socket;

/// The idle time before the first keepalive probe, the interval between probes, and the number of probes.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_PROBES: u32 = 3;
/// The timeout for connecting to a peer.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A connected byte stream.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// A boxed [`ByteStream`].
pub type Stream = Box<dyn ByteStream>;

/// A listening socket.
pub trait Listener: Send {
    /// Returns the next incoming stream and its source address.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>>;
}

/// A network that can listen and connect.
pub trait Net: Debug + Send + Sync + 'static {
    /// Listens on an address.
    fn listen<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>>;

    /// Connects to an address.
    fn connect<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Stream>>;
}

/// TCP with Nagle's algorithm disabled.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpNet;

impl Listener for TcpListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = loop {
                match TcpListener::accept(self).await {
                    // Callers pause after an error, which the failure of one connection does not justify.
                    Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                    accepted => break accepted?,
                }
            };
            // macOS rejects options on a socket that was already reset. The first read then ends that connection.
            if let Err(error) = tune(&stream) {
                tracing::debug!(%from, %error, "cannot set the socket options of a connection");
            }
            Ok((Box::new(Socket::new(stream)) as Stream, from))
        })
    }
}

impl Net for TcpNet {
    fn listen<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = TcpListener::bind((address.host(), address.port())).await?;
            Ok(Box::new(listener) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let stream = quorate_protocol::connect_tcp(address, CONNECT_TIMEOUT).await?;
            tune(&stream)?;
            Ok(Box::new(Socket::new(stream)) as Stream)
        })
    }
}

/// Disables Nagle's algorithm and enables keepalive, which detects a vanished peer within a minute or two.
fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_IDLE).with_interval(KEEPALIVE_INTERVAL);
    SockRef::from(stream).set_tcp_keepalive(&keepalive.with_retries(KEEPALIVE_PROBES))
}
