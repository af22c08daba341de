//! A single-node cluster that starts quickly.

use std::{path::Path, sync::Arc, time::Duration};

use quorate::{Address, Client, TopicConfig, TopicName};
use quorate_cluster_config::NodeConfig;
use quorate_faulty_vfs::Disk;
use quorate_kafka_protocol::{ErrorCode, messages::FindCoordinatorRequest};
use quorate_node::{Build, MemoryStore, Node, OpenStore, Seams};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use crate::client::PATIENCE;

pub(crate) struct Server {
    pub(crate) address: Address,
    /// The disk of its logs.
    pub(crate) disk: Disk,
    node: Node,
    directory: TempDir,
}

impl Server {
    pub(crate) async fn start() -> Self {
        Self::configured(|_| {}).await
    }

    pub(crate) async fn configured(configure: impl FnOnce(&mut NodeConfig)) -> Self {
        Self::built(Build::default(), configure).await
    }

    /// A node that claims to be another build.
    pub(crate) async fn built(build: Build, configure: impl FnOnce(&mut NodeConfig)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let ports = quorate_testing::free_ports(2).unwrap();
        let address = |port: u16| Address::parse(&format!("127.0.0.1:{port}")).unwrap();
        let mut config = NodeConfig::new(directory.path());
        config.listen = address(ports[0]);
        config.peer_listen = address(ports[1]);
        config.http_listen = None;
        configure(&mut config);
        let disk = Disk::default();
        let store = Arc::new(MemoryStore::default());
        let address = config.listen.clone();
        let store = OpenStore::new(move |_: &Path| Ok(store.mount()));
        let node = Node::start(config, Seams { vfs: disk.vfs(), store, build, ..Seams::default() }).await.unwrap();
        let server = Self { address, disk, node, directory };
        // The node accepts requests once it is registered.
        server.sdk().await.cluster_info().await.unwrap();
        server
    }

    pub(crate) async fn sdk(&self) -> Client {
        Client::builder().servers(vec![self.address.clone()]).connect().await.unwrap()
    }

    /// Returns a client connected through the admin socket.
    pub(crate) async fn owner(&self) -> Client {
        Client::builder().admin_socket(self.directory.path().join("admin.sock")).connect().await.unwrap()
    }

    /// Creates a topic whose leaders accept batches, and returns a Kafka client.
    pub(crate) async fn with_topic(&self, name: &str, partitions: u32) -> crate::client::Client {
        let config = TopicConfig { partitions, replication_factor: 1, ..TopicConfig::default() };
        self.sdk().await.create_topic(&TopicName::parse(name).unwrap(), config).await.unwrap();
        let mut client = crate::client::Client::connect(&self.address).await;
        client.wait_for_leaders(name).await;
        client.wait_for_level(name).await;
        client
    }

    /// Waits until the node coordinates a consumer group.
    pub(crate) async fn coordinates(&self, group: &str) {
        let mut client = crate::client::Client::connect(&self.address).await;
        let request = FindCoordinatorRequest { key: group.to_owned(), ..FindCoordinatorRequest::default() };
        let found = async {
            while client.call(3, &request).await.error_code != ErrorCode::NONE {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(PATIENCE, found).await.unwrap();
    }

    pub(crate) async fn stop(self) {
        self.node.stop().await;
    }
}
