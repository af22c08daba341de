//! A network with fault injection: one proxy in front of each node's peer port, and one in front of its client port.
//!
//! A node advertises the address of its proxy, so all its peers dial through it. The handshake of each connection
//! identifies the dialer to the proxy. Bytes from node A to node B then follow the [`Rule`] of the *directed* link (A,
//! B), no matter which of them opened the connection. While a cluster forms, dialers have no ids yet, and their
//! connections count as those of clients. [`quorate_testing::network`] implements the rules.

mod connection;

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use tokio::{
    net::TcpListener,
    sync::Semaphore,
    task::{JoinHandle, JoinSet},
};

pub use quorate_testing::network::{CLIENTS, Link, Links, Rule};

/// The kind of peers that connect to a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialers {
    /// Other nodes, which identify themselves.
    Nodes,
    /// Clients.
    Clients,
}

impl Dialers {
    /// The maximum number of connections through one proxy; further ones wait. Nodes open only a few to each other.
    /// There may be thousands of clients, which all connect to the same node first.
    const fn connections_max(self) -> usize {
        match self {
            Self::Nodes => 1_024,
            Self::Clients => 16_384,
        }
    }
}

/// A proxy in front of one node. Dropping it ends it.
#[derive(Debug)]
pub struct Proxy {
    task: JoinHandle<()>,
}

impl Proxy {
    /// Listens on a loopback port for connections to node `to`, and forwards them to `target`.
    ///
    /// # Errors
    /// If the port cannot be bound.
    pub async fn start(
        listen: u16,
        dialers: Dialers,
        to: u64,
        target: SocketAddr,
        links: Arc<Links>,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, listen)).await?;
        Ok(Self { task: tokio::spawn(accept(listener, dialers, to, target, links)) })
    }

    /// Ends the proxy and its connections, and returns once its port is free.
    pub async fn stop(mut self) {
        self.task.abort();
        // The result is always the cancellation.
        drop((&mut self.task).await);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, dialers: Dialers, to: u64, target: SocketAddr, links: Arc<Links>) {
    let room = Arc::new(Semaphore::new(dialers.connections_max()));
    let mut connections = JoinSet::new();
    while let Ok(permit) = Arc::clone(&room).acquire_owned().await {
        while connections.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((dialer, _)) => {
                let links = Arc::clone(&links);
                connections.spawn(async move {
                    let _permit = permit;
                    if let Err(error) = connection::serve(dialer, dialers, to, target, &links).await {
                        tracing::debug!(to, %error, "a peer connection closed");
                    }
                });
            }
            // For example too many open files, or a connection that has already ended. The next one may work.
            Err(error) => tracing::warn!(to, %error, "cannot accept a peer connection"),
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
