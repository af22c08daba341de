//! A cluster of several nodes in this process, each with its own configuration and build.

use std::{io, path::Path, sync::Arc, time::Duration};

use quorate::{Address, Client};
use quorate_cluster_config::NodeConfig;
use quorate_faulty_vfs::Disk;
use quorate_node::{BoxFuture, Build, Listener, MemoryStore, Net, Node, OpenStore, Seams, Stream, TcpNet};
use tempfile::TempDir;
use tokio::{
    runtime::{Builder, Runtime},
    time::{Instant, sleep},
};

use crate::client::PATIENCE;

/// The delay for connecting to another node, long enough for clients to connect first.
const CONNECTED_AFTER: Duration = Duration::from_millis(200);

#[derive(Debug)]
struct SlowNet;

impl Net for SlowNet {
    fn listen<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        TcpNet.listen(address)
    }

    fn connect<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            sleep(CONNECTED_AFTER).await;
            TcpNet.connect(address).await
        })
    }
}

pub(crate) struct Nodes(Vec<One>);

struct One {
    config: NodeConfig,
    build: Build,
    disk: Disk,
    store: Arc<MemoryStore>,
    running: Option<Running>,
    _directory: TempDir,
}

/// A node on its own runtime, so that none of its tasks survive when it stops.
struct Running {
    node: Option<Node>,
    runtime: Option<Runtime>,
}

impl Running {
    async fn stop(mut self) {
        if let (Some(node), Some(runtime)) = (self.node.take(), &self.runtime) {
            runtime.spawn(node.stop()).await.unwrap();
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl One {
    async fn start(&mut self) {
        let began = Instant::now();
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let mut running = Running { node: None, runtime: Some(runtime) };
        let spawn = |starting| running.runtime.as_ref().unwrap().spawn(starting);
        loop {
            let store = self.store.clone();
            let store = OpenStore::new(move |_: &Path| Ok(store.mount()));
            let seams =
                Seams { vfs: self.disk.vfs(), store, net: Arc::new(SlowNet), build: self.build, ..Seams::default() };
            match spawn(Node::start(self.config.clone(), seams)).await.unwrap() {
                Ok(node) => {
                    running.node = Some(node);
                    self.running = Some(running);
                    return;
                }
                // The last tasks of the stopped node may still hold its directory or a port.
                Err(error) => assert!(began.elapsed() < PATIENCE, "{error}"),
            }
            sleep(Duration::from_millis(20)).await;
        }
    }
}

impl Nodes {
    /// Starts the given number of nodes, which form a cluster. `configure` receives the index of each, from 0.
    pub(crate) async fn start(count: u16, configure: impl Fn(usize, &mut NodeConfig, &mut Build)) -> Self {
        let ports = quorate_testing::free_ports(2 * count).unwrap();
        let address = |port: &u16| Address::parse(&format!("127.0.0.1:{port}")).unwrap();
        let (clients, peers) = ports.split_at(usize::from(count));
        let one = |number: usize| {
            let directory = tempfile::tempdir().unwrap();
            let mut config = NodeConfig::new(directory.path());
            let mut build = Build::default();
            config.listen = address(&clients[number]);
            config.peer_listen = address(&peers[number]);
            config.http_listen = None;
            config.seeds = peers.iter().map(address).collect();
            configure(number, &mut config, &mut build);
            One { config, build, disk: Disk::default(), store: Arc::default(), running: None, _directory: directory }
        };
        let mut nodes = Self((0..usize::from(count)).map(one).collect());
        futures::future::join_all(nodes.0.iter_mut().map(One::start)).await;
        for one in &nodes.0 {
            // The node accepts requests once it is registered.
            nodes.sdk(&one.config.listen).await.cluster_info().await.unwrap();
        }
        nodes
    }

    pub(crate) async fn stop_one(&mut self, number: usize) {
        if let Some(running) = self.0[number].running.take() {
            running.stop().await;
        }
    }

    pub(crate) async fn restart(&mut self, number: usize) {
        self.stop_one(number).await;
        self.0[number].start().await;
    }

    /// Restarts a node as the current build.
    pub(crate) async fn upgrade(&mut self, number: usize) {
        self.0[number].build = Build::default();
        self.restart(number).await;
    }

    pub(crate) fn config(&self, number: usize) -> &NodeConfig {
        &self.0[number].config
    }

    pub(crate) async fn sdk(&self, server: &Address) -> Client {
        Client::builder().servers(vec![server.clone()]).connect().await.unwrap()
    }

    pub(crate) async fn stop(mut self) {
        let running = self.0.iter_mut().filter_map(|one| one.running.take());
        futures::future::join_all(running.map(Running::stop)).await;
    }
}
