//! The further listeners and the machines of the other nodes, and whether this node has heard from all of them since it started.

use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed, time::Duration};

use quorate_cluster_config::{Address, Name, NodeId, version_text};
use tokio::time::sleep;

use crate::{
    Cluster, Member,
    peers::{Listeners, Machine},
};

/// How long after its start a node waits for the others, before it tells clients of the cluster. Nodes that are down never answer.
const MET_WITHIN: Duration = Duration::from_secs(3);
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

impl Cluster {
    /// The machine of this node.
    pub(crate) fn machine(&self, member: &Member) -> Machine {
        let available = member.space.available();
        Machine {
            version: version_text(env!("CARGO_PKG_VERSION"), self.commit()),
            // Until the disk is first read, nothing is refused: it counts as endless.
            disk_available_bytes: (available < u64::MAX / 2).then_some(available),
        }
    }

    /// The machines of all nodes that are up.
    pub fn machines(&self, member: &Member) -> BTreeMap<NodeId, Machine> {
        let mut machines = member.peer_details.machines.read().clone();
        machines.retain(|node, _| member.peer_statuses.is_up(*node));
        machines.insert(member.identity.node, self.machine(member));
        machines
    }
}

impl Member {
    /// The further listeners of this node, for the others.
    pub(crate) fn own_listeners(&self) -> Listeners {
        let listeners = self.config.listeners.iter();
        listeners.map(|listener| (listener.name.clone(), listener.advertised().clone())).collect()
    }

    /// The advertised address of a node's listener of this name.
    pub fn listener_address(&self, node: NodeId, name: &Name) -> Option<Address> {
        if node == self.identity.node {
            let listener = self.config.listeners.iter().find(|listener| listener.name == *name)?;
            return Some(listener.advertised().clone());
        }
        self.peer_details.listeners.read().get(&node)?.get(name).cloned()
    }

    /// A node that is up and has a listener which this node lacks, and the name of that listener.
    pub(crate) fn lacking_listener(&self) -> Option<(NodeId, Name)> {
        let is_lacking = |name: &&Name| self.config.listeners.iter().all(|own| own.name != **name);
        let others = self.peer_details.listeners.read();
        let mut up = others.iter().filter(|(node, _)| self.peer_statuses.is_up(**node));
        up.find_map(|(node, listeners)| Some((*node, listeners.keys().find(is_lacking)?.clone())))
    }

    /// Returns once this node knows which others are up, a few seconds after its start at the latest. Before, it would tell clients
    /// that it is alone.
    pub async fn meet_others(&self) {
        while !self.peer_details.met.load(Relaxed) {
            if self.has_met_others() || self.peer_details.begun.elapsed() >= MET_WITHIN {
                self.peer_details.met.store(true, Relaxed);
            } else {
                sleep(LOOK_INTERVAL).await;
            }
        }
    }

    fn has_met_others(&self) -> bool {
        let state = self.metadata.state();
        let is_met = |node: NodeId| {
            node == self.identity.node
                || self.peer_statuses.is_up(node) && self.peer_details.listeners.read().contains_key(&node)
        };
        // Nodes that form a cluster know each other before they are registered, and nodes that restart have old metadata.
        self.is_current.load(Relaxed)
            && self.directory.nodes().into_iter().all(|node| state.node(node).is_some() || state.is_shunned(node))
            && state.nodes().all(|row| is_met(row.id) || state.is_shunned(row.id))
    }
}
