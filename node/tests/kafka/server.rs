//! A single-node cluster that starts quickly.

use quorate::{Address, Client, TopicConfig, TopicName};
use quorate_cluster_config::NodeConfig;
use quorate_faulty_vfs::Disk;
use quorate_kafka_protocol::{ErrorCode, messages::FindCoordinatorRequest};
use quorate_node::Build;

use crate::support::{NodeBuilder, TestNode, until};

pub(crate) struct Server {
    pub(crate) address: Address,
    /// The disk of its logs.
    pub(crate) disk: Disk,
    node: TestNode,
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
        let node = NodeBuilder::new().with_build(build).configure(configure).start().await;
        node.until_serving().await;
        Self { address: node.config.listen.clone(), disk: node.disk.clone(), node }
    }

    pub(crate) async fn sdk(&self) -> Client {
        Client::builder().servers(vec![self.address.clone()]).connect().await.unwrap()
    }

    /// Returns a client connected through the admin socket.
    pub(crate) async fn owner(&self) -> Client {
        self.node.owner().await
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
        until("the group has a coordinator", async || client.call(3, &request).await.error_code == ErrorCode::NONE)
            .await;
    }

    pub(crate) async fn stop(mut self) {
        self.node.stop().await;
    }
}
