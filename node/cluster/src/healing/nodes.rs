//! The fitness of every node, as this one knows it.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use quorate_cluster_config::NodeId;
use tokio::time::timeout;

use crate::{
    JoinedNode,
    peers::{Fitness, Vitals, within},
};

/// The first version of the peer protocol with `has_caught_up`.
const CAUGHT_UP_SINCE: u16 = 18;
const CAUGHT_UP_TIMEOUT: Duration = Duration::from_secs(1);

impl JoinedNode {
    /// Returns the fitness of a node, as far as this one knows.
    pub(crate) fn fitness_of(&self, node: NodeId) -> Fitness {
        match node {
            _ if node == self.identity.node => self.healing.fitness(),
            _ if !self.peer_statuses.is_up(node) => Fitness::Down,
            _ => self.healing.reported(node, |vitals| vitals.fitness),
        }
    }

    /// Returns the vitals of all nodes, except those that were declared dead.
    pub(crate) fn vitals(&self) -> BTreeMap<NodeId, Vitals> {
        let of = |node: NodeId| match self.fitness_of(node) {
            _ if node == self.identity.node => self.healing.own(),
            Fitness::Down => Vitals {
                fitness: Fitness::Down,
                cause: "it does not respond".to_owned(),
                duration: self.peer_statuses.last_heard(node).unwrap_or(self.startup.began()).elapsed(),
                ..Vitals::default()
            },
            _ => self.healing.reported(node, Vitals::clone),
        };
        self.directory.nodes().into_iter().map(|node| (node, of(node))).collect()
    }

    /// Returns a working node that has not connected to this process. One whose storage has failed may never learn of a
    /// new node.
    pub fn unreached_by(&self) -> Option<NodeId> {
        let mut others = self.directory.nodes().into_iter().filter(|node| *node != self.identity.node);
        others.find(|node| self.fitness_of(*node).stores_records() && !self.directory.is_reached_by(*node))
    }

    /// Returns true if a node is up, and its disk works and has room.
    pub fn stores_records(&self, node: NodeId) -> bool {
        // After a start, the first assessment may precede the first measurement of the free space.
        self.fitness_of(node).stores_records() && !(node == self.identity.node && self.space.is_low())
    }

    /// Returns false if no other working node has caught up since its start. One that cannot be asked may have.
    pub async fn has_peer_that_caught_up(&self) -> bool {
        let limit = self.delays.extended(CAUGHT_UP_TIMEOUT);
        let ask = async |node| {
            let client = self.rpc.get(node).await.ok().filter(|client| client.version >= CAUGHT_UP_SINCE)?;
            client.has_caught_up(within(limit)).await.ok()
        };
        let mut peers = self.directory.nodes();
        peers.retain(|node| *node != self.identity.node && self.fitness_of(*node) < Fitness::Stalled);
        let responses = join_all(peers.into_iter().map(|node| timeout(limit, ask(node)))).await;
        responses.into_iter().any(|response| response != Ok(Some(false)))
    }

    /// Returns true if the disk of any node is known to be full.
    pub fn knows_full_disk(&self) -> bool {
        self.space.is_low()
            || !self.peer_statuses.low_on_disk().is_empty()
            || self.vitals().values().any(|of| of.fitness == Fitness::Full)
    }

    /// Returns the live nodes, except those that report that they cannot store records.
    pub(crate) fn storing_nodes(&self) -> Vec<NodeId> {
        let mut nodes = self.live_nodes();
        nodes.retain(|node| !(Fitness::Full..=Fitness::Failed).contains(&self.fitness_of(*node)));
        nodes
    }

    /// Returns those of these nodes that report no fault, or all of them if there are none.
    pub(crate) fn fittest(&self, nodes: Vec<NodeId>) -> Vec<NodeId> {
        // The caller may know of a node that has not been polled yet.
        let is_fit =
            |node: &NodeId| matches!(self.fitness_of(*node), Fitness::Fit | Fitness::Recovering | Fitness::Down);
        let fit: Vec<NodeId> = nodes.iter().copied().filter(is_fit).collect();
        if fit.is_empty() { nodes } else { fit }
    }
}
