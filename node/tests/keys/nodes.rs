//! In-process nodes whose network traffic is inspected.

use std::{
    path::Path,
    sync::{Arc, mpsc},
};

use quorate::{Address, Client, NodeId, NodeState, PeersState, Record, TopicConfig, TopicName};
use quorate_cluster_config::NodeConfig;
use quorate_node::{Build, Node};
use quorate_raft::{KvBatch, KvStore};

use crate::{
    eavesdropper::{MARKER, Overheard},
    support::{NodeBuilder, TestCluster, TestNode, until},
};

const NODES: usize = 3;

pub(crate) struct Nodes {
    cluster: TestCluster,
    pub(crate) net: Arc<Overheard>,
}

impl Nodes {
    /// Starts three nodes, which form a cluster. `build` says which build each of them pretends to be, by its id.
    pub(crate) async fn start(build: impl Fn(u64) -> Build) -> Self {
        Self::start_many(NODES, build).await
    }

    /// Like [`start`](Self::start), with any number of nodes.
    pub(crate) async fn start_many(count: usize, build: impl Fn(u64) -> Build) -> Self {
        let net = Arc::<Overheard>::default();
        let cluster = TestCluster::start(count, |index, node| {
            node.with_build(build(index as u64 + 1)).with_net(net.clone()).with_own_runtime()
        })
        .await;
        cluster.until_up(count).await;
        Self { cluster, net }
    }

    fn node(&self, node: u64) -> &TestNode {
        &self.cluster.nodes[node as usize - 1]
    }

    fn node_mut(&mut self, node: u64) -> &mut TestNode {
        &mut self.cluster.nodes[node as usize - 1]
    }

    pub(crate) async fn start_again(&mut self, node: u64) {
        self.node_mut(node).start().await;
    }

    pub(crate) async fn stop(&mut self, node: u64) {
        self.node_mut(node).stop().await;
    }

    /// Blocks all worker threads of a node until the result is dropped.
    pub(crate) fn block_workers(&self, node: u64) -> Vec<mpsc::Sender<()>> {
        let runtime = self.node(node).runtime().unwrap();
        let block = |_| {
            let (guard, released) = mpsc::channel();
            runtime.spawn(async move { released.recv() });
            guard
        };
        (0..runtime.metrics().num_workers()).map(block).collect()
    }

    /// Returns the settings for the next start of a node.
    pub(crate) fn config(&mut self, node: u64) -> &mut NodeConfig {
        &mut self.node_mut(node).config
    }

    /// Copies the data of a node. The copy is not started, and has the same settings but its own addresses.
    pub(crate) fn copy(&self, node: u64) -> TestNode {
        let original = self.node(node);
        let mut copy = NodeBuilder::new().with_build(original.build).with_net(self.net.clone()).stopped();
        let NodeConfig { data_dir, listen, peer_listen, .. } = copy.config;
        std::fs::copy(original.config.data_dir.join("node.key"), data_dir.join("node.key")).unwrap();
        copy.config = NodeConfig { data_dir, listen, peer_listen, ..original.config.clone() };
        let rows = original.store.mount().scan(&[]).unwrap();
        let batch = rows.into_iter().fold(KvBatch::default(), |all, (key, value)| all.put(key, value));
        copy.store.mount().write(batch).unwrap();
        copy.disk = original.disk.fork();
        copy
    }

    /// Waits until the running nodes see each other as up, and the metadata of each has the addresses of all.
    pub(crate) async fn until_registered(&self) {
        for (observer_id, observer) in self.cluster.running() {
            until(&format!("node {observer_id} sees all running nodes at their addresses"), async || {
                let seen = observer.client().await.cluster_info().await.unwrap().nodes;
                let are_registered = self.cluster.running().all(|(id, node)| {
                    let found = seen.iter().find(|found| found.id == NodeId(id) && found.state == NodeState::Up);
                    found.is_some_and(|found| {
                        found.peer_address == node.config.peer_listen && found.client_address == node.config.listen
                    })
                });
                if are_registered { Ok(()) } else { Err(seen) }
            })
            .await;
        }
    }

    /// The node itself.
    pub(crate) fn running(&self, node: u64) -> &Node {
        self.node(node).running().unwrap()
    }

    /// Returns the key-value store of a node. Write to it only while the node is stopped.
    pub(crate) fn store(&self, node: u64) -> Arc<dyn KvStore> {
        self.node(node).store.mount()
    }

    pub(crate) fn directory(&self, node: u64) -> &Path {
        &self.node(node).config.data_dir
    }

    pub(crate) fn peer_address(&self, node: u64) -> Address {
        self.node(node).config.peer_listen.clone()
    }

    /// A client of one node.
    pub(crate) async fn client(&self, node: u64) -> Client {
        self.node(node).client().await
    }

    /// Waits until every running node sees this many nodes as up.
    pub(crate) async fn until_up(&self, count: usize) {
        self.cluster.until_up(count).await;
    }

    /// Waits until the connections between the nodes are in this mode.
    pub(crate) async fn until_peers_are(&self, client: &Client, state: PeersState) {
        until(&format!("the connections are {state:?}"), async || {
            let info = client.peers().await.unwrap();
            if info.state == state { Ok(()) } else { Err(info) }
        })
        .await;
    }

    /// Enables mutual TLS, and waits until all nodes have applied the change.
    pub(crate) async fn seal(&self) {
        self.client(1).await.secure_peers().await.unwrap();
        for (_, node) in self.cluster.running() {
            self.until_peers_are(&node.client().await, PeersState::Sealed).await;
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

    pub(crate) async fn stop_all(self) {
        self.cluster.stop().await;
    }
}

/// The node that leads the metadata.
pub(crate) async fn metadata_leader(client: &Client) -> u64 {
    until("the metadata has a leader", async || client.cluster_info().await.unwrap().metadata_leader).await.0
}
