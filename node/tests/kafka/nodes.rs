//! A cluster of several nodes in this process, each with its own configuration and build.

use std::{io, sync::Arc, time::Duration};

use quorate::{Address, Client};
use quorate_cluster_config::NodeConfig;
use quorate_node::{BoxFuture, Build, Listener, Net, Stream, TcpNet};
use tokio::time::sleep;

use crate::support::TestCluster;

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

pub(crate) struct Nodes(TestCluster);

impl Nodes {
    /// Starts the given number of nodes, which form a cluster. `configure` receives the index of each, from 0.
    pub(crate) async fn start(count: u16, configure: impl Fn(usize, &mut NodeConfig, &mut Build)) -> Self {
        let cluster = TestCluster::start(count.into(), |index, node| {
            let mut build = Build::default();
            let node = node.configure(|config| configure(index, config, &mut build));
            node.with_build(build).with_net(Arc::new(SlowNet)).with_own_runtime()
        })
        .await;
        for node in &cluster.nodes {
            node.until_serving().await;
        }
        Self(cluster)
    }

    pub(crate) async fn stop_one(&mut self, number: usize) {
        self.0.nodes[number].stop().await;
    }

    pub(crate) async fn restart(&mut self, number: usize) {
        self.0.nodes[number].restart().await;
    }

    /// Restarts a node as the current build.
    pub(crate) async fn upgrade(&mut self, number: usize) {
        self.0.nodes[number].build = Build::default();
        self.restart(number).await;
    }

    pub(crate) fn config(&self, number: usize) -> &NodeConfig {
        &self.0.nodes[number].config
    }

    pub(crate) async fn sdk(&self, server: &Address) -> Client {
        Client::builder().servers(vec![server.clone()]).connect().await.unwrap()
    }

    pub(crate) async fn stop(self) {
        self.0.stop().await;
    }
}
