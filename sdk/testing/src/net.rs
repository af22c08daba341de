//! The network between test nodes, with support for network partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use parking_lot::{Mutex, MutexGuard};
use quorate_cluster_config::Address;
use quorate_node::{BoxFuture, Listener, Net, Stream, TcpNet};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The maximum number of tasks that wait for a link to be restored.
const WAITING_MAX: usize = 4_096;

/// The pairs of nodes that are partitioned from each other. Traffic between them stalls, as on a network that drops
/// packets, until a node times out and closes the connection.
#[derive(Debug, Default)]
pub(crate) struct Links {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The smaller number first.
    cut: BTreeSet<(u16, u16)>,
    /// The node of each peer port.
    nodes: BTreeMap<u16, u16>,
    waiting: Vec<Waker>,
}

impl Links {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn add(&self, node: u16, peer_port: u16) {
        self.state().nodes.insert(peer_port, node);
    }

    pub(crate) fn cut(&self, one: u16, other: u16) {
        self.state().cut.insert((one.min(other), one.max(other)));
    }

    pub(crate) fn is_cut(&self) -> bool {
        !self.state().cut.is_empty()
    }

    pub(crate) fn heal(&self) {
        let mut state = self.state();
        state.cut.clear();
        state.waiting.drain(..).for_each(Waker::wake);
    }

    /// Ready while the two can reach each other.
    fn poll_open(&self, one: u16, other: u16, context: &Context<'_>) -> Poll<()> {
        let mut state = self.state();
        if !state.cut.contains(&(one.min(other), one.max(other))) {
            return Poll::Ready(());
        }
        if !state.waiting.iter().any(|waker| waker.will_wake(context.waker())) {
            // Most of these tasks are gone by now. The others check again and come back.
            if state.waiting.len() >= WAITING_MAX {
                state.waiting.drain(..).for_each(Waker::wake);
            }
            state.waiting.push(context.waker().clone());
        }
        Poll::Pending
    }
}

/// The network as one node sees it.
#[derive(Debug)]
pub(crate) struct TestNet {
    pub(crate) node: u16,
    pub(crate) links: Arc<Links>,
}

impl Net for TestNet {
    fn listen<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        TcpNet.listen(address)
    }

    fn connect<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let to = self.links.state().nodes.get(&address.port()).copied();
            let Some(to) = to else { return TcpNet.connect(address).await };
            std::future::poll_fn(|context| self.links.poll_open(self.node, to, context)).await;
            let stream = TcpNet.connect(address).await?;
            Ok(Box::new(Cuttable { stream, from: self.node, to, links: Arc::clone(&self.links) }) as Stream)
        })
    }
}

/// A connection on the side that opened it: both directions pass here.
struct Cuttable {
    stream: Stream,
    from: u16,
    to: u16,
    links: Arc<Links>,
}

impl Cuttable {
    fn poll_open(&self, context: &Context<'_>) -> Poll<()> {
        self.links.poll_open(self.from, self.to, context)
    }
}

impl AsyncRead for Cuttable {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        std::task::ready!(self.poll_open(context));
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Cuttable {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        std::task::ready!(self.poll_open(context));
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        std::task::ready!(self.poll_open(context));
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
