//! In-process nodes that serve HTTP.

use quorate::{Address, Client};
use quorate_cluster_config::NodeConfig;
use quorate_node::Build;

use crate::{
    exchange::PATIENCE,
    support::{TestCluster, TestNode},
};

pub(crate) struct Nodes {
    /// The addresses for HTTP.
    pub(crate) http: Vec<Address>,
    cluster: TestCluster,
}

impl Nodes {
    pub(crate) async fn start(count: usize) -> Self {
        Self::built(count, |_| Build::default(), |_| {}).await
    }

    /// Starts nodes with the given settings, each reporting the build given for its index (from 0).
    pub(crate) async fn built(
        count: usize,
        build: impl Fn(usize) -> Build,
        configure: impl Fn(&mut NodeConfig),
    ) -> Self {
        let cluster = TestCluster::start(count, |index, node| {
            node.with_http().with_disk_capacity(1 << 40).with_build(build(index)).configure(&configure)
        })
        .await;
        cluster.until_up(count).await;
        Self { http: cluster.nodes.iter().map(TestNode::http_address).collect(), cluster }
    }

    pub(crate) async fn client(&self) -> Client {
        let servers: Vec<_> = self.cluster.nodes.iter().map(|node| node.config.listen.clone()).collect();
        Client::builder().servers(servers).timeout(PATIENCE).connect().await.unwrap()
    }

    /// Stops the last node.
    pub(crate) async fn stop_one(&mut self) {
        self.cluster.nodes.last_mut().unwrap().stop().await;
    }
}
