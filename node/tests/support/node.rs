//! A node in this process, and its builder.

use std::{path::Path, sync::Arc};

use quorate::{Address, Client};
use quorate_cluster_config::NodeConfig;
use quorate_faulty_vfs::Disk;
use quorate_node::{BoxFuture, Build, MemoryStore, Net, Node, NodeError, OpenStore, Seams, TcpNet};
use tempfile::TempDir;
use tokio::runtime::{Builder, Handle, Runtime};

use super::{PATIENCE, until};

/// Returns unused loopback addresses.
pub(crate) fn free_addresses<const COUNT: usize>() -> [Address; COUNT] {
    consecutive_addresses(COUNT).try_into().unwrap()
}

/// Returns unused loopback addresses with ascending ports.
pub(super) fn consecutive_addresses(count: usize) -> Vec<Address> {
    let ports = quorate_testing::free_ports(count.try_into().unwrap()).unwrap();
    ports.iter().map(|port| Address::parse(&format!("127.0.0.1:{port}")).unwrap()).collect()
}

/// A builder of a [`TestNode`]. By default, the node is the current build, has no seeds and no HTTP listener, uses TCP,
/// and runs on the runtime of the test.
pub(crate) struct NodeBuilder(TestNode);

impl NodeBuilder {
    pub(crate) fn new() -> Self {
        let [listen, peer_listen] = free_addresses();
        Self::at(listen, peer_listen)
    }

    pub(super) fn at(listen: Address, peer_listen: Address) -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self(TestNode {
            config: NodeConfig { listen, peer_listen, http_listen: None, ..NodeConfig::new(directory.path()) },
            build: Build::default(),
            disk: Disk::default(),
            store: Arc::default(),
            net: Arc::new(TcpNet),
            has_own_runtime: false,
            runtime: None,
            running: None,
            _directory: directory,
        })
    }

    pub(crate) fn configure(mut self, configure: impl FnOnce(&mut NodeConfig)) -> Self {
        configure(&mut self.0.config);
        self
    }

    pub(crate) fn with_http(self) -> Self {
        let [http] = free_addresses();
        self.configure(|config| config.http_listen = Some(http))
    }

    /// Sets the build that the node reports.
    pub(crate) fn with_build(mut self, build: Build) -> Self {
        self.0.build = build;
        self
    }

    pub(crate) fn with_net(mut self, net: Arc<dyn Net>) -> Self {
        self.0.net = net;
        self
    }

    pub(crate) fn with_disk_capacity(self, bytes: u64) -> Self {
        self.0.disk.set_capacity(Some(bytes));
        self
    }

    /// Runs the node on its own runtime, so that none of its tasks survive when it stops. A restart requires this.
    pub(crate) fn with_own_runtime(mut self) -> Self {
        self.0.has_own_runtime = true;
        self
    }

    /// Returns the node without starting it.
    pub(crate) fn stopped(self) -> TestNode {
        self.0
    }

    /// Starts the node. Does not wait until it has registered.
    pub(crate) async fn start(mut self) -> TestNode {
        self.0.start().await;
        self.0
    }
}

/// A node, running or not, whose in-memory disk and key-value store survive restarts. Changes to its fields take effect
/// at the next start.
pub(crate) struct TestNode {
    pub(crate) config: NodeConfig,
    pub(crate) build: Build,
    /// The disk of its logs.
    pub(crate) disk: Disk,
    pub(crate) store: Arc<MemoryStore>,
    net: Arc<dyn Net>,
    has_own_runtime: bool,
    // The remaining fields are dropped in this order.
    runtime: Option<OwnRuntime>,
    running: Option<Node>,
    _directory: TempDir,
}

impl TestNode {
    pub(crate) async fn start(&mut self) {
        if self.has_own_runtime {
            // After a stop, the last tasks of the old runtime may still hold the directory or a port.
            until("the node starts", async || self.try_start().await).await;
        } else {
            self.try_start().await.unwrap();
        }
    }

    /// Makes one attempt to start the node.
    pub(crate) async fn try_start(&mut self) -> Result<(), NodeError> {
        if self.has_own_runtime {
            self.runtime.get_or_insert_with(OwnRuntime::new);
        }
        let store = self.store.clone();
        let store = OpenStore::new(move |_: &Path| Ok(store.mount()));
        let seams = Seams { vfs: self.disk.vfs(), store, net: self.net.clone(), build: self.build, ..Seams::default() };
        self.running = Some(self.run(Node::start(self.config.clone(), seams)).await?);
        Ok(())
    }

    /// Stops the node gracefully if it is running.
    pub(crate) async fn stop(&mut self) {
        if let Some(node) = self.running.take() {
            self.run(node.stop()).await;
        }
        self.runtime = None;
    }

    pub(crate) async fn restart(&mut self) {
        self.stop().await;
        self.start().await;
    }

    pub(crate) fn running(&self) -> Option<&Node> {
        self.running.as_ref()
    }

    /// Returns the node's own runtime, which exists only while the node runs.
    pub(crate) fn runtime(&self) -> Option<&Handle> {
        self.runtime.as_ref()?.0.as_ref().map(Runtime::handle)
    }

    pub(crate) fn http_address(&self) -> Address {
        self.config.http_listen.clone().unwrap()
    }

    /// Returns a client that connects through this node.
    pub(crate) async fn client(&self) -> Client {
        Client::builder().servers(vec![self.config.listen.clone()]).timeout(PATIENCE).connect().await.unwrap()
    }

    /// Returns a client that connects through the admin socket.
    pub(crate) async fn owner(&self) -> Client {
        Client::builder().admin_socket(self.config.data_dir.join("admin.sock")).connect().await.unwrap()
    }

    /// Waits until the node accepts requests, which it does once it has registered.
    pub(crate) async fn until_serving(&self) {
        self.client().await.cluster_info().await.unwrap();
    }

    /// Runs a future on the node's runtime, so that the tasks that it spawns run there too.
    async fn run<T: Send + 'static>(&self, future: BoxFuture<'static, T>) -> T {
        match self.runtime() {
            Some(runtime) => runtime.spawn(future).await.unwrap(),
            None => future.await,
        }
    }
}

/// A runtime that asynchronous code may drop.
struct OwnRuntime(Option<Runtime>);

impl OwnRuntime {
    fn new() -> Self {
        Self(Some(Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()))
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
