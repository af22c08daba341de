//! In-process nodes whose network traffic is inspected.

use std::{
    path::Path,
    sync::{Arc, mpsc},
    time::Duration,
};

use quorate::{Address, Client, NodeId, NodeState, PeersState, Record, TopicConfig, TopicName};
use quorate_cluster_config::NodeConfig;
use quorate_faulty_vfs::Disk;
use quorate_node::{Build, MemoryStore, Node, NodeError, OpenStore, Seams};
use quorate_raft::{KvBatch, KvStore};
use tempfile::TempDir;
use tokio::{
    runtime::{Builder, Runtime},
    time::{Instant, sleep},
};

use crate::eavesdropper::{MARKER, Overheard};

/// A timeout much longer than any operation in these tests.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
pub(crate) const PAUSE: Duration = Duration::from_millis(20);
const NODES: usize = 3;

pub(crate) struct Nodes {
    all: Vec<One>,
    pub(crate) net: Arc<Overheard>,
}

/// The settings and the data of a node.
pub(crate) struct One {
    pub(crate) config: NodeConfig,
    build: Build,
    disk: Disk,
    store: Arc<MemoryStore>,
    running: Option<(Node, Runtime)>,
    directory: TempDir,
}

fn address(port: &u16) -> Address {
    Address::parse(&format!("127.0.0.1:{port}")).unwrap()
}

/// Returns an unused client address and peer address.
pub(crate) fn new_addresses() -> [Address; 2] {
    let ports = quorate_testing::free_ports(2).unwrap();
    [address(&ports[0]), address(&ports[1])]
}

impl One {
    fn seams(&self, net: Arc<Overheard>) -> Seams {
        let store = self.store.clone();
        let store = OpenStore::new(move |_: &Path| Ok(store.mount()));
        Seams { vfs: self.disk.vfs(), store, net, build: self.build, ..Seams::default() }
    }

    async fn start(&mut self, net: Arc<Overheard>) {
        let began = Instant::now();
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let node = loop {
            match runtime.spawn(Node::start(self.config.clone(), self.seams(net.clone()))).await.unwrap() {
                Ok(node) => break node,
                // The last tasks of the stopped node may still hold its directory or a port.
                Err(error) => assert!(began.elapsed() < PATIENCE, "{error}"),
            }
            sleep(PAUSE).await;
        };
        self.running = Some((node, runtime));
    }

    async fn stop(&mut self) {
        let (node, runtime) = self.running.take().unwrap();
        runtime.spawn(node.stop()).await.unwrap();
        runtime.shutdown_background();
    }
}

impl Nodes {
    /// Starts three nodes, which form a cluster. `build` says which build each of them pretends to be, by its id.
    pub(crate) async fn start(build: impl Fn(u64) -> Build) -> Self {
        Self::start_many(NODES, build).await
    }

    /// Like [`start`](Self::start), with any number of nodes.
    pub(crate) async fn start_many(count: usize, build: impl Fn(u64) -> Build) -> Self {
        let ports = quorate_testing::free_ports(2 * count as u16).unwrap();
        let (clients, peers) = ports.split_at(count);
        let one = |at: usize| {
            let directory = tempfile::tempdir().unwrap();
            let mut config = NodeConfig::new(directory.path());
            config.listen = address(&clients[at]);
            config.peer_listen = address(&peers[at]);
            config.http_listen = None;
            config.seeds = peers.iter().map(address).collect();
            // The seeds get their ids in the order of their addresses, which is that of their ports.
            let build = build(at as u64 + 1);
            One { config, build, disk: Disk::default(), store: Arc::default(), running: None, directory }
        };
        let mut nodes = Self { all: (0..count).map(one).collect(), net: Arc::default() };
        let net = nodes.net.clone();
        futures::future::join_all(nodes.all.iter_mut().map(|one| one.start(net.clone()))).await;
        nodes.until_up(count).await;
        nodes
    }

    fn one(&mut self, node: u64) -> &mut One {
        &mut self.all[node as usize - 1]
    }

    pub(crate) async fn start_again(&mut self, node: u64) {
        let net = self.net.clone();
        self.one(node).start(net).await;
    }

    pub(crate) async fn stop(&mut self, node: u64) {
        self.one(node).stop().await;
    }

    /// Blocks all worker threads of a node until the result is dropped.
    pub(crate) fn block_workers(&self, node: u64) -> Vec<mpsc::Sender<()>> {
        let (_, runtime) = self.all[node as usize - 1].running.as_ref().unwrap();
        let block = |_| {
            let (guard, released) = mpsc::channel();
            runtime.spawn(async move { released.recv() });
            guard
        };
        (0..runtime.metrics().num_workers()).map(block).collect()
    }

    /// Returns the settings for the next start of a node.
    pub(crate) fn config(&mut self, node: u64) -> &mut NodeConfig {
        &mut self.one(node).config
    }

