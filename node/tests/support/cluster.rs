//! Several nodes in this process that form a cluster.

use futures::future::join_all;
use quorate::NodeState;

use super::{NodeBuilder, TestNode, node::consecutive_addresses, until};

pub(crate) struct TestCluster {
    /// The nodes in the order of their ids. Seeds get their ids in the order of their addresses.
    pub(crate) nodes: Vec<TestNode>,
}

impl TestCluster {
    /// Starts nodes that are all seeds. `customize` receives the index of each, from 0. Does not wait until they have
    /// registered.
    pub(crate) async fn start(count: usize, customize: impl Fn(usize, NodeBuilder) -> NodeBuilder) -> Self {
        let addresses = consecutive_addresses(2 * count);
        let (clients, peers) = addresses.split_at(count);
        let node = |index: usize| {
            let builder = NodeBuilder::at(clients[index].clone(), peers[index].clone());
            customize(index, builder.configure(|config| config.seeds = peers.to_vec())).stopped()
        };
        let mut nodes: Vec<_> = (0..count).map(node).collect();
        join_all(nodes.iter_mut().map(TestNode::start)).await;
        Self { nodes }
    }

    /// Returns the running nodes with their ids.
    pub(crate) fn running(&self) -> impl Iterator<Item = (u64, &TestNode)> {
        (1..).zip(&self.nodes).filter(|(_, node)| node.running().is_some())
    }

    /// Waits until every running node knows a metadata leader, and sees at least this many nodes as up.
    pub(crate) async fn until_up(&self, count: usize) {
        for (id, node) in self.running() {
            let client = node.client().await;
            until(&format!("node {id} sees a metadata leader and {count} nodes"), async || {
                let info = client.cluster_info().await.unwrap();
                let up = info.nodes.iter().filter(|node| node.state == NodeState::Up).count();
                if up >= count && info.metadata_leader.is_some() { Ok(()) } else { Err(info) }
            })
            .await;
        }
    }

    /// Stops all nodes concurrently.
    pub(crate) async fn stop(mut self) {
        join_all(self.nodes.iter_mut().map(TestNode::stop)).await;
    }
}
