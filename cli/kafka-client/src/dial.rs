//! The source of connections: TCP, or whatever a test injects.

use std::{fmt::Debug, io, time::Duration};

use futures::future::BoxFuture;
use quorate_cluster_config::Address;
use tokio::io::{AsyncRead, AsyncWrite};

/// The time limit for opening a connection, and again for its handshakes.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A byte stream to a broker.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Opens connections to brokers. The client adds the deadline, TLS and the login.
pub trait Dial: Send + Sync + Debug {
    /// Opens a connection to `address`.
    fn dial(&self, address: &Address) -> BoxFuture<'static, io::Result<Box<dyn Stream>>>;
}

#[derive(Debug)]
pub(crate) struct Tcp;

impl Dial for Tcp {
    fn dial(&self, address: &Address) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let address = address.clone();
        Box::pin(async move {
            let stream = quorate_protocol::connect_tcp(&address, CONNECT_TIMEOUT).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }
}
