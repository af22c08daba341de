//! The network as one run of a node sees it.
//!
//! Connections between the nodes stay in memory. Each port is also a real socket, so that any client can connect.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use quorate_cluster_config::Address;
use quorate_node::{BoxFuture, Listener, Net, Stream, TcpNet};
use tokio::{sync::mpsc, time::timeout};

use super::{CLIENTS, Link, Links, MemoryStream};

/// The maximum number of connections that wait to be accepted.
const BACKLOG: usize = 1_024;
/// The same as that of [`TcpNet`].
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) struct Interface {
    node: u64,
    links: Arc<Links>,
    /// The threads of a killed node run on for a moment, but must not be heard.
    is_down: Arc<AtomicBool>,
}

impl Interface {
    pub(crate) fn new(node: u64, links: Arc<Links>) -> Self {
        Self { node, links, is_down: Arc::default() }
    }

    /// Closes all ports and connections.
    pub(crate) fn shut_down(&self) {
        if !self.is_down.swap(true, Ordering::SeqCst) {
            let mut ports = self.links.ports.lock();
            let own = ports.values_mut().filter(|(node, _)| *node == self.node);
            let _closed: Vec<_> = own.map(|(_, queue)| std::mem::replace(queue, mpsc::channel(1).0)).collect();
            drop(ports);
            self.links.disconnect(self.node);
        }
    }

    fn check(&self) -> io::Result<()> {
        if self.is_down.load(Ordering::SeqCst) { Err(io::ErrorKind::NetworkDown.into()) } else { Ok(()) }
    }
}

impl Net for Interface {
    fn listen<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let socket = TcpNet.listen(address).await?;
            self.check()?;
            let (sender, queue) = mpsc::channel(BACKLOG);
            let _replaced = self.links.ports.lock().insert(address.port(), (self.node, sender));
            Ok(Box::new(Port { interface: self.clone(), socket, queue }) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            self.check()?;
            let port = self.links.ports.lock().get(&address.port()).cloned();
            let Some((to, queue)) = port else { return TcpNet.connect(address).await };
            let link = Link { from: self.node, to };
            timeout(CONNECT_TIMEOUT, self.links.until_open(link)).await??;
            self.check()?;
            let (ours, theirs) = self.links.open(link);
            queue.try_send(theirs).map_err(|_| io::ErrorKind::ConnectionRefused)?;
            Ok(Box::new(ours) as Stream)
        })
    }
}

struct Port {
    interface: Interface,
    socket: Box<dyn Listener>,
    queue: mpsc::Receiver<MemoryStream>,
}

impl Listener for Port {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async move {
            let (mut socket, from) = tokio::select! {
                Some(stream) = self.queue.recv() => {
                    self.interface.check()?;
                    return Ok((Box::new(stream) as Stream, (Ipv4Addr::LOCALHOST, 0).into()));
                }
                accepted = self.socket.accept() => accepted?,
            };
            let Interface { node, links, .. } = &self.interface;
            self.interface.check()?;
            let (client, ours) = links.open(Link { from: CLIENTS, to: *node });
            tokio::spawn(async move { client.relay(&mut socket).await });
            Ok((Box::new(ours) as Stream, from))
        })
    }
}