    /// Copies the data of a node. The copy has the same settings, but its own addresses.
    pub(crate) fn copy(&mut self, node: u64) -> One {
        let original = self.one(node);
        let directory = tempfile::tempdir().unwrap();
        std::fs::copy(original.directory.path().join("node.key"), directory.path().join("node.key")).unwrap();
        let rows = original.store.mount().scan(&[]).unwrap();
        let store = Arc::<MemoryStore>::default();
        store
            .mount()
            .write(rows.into_iter().fold(KvBatch::default(), |all, (key, value)| all.put(key, value)))
            .unwrap();
        let [listen, peer_listen] = new_addresses();
        let mut config = original.config.clone();
        config.data_dir = directory.path().to_owned();
        config.listen = listen;
        config.peer_listen = peer_listen;
        One { config, build: original.build, disk: original.disk.fork(), store, running: None, directory }
    }

    /// Starts a copy. Returns the error if it does not start.
    pub(crate) async fn try_start(&self, copy: One) -> Option<NodeError> {
        Node::start(copy.config.clone(), copy.seams(self.net.clone())).await.err()
    }

    /// Waits until the running nodes see each other as up, and the metadata of each has the addresses of all.
    pub(crate) async fn until_registered(&self) {
        let began = Instant::now();
        let running: Vec<_> = (1..).zip(&self.all).filter(|(_, one)| one.running.is_some()).collect();
        for (node, _) in &running {
            loop {
                let info = self.client(*node).await.cluster_info().await.unwrap();
                let is_registered = |(id, one): &(u64, &One)| {
                    let found = info.nodes.iter().find(|found| found.id == NodeId(*id) && found.state == NodeState::Up);
                    found.is_some_and(|found| {
                        found.peer_address == one.config.peer_listen && found.client_address == one.config.listen
                    })
                };
                if running.iter().all(is_registered) {
                    break;
                }
                assert!(began.elapsed() < PATIENCE, "node {node} sees {:?}", info.nodes);
                sleep(PAUSE).await;
            }
        }
    }

    /// The node itself.
    pub(crate) fn running(&self, node: u64) -> &Node {
        &self.all[node as usize - 1].running.as_ref().unwrap().0
    }

    /// Returns the key-value store of a node. Write to it only while the node is stopped.
    pub(crate) fn store(&self, node: u64) -> Arc<dyn KvStore> {
        self.all[node as usize - 1].store.mount()
    }

    pub(crate) fn directory(&self, node: u64) -> &Path {
        self.all[node as usize - 1].directory.path()
    }

    pub(crate) fn peer_address(&self, node: u64) -> Address {
        self.all[node as usize - 1].config.peer_listen.clone()
    }

    /// A client of one node.
    pub(crate) async fn client(&self, node: u64) -> Client {
        let server = self.all[node as usize - 1].config.listen.clone();
        Client::builder().servers(vec![server]).timeout(PATIENCE).connect().await.unwrap()
    }

    /// Waits until every running node sees this many nodes as up.
    pub(crate) async fn until_up(&self, count: usize) {
        let began = Instant::now();
        for node in (1..).zip(&self.all).filter(|(_, one)| one.running.is_some()).map(|(node, _)| node) {
            let client = self.client(node).await;
            loop {
                let info = client.cluster_info().await.unwrap();
                let up = info.nodes.iter().filter(|node| node.state == NodeState::Up).count();
                if up >= count && info.metadata_leader.is_some() {
                    break;
                }
                assert!(began.elapsed() < PATIENCE, "node {node} sees {up} of {count}");
                sleep(PAUSE).await;
            }
        }
    }

    /// Waits until the connections between the nodes are in this mode.
    pub(crate) async fn until_peers_are(&self, client: &Client, state: PeersState) {
        let began = Instant::now();
        loop {
            let info = client.peers().await.unwrap();
            if info.state == state {
                return;
            }
            assert!(began.elapsed() < PATIENCE, "{info:?}");
            sleep(PAUSE).await;
        }
    }

    /// Enables mutual TLS, and waits until all nodes have applied the change.
    pub(crate) async fn seal(&self) {
        self.client(1).await.secure_peers().await.unwrap();
        for (node, one) in (1..).zip(&self.all) {
            if one.running.is_some() {
                self.until_peers_are(&self.client(node).await, PeersState::Sealed).await;
            }
        }
    }

    /// Creates a topic with a replica on each node, and appends the marker, which the leader replicates to the others.
    pub(crate) async fn append_marker(&self, topic: &str) {
        let client = self.client(1).await;
        let topic = TopicName::parse(topic).unwrap();
        let config = TopicConfig { partitions: 1, replication_factor: NODES as u32, ..TopicConfig::default() };
        let created = client.create_topic(&topic, config).await.unwrap();
        assert_eq!(created.partitions[0].replicas.len(), NODES);
        let producer = client.producer(&topic).build().await.unwrap();
        for _ in 0..10 {
            producer.send(Record::new(MARKER.to_vec(), 0).into()).await.unwrap().await.unwrap();
        }
    }

    pub(crate) async fn stop_all(mut self) {
        let running = self.all.iter_mut().filter(|one| one.running.is_some());
        futures::future::join_all(running.map(One::stop)).await;
    }
}

/// The node that leads the metadata.
pub(crate) async fn metadata_leader(client: &Client) -> u64 {
    let began = Instant::now();
    loop {
        if let Some(NodeId(leader)) = client.cluster_info().await.unwrap().metadata_leader {
            return leader;
        }
        assert!(began.elapsed() < PATIENCE, "the metadata has no leader");
        sleep(PAUSE).await;
    }
}
