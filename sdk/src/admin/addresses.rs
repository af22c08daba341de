//! Checks where the advertised addresses lead. Only a client can: from its network, they may lead elsewhere than from a
//! node.

use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_protocol::{ClusterInfo, Condition, NodeInfo, NodeState};

use crate::client::Client;

/// The timeout of the check. A distant node needs six round trips, but a firewall may drop the connections of an
/// operator's machine.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

impl Client {
    /// Connects to each node that is up in `cluster`, and returns a condition for each whose advertised address does
    /// not lead to it.
    ///
    /// The kind `wrong_address` means that it leads to another node of the cluster, and is unhealthy. The kind
    /// `unreachable_address` is only a notice, because other clients may reach the node. Nodes report [shared
    /// addresses](Self::conditions) themselves.
    pub async fn address_conditions(&self, cluster: &ClusterInfo) -> Vec<Condition> {
        let deadline = Instant::now() + CHECK_TIMEOUT.min(self.timeout());
        let up = || cluster.nodes.iter().filter(|node| node.state == NodeState::Up);
        let is_unique =
            |node: &&NodeInfo| up().filter(|other| other.client_address == node.client_address).count() == 1;
        let checks = up().filter(is_unique).map(|node| self.check_address(node, deadline));
        join_all(checks).await.into_iter().flatten().collect()
    }

    async fn check_address(&self, node: &NodeInfo, deadline: Instant) -> Option<Condition> {
        let address = &node.client_address;
        let (kind, unhealthy, message) = match self.router().pool().node_at(address, deadline).await {
            Ok(found) => {
                let other = found.filter(|found| *found != node.id)?;
                let message = format!(
                    "its advertised address {address} leads to node {other}, so clients cannot reach it; correct its \
                     --advertise, and restart it"
                );
                ("wrong_address", true, message)
            }
            Err(failure) => {
                let message = format!("this client cannot reach it at its advertised address: {}", failure.reason());
                ("unreachable_address", false, message)
            }
        };
        Some(Condition { node: node.id, kind: kind.to_owned(), unhealthy, message })
    }
}
