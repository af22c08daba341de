//! Cluster membership: adding, updating and removing nodes.

use std::collections::BTreeSet;

use quorate_cluster_config::{Address, Name, NodeId, ReplicaId, limits};
use serde::{Deserialize, Serialize};

use super::{Counters, Levels, MetadataState, Row, levels::END_REBALANCE};
use crate::{
    command::{Join, MetadataCommand, MetadataRefusal, MetadataReply},
    placement::NodeLoad,
};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// The addresses of a node, and its rack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePlace {
    /// Its address for clients.
    pub client_address: Address,
    /// Its address for peers.
    pub peer_address: Address,
    /// Its failure domain. A node without one is its own domain.
    pub rack: Option<Name>,
}

/// A registered node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRow {
    /// Its id.
    pub id: NodeId,
    /// Its addresses and rack.
    pub place: NodePlace,
    /// Its replica of the metadata group.
    pub metadata_replica: ReplicaId,
    /// The token it joined with; 0 for the nodes that formed the cluster.
    pub join_token: u128,
    /// True if it is drained: it must not lead any partition.
    pub drained: bool,
    /// Set while it is being removed.
    pub leaving: Option<Leaving>,
    /// The metadata levels that its build understands.
    pub levels: Levels,
}

/// The way in which a node leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Leaving {
    /// It serves until other nodes have all its replicas.
    Serving,
    /// It is permanently lost. If it comes back, the other nodes reject it.
    Dead,
}

