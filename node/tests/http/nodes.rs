//! In-process nodes that serve HTTP.

use std::{path::Path, sync::Arc, time::Duration};

use quorate::{Address, Client, NodeState};
use quorate_cluster_config::NodeConfig;
use quorate_faulty_vfs::Disk;
use quorate_node::{Build, MemoryStore, Node, OpenStore, Seams};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::exchange::PATIENCE;

pub(crate) struct Nodes {
    /// The addresses for clients, and those for HTTP.
    pub(crate) clients: Vec<Address>,
    pub(crate) http: Vec<Address>,
    running: Vec<Node>,
    _directories: Vec<TempDir>,
}

impl Nodes {
    pub(crate) async fn start(count: u16) -> Self {
        Self::built(count, |_| Build::default(), |_| {}).await
    }

    /// Starts nodes with the given settings, each reporting the build given for its index (from 0).
    pub(crate) async fn built(count: u16, build: impl Fn(usize) -> Build, configure: impl Fn(&mut NodeConfig)) -> Self {
        let address = |port: &u16| Address::parse(&format!("127.0.0.1:{port}")).unwrap();
        let ports: Vec<Address> = quorate_testing::free_ports(3 * count).unwrap().iter().map(address).collect();
        let mut groups = ports.chunks(usize::from(count)).map(<[Address]>::to_vec);
        let clients = groups.next().unwrap();
        let peers = groups.next().unwrap();
        let http = groups.next().unwrap();
        let mut directories = Vec::new();
        let mut starts = Vec::new();
        for at in 0..usize::from(count) {
            let directory = tempfile::tempdir().unwrap();
            let mut config = NodeConfig::new(directory.path());
            config.listen = clients[at].clone();
            config.peer_listen = peers[at].clone();
            config.http_listen = Some(http[at].clone());
            config.seeds = peers.clone();
            configure(&mut config);
            let store = Arc::new(MemoryStore::default());
            let disk = Disk::default();
            disk.set_capacity(Some(1 << 40));
            let store = OpenStore::new(move |_: &Path| Ok(store.mount()));
            let seams = Seams { vfs: disk.vfs(), store, build: build(at), ..Seams::default() };
            starts.push(Node::start(config, seams));
            directories.push(directory);
        }
        let running = futures::future::try_join_all(starts).await.unwrap();
        let nodes = Self { clients, http, running, _directories: directories };
        nodes.until_up().await;
        nodes
    }

    pub(crate) async fn client(&self) -> Client {
        Client::builder().servers(self.clients.clone()).timeout(PATIENCE).connect().await.unwrap()
    }

    async fn until_up(&self) {
        let began = Instant::now();
        for address in &self.clients {
            let client = Client::builder().servers(vec![address.clone()]).timeout(PATIENCE).connect().await.unwrap();
            loop {
                let info = client.cluster_info().await.unwrap();
                let up = info.nodes.iter().filter(|node| node.state == NodeState::Up).count();
                if up == self.clients.len() && info.metadata_leader.is_some() {
                    break;
                }
                assert!(began.elapsed() < PATIENCE, "{address} sees {up} nodes");
                sleep(Duration::from_millis(20)).await;
            }
        }
    }

    /// Stops the last node.
    pub(crate) async fn stop_one(&mut self) {
        self.running.pop().unwrap().stop().await;
    }
}
