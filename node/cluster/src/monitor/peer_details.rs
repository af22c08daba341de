//! The additional listeners and machine details of the nodes, and the wait for all nodes to report after startup.

use std::{
    collections::BTreeMap,
    sync::atomic::Ordering::{Acquire, Release},
    time::Duration,
};

use quorate_cluster_config::{Address, Name, NodeId, version_text};
use tokio::time::sleep;

use crate::{
    Cluster, JoinedNode,
    peers::{Listeners, Machine},
};

/// The maximum time after startup that a node waits for the others before it describes the cluster to clients. Nodes
/// that are down never respond.
const MET_WITHIN: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Cluster {
    /// Returns the machine details of this node.
    pub(crate) fn machine(&self, joined: &JoinedNode) -> Machine {
        Machine {
            version: version_text(env!("CARGO_PKG_VERSION"), self.commit()),
            disk_available_bytes: joined.disk_available_bytes(),
        }
    }

    /// Returns the machine details of all nodes that are up.
    pub fn machines(&self, joined: &JoinedNode) -> BTreeMap<NodeId, Machine> {
        let mut machines = joined.peer_details.machines.read().clone();
        machines.retain(|node, _| joined.peer_statuses.is_up(*node));
        machines.insert(joined.identity.node, self.machine(joined));
        machines
    }
}

impl JoinedNode {
    /// Returns the free space on the disk that holds the logs, once it has been measured.
    pub fn disk_available_bytes(&self) -> Option<u64> {
        // Until then it counts as unlimited, so that nothing is rejected.
        Some(self.space.available()).filter(|available| *available < u64::MAX / 2)
    }

    /// Returns the size of the file system that holds the logs.
    pub fn disk_size_bytes(&self) -> Option<u64> {
        let disk = rustix::fs::statvfs(&self.replicas.environment().directory).ok()?;
        Some(disk.f_blocks.saturating_mul(disk.f_frsize))
    }

    /// Returns the additional listeners of this node, to report to the other nodes.
    pub(crate) fn own_listeners(&self) -> Listeners {
        let listeners = self.config.listeners.iter();
        listeners.map(|listener| (listener.name.clone(), listener.advertised().clone())).collect()
    }

    /// Returns the advertised address of a node's listener with this name.
    pub fn listener_address(&self, node: NodeId, name: &Name) -> Option<Address> {
        if node == self.identity.node {
            let listener = self.config.listeners.iter().find(|listener| listener.name == *name)?;
            return Some(listener.advertised().clone());
        }
        self.peer_details.listeners.read().get(&node)?.get(name).cloned()
    }

    /// Finds a node that is up and has a listener that this node lacks. Returns the node and the name of the listener.
    pub(crate) fn lacking_listener(&self) -> Option<(NodeId, Name)> {
        let is_lacking = |name: &&Name| self.config.listeners.iter().all(|own| own.name != **name);
        let others = self.peer_details.listeners.read();
        let mut up = others.iter().filter(|(node, _)| self.peer_statuses.is_up(**node));
        up.find_map(|(node, listeners)| Some((*node, listeners.keys().find(is_lacking)?.clone())))
    }

    /// Waits until this node knows which other nodes are up, but at most until a few seconds after startup. Before
    /// that, it would report itself to clients as the only node.
    pub async fn wait_for_peer_statuses(&self) {
        while !self.peer_details.met.load(Acquire) {
            if self.has_met_others() || self.peer_details.created.elapsed() >= self.delays.extended(MET_WITHIN) {
                self.peer_details.met.store(true, Release);
            } else {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    fn has_met_others(&self) -> bool {
        let state = self.metadata.state();
        let is_met = |node: NodeId| {
            node == self.identity.node
                || self.peer_statuses.is_up(node) && self.peer_details.listeners.read().contains_key(&node)
        };
        // Nodes that form a cluster know each other before they are registered, and restarted nodes have stale
        // metadata.
        self.startup.has_current_metadata()
            && self.directory.nodes().into_iter().all(|node| state.node(node).is_some() || state.is_shunned(node))
            && state.nodes().all(|row| is_met(row.id) || state.is_shunned(row.id))
    }
}