impl MetadataState {
    /// The nodes, by id.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeRow> {
        self.nodes.values()
    }

    /// A node.
    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&NodeRow> {
        self.nodes.get(&id)
    }

    /// The other nodes with the peer address of this one: its predecessors and successors on one machine.
    pub fn at_address_of(&self, id: NodeId) -> impl Iterator<Item = &NodeRow> {
        let address = self.node(id).map(|row| &row.place.peer_address);
        self.nodes().filter(move |other| other.id != id && Some(&other.place.peer_address) == address)
    }

    /// Returns true if a node has taken the address of an older one that is not being removed. It may be the same
    /// machine without its volume, and mounting that would hide the replicas that it has received.
    #[must_use]
    pub fn may_lack_its_volume(&self, id: NodeId) -> bool {
        self.at_address_of(id).any(|old| old.id < id && old.leaving.is_none())
    }

    /// The number of nodes that are not leaving.
    #[must_use]
    pub fn staying(&self) -> usize {
        self.nodes.values().filter(|node| node.leaving.is_none()).count()
    }

    /// Returns true if a node was removed or declared dead, so that the other nodes reject it.
    #[must_use]
    pub fn is_shunned(&self, id: NodeId) -> bool {
        self.retired.contains(&id) || self.nodes.get(&id).is_some_and(|node| node.leaving == Some(Leaving::Dead))
    }

    /// Returns true if a node was removed.
    #[must_use]
    pub fn is_retired(&self, id: NodeId) -> bool {
        self.retired.contains(&id)
    }

    /// Returns true if replicas are to be rebalanced as soon as all nodes are live.
    #[must_use]
    pub fn is_evening(&self) -> bool {
        self.evening
    }

    /// Returns true if a node has a partition replica, or one is being reassigned to or from it.
    #[must_use]
    pub fn carries(&self, id: NodeId) -> bool {
        let mut moved = self.moves.values().flat_map(|row| row.add.iter().chain(row.drop.iter()));
        self.replicas_of(id) > 0 || moved.any(|assignment| assignment.node == id)
    }

    /// Reserves the ids that a membership of the metadata group uses, so that they are never allocated. Returns the
    /// changed rows.
    pub fn reserve(&mut self, members: impl Iterator<Item = (ReplicaId, NodeId)>) -> Vec<Row> {
        let mut counters = self.counters;
        for (replica, node) in members {
            counters.replica = counters.replica.max(replica.0 + 1);
            counters.node = counters.node.max(node.0 + 1);
        }
        if counters == self.counters {
            return Vec::new();
        }
        self.counters = counters;
        vec![Row::Counters(counters)]
    }

    /// Adds a node that has no invitation. The node that it contacted may not know yet that the cluster requires one.
    pub(super) fn add_uninvited_node(&mut self, join: &Join) -> Applied {
        let is_known = self.joined_with(join.token).is_some();
        if self.peers.is_sealed() && !is_known {
            let why = "the cluster requires an invitation for new nodes; see `quorate node invite`";
            return Err(MetadataRefusal::Invalid(why.to_owned()));
        }
        self.add_node(join)
    }

    pub(super) fn add_node(&mut self, join: &Join) -> Applied {
        let added = |row: &NodeRow| MetadataReply::NodeAdded { node: row.id, metadata_replica: row.metadata_replica };
        if let Some(known) = self.joined_with(join.token) {
            // The first attempt was applied, but its response was lost.
            return Ok((added(known), Vec::new()));
        }
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::RejoinUnderOldId.is_planted()
            && let Some(known) = self.nodes.values().find(|node| node.place.peer_address == join.place.peer_address)
        {
            return Ok((added(known), Vec::new()));
        }
        self.check_room()?;
        self.check_levels(join.levels)?;
        let row = NodeRow {
            id: NodeId(self.counters.node),
            place: join.place.clone(),
            metadata_replica: ReplicaId(self.counters.replica),
            join_token: join.token,
            drained: false,
            leaving: None,
            levels: join.levels,
        };
        let counters = Counters { node: row.id.0 + 1, replica: row.metadata_replica.0 + 1, ..self.counters };
        let reply = added(&row);
        let mut rows = vec![Row::Counters(counters), Row::Node(row), Row::Evening(true)];
        rows.extend(self.first_level(join.levels));
        self.load(rows.clone());
        Ok((reply, rows))
    }

    fn check_room(&self) -> Result<(), MetadataRefusal> {
        if self.nodes.size() < limits::NODES_MAX as usize {
            return Ok(());
        }
        Err(MetadataRefusal::Invalid(format!("the cluster has reached its maximum of {} nodes", limits::NODES_MAX)))
    }

    pub(super) fn register_node(
        &mut self,
        id: NodeId,
        metadata_replica: ReplicaId,
        place: &NodePlace,
        levels: Levels,
    ) -> Applied {
        if self.retired.contains(&id) {
            return Err(MetadataRefusal::NodeRemoved(id));
        }
        self.check_levels(levels)?;
        let place = place.clone();
        let row = match self.nodes.get(&id) {
            Some(known) => NodeRow { place, levels, ..known.clone() },
            None => {
                self.check_room()?;
                NodeRow { id, place, metadata_replica, join_token: 0, drained: false, leaving: None, levels }
            }
        };
        let mut rows = self.reserve([(row.metadata_replica, row.id)].into_iter());
        rows.extend(self.first_level(levels));
        rows.push(Row::Node(row));
        self.load(rows.clone());
        Ok((MetadataReply::NodeRegistered, rows))
    }

    fn change_node(&mut self, id: NodeId, change: impl FnOnce(NodeRow) -> NodeRow) -> Applied {
        let node = self.nodes.get(&id).ok_or_else(|| self.unknown_node(id))?;
        let rows = vec![Row::Node(change(node.clone()))];
        self.load(rows.clone());
        Ok((MetadataReply::NodeChanged, rows))
    }

    pub(super) fn unknown_node(&self, id: NodeId) -> MetadataRefusal {
        if self.retired.contains(&id) { MetadataRefusal::NodeRemoved(id) } else { MetadataRefusal::UnknownNode(id) }
    }

    pub(super) fn set_drained(&mut self, id: NodeId, drained: bool) -> Applied {
        self.change_node(id, |node| NodeRow { drained, ..node })
    }

    /// Makes a node leave, if enough nodes are left for every topic's replicas.
    pub(super) fn set_leaving(&mut self, id: NodeId, leaving: Option<Leaving>) -> Applied {
        if leaving.is_some() && self.nodes.contains_key(&id) {
            let others = self.nodes.values().filter(|node| node.id != id && node.leaving.is_none()).count();
            let factor = |topic: &super::TopicRow| topic.config.replication_factor as usize;
            let needs_more = self.names.values().filter_map(|topic| self.topics.get(topic));
            let topics: Vec<_> = needs_more.filter(|topic| factor(topic) > others).map(|t| t.name.clone()).collect();
            if others == 0 || !topics.is_empty() {
                let left = u32::try_from(others).unwrap_or(u32::MAX);
                return Err(MetadataRefusal::TooFewNodesLeft { node: id, left, topics });
            }
        }
        let (reply, rows) = self.change_node(id, |node| NodeRow { leaving, ..node })?;
        let unpinned = self.unpin(|pin| leaving.is_some() && pin.nodes.contains(&id));
        let released = [unpinned, self.without_healing_of(id)].concat();
        self.load(released.clone());
        Ok((reply, [rows, released].concat()))
    }

    /// Removes a node that has no replicas left.
    pub(super) fn forget_node(&mut self, id: NodeId) -> Applied {
        if self.retired.contains(&id) {
            return Ok((MetadataReply::NodeForgotten, Vec::new()));
        }
        let node = self.nodes.get(&id).ok_or(MetadataRefusal::UnknownNode(id))?;
        if node.leaving.is_none() || self.carries(id) {
            return Err(MetadataRefusal::Invalid(format!("node {id} is not ready to be removed")));
        }
        // Also remove its tombstones: a removed node is rejected by its peers, so it cannot report them done.
        let tombstones = self.tombstones_of(id).map(|tombstone| Row::TombstoneGone(tombstone.replica));
        let rows = tombstones.chain([Row::NodeRetired(id)]).chain(self.without_key_of(id));
        let rows: Vec<Row> = rows.chain(self.without_healing_of(id)).collect();
        self.load(rows.clone());
        Ok((MetadataReply::NodeForgotten, rows))
    }

    /// Returns the command that ends a rebalance which is complete for the current nodes. Below the level of
    /// [`MetadataCommand::EndRebalance`], a node that joins before the command is applied does not get its share.
    #[must_use]
    pub fn rebalance_end(&self) -> MetadataCommand {
        match self.level() >= END_REBALANCE {
            true => MetadataCommand::EndRebalance { nodes: self.nodes.keys().copied().collect() },
            false => MetadataCommand::SetEvening { evening: false },
        }
    }

    pub(super) fn end_rebalance(&mut self, nodes: &[NodeId]) -> Applied {
        let has_new_node = self.nodes.keys().any(|node| !nodes.contains(node));
        self.set_evening(self.evening && has_new_node)
    }

    pub(super) fn set_evening(&mut self, evening: bool) -> Applied {
        let rows = vec![Row::Evening(evening)];
        self.load(rows.clone());
        Ok((MetadataReply::EveningSet, rows))
    }

    /// The nodes with their replica and leader counts, for placement. `live` lists the nodes that responded recently.
    #[must_use]
    pub fn loads(&self, live: &[NodeId]) -> Vec<NodeLoad> {
        let live: BTreeSet<NodeId> = live.iter().copied().collect();
        let load = |node: &NodeRow| {
            let carried = self.carried.by(node.id);
            let is_rebuilt = self.healing.rebuilds.contains_key(&node.id);
            NodeLoad {
                node: node.id,
                rack: node.place.rack.as_ref().map(ToString::to_string),
                live: live.contains(&node.id) && node.leaving != Some(Leaving::Dead) && !is_rebuilt,
                takes_replicas: node.leaving.is_none(),
                takes_more: node.leaving.is_none() && !is_rebuilt,
                may_lack_its_volume: self.may_lack_its_volume(node.id),
                takes_leaders: !node.drained && node.leaving.is_none(),
                replicas: carried.replicas,
                leaders: carried.leaders,
                capacity: None,
            }
        };
        self.nodes.values().map(load).collect()
    }
}
