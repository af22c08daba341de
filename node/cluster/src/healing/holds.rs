//! The reasons for which rebuilds and rejoins wait.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster_config::{NodeId, PartitionId};
use quorate_metadata::{MetadataState, Placed};
use quorate_raft::WallClock;

use super::disks::Disk;
use crate::{
    Cluster, JoinedNode,
    health::cluster_view::ClusterView,
    peers::{Fitness, ReplicaStatus, Vitals},
};

pub(super) const WHILE_PAUSED: &str = "healing is paused; see `quorate cluster healing resume`";

/// The cluster as one node sees it.
pub(super) struct Outlook<'a> {
    pub(super) state: &'a MetadataState,
    pub(super) vitals: BTreeMap<NodeId, Vitals>,
    pub(super) disks: BTreeMap<NodeId, Disk>,
    pub(super) view: ClusterView,
    pub(super) has_mixed_builds: bool,
    pub(super) now_ms: i64,
}

impl<'a> Outlook<'a> {
    pub(super) fn of(cluster: &Cluster, joined: &JoinedNode, state: &'a MetadataState) -> Self {
        let builds: BTreeSet<String> = cluster.machines(joined).into_values().map(|machine| machine.version).collect();
        let view = joined.view();
        Self {
            state,
            vitals: joined.vitals(),
            disks: joined.disks(&view),
            view,
            has_mixed_builds: builds.len() > 1,
            now_ms: joined.clock.now_ms(),
        }
    }

    pub(super) fn fitness(&self, node: NodeId) -> Fitness {
        self.vitals.get(&node).map_or(Fitness::Down, |vitals| vitals.fitness)
    }

    /// Returns the partitions that have such a replica.
    pub(super) fn partitions_with(&self, is_such: impl Fn(&&ReplicaStatus) -> bool) -> BTreeSet<PartitionId> {
        let replicas = self.view.nodes.values().flat_map(|status| status.replicas.iter());
        replicas.filter(is_such).map(|replica| replica.partition).collect()
    }

    /// Returns true if healing may put replicas on a node. `avoided` are the nodes on which new replicas have failed.
    pub(super) fn is_target(&self, node: NodeId, avoided: &BTreeSet<NodeId>) -> bool {
        self.fitness(node) <= Fitness::NoArchive
            && !avoided.contains(&node)
            && self.state.node(node).is_some_and(|row| !row.drained)
    }

    /// Returns true if a majority of these nodes works without `node`.
    pub(super) fn has_majority_without(&self, nodes: &[NodeId], node: NodeId) -> bool {
        2 * nodes.iter().filter(|other| **other != node && self.fitness(**other).stores_records()).count() > nodes.len()
    }

    /// Returns the announced maintenance that covers a node, if any.
    pub(super) fn maintenance(&self, node: NodeId) -> Option<String> {
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::RebuildIgnoresMaintenance.is_planted() {
            return None;
        }
        if self.is_paused() {
            return Some(WHILE_PAUSED.to_owned());
        }
        let is_drained = self.state.node(node).is_some_and(|row| row.drained);
        is_drained.then(|| format!("it is drained for maintenance; see `quorate node undrain {node}`"))
    }

    pub(super) fn is_paused(&self) -> bool {
        self.state.healing().paused_until_ms.is_some_and(|until_ms| self.now_ms < until_ms)
    }

    /// Returns the reason why no node may be replaced now, apart from maintenance.
    pub(super) fn hold(&self) -> Option<String> {
        let fitness = self.vitals.iter().map(|(node, vitals)| (*node, vitals.fitness));
        self.transition().or_else(|| widespread(self.state, fitness))
    }

    /// Describes the upgrade or the restore that is in progress, if any.
    pub(super) fn transition(&self) -> Option<String> {
        if let Err(not_yet) = self.state.allows_healing() {
            return Some(not_yet.to_string());
        }
        if self.has_mixed_builds {
            return Some(
                "the nodes run different builds; repair or replace the faulty node by hand, then finish the upgrade"
                    .to_owned(),
            );
        }
        self.state.restores().next().map(|_| "a restore is in progress; see `quorate archive status`".to_owned())
    }
}

/// Describes a failure of several nodes that are at least a third of all. Its cause is probably not in those nodes, and
/// moving their work would overload the others. Nodes that have been rebuilt as far as possible do not count.
pub(super) fn widespread(state: &MetadataState, fitness: impl Iterator<Item = (NodeId, Fitness)>) -> Option<String> {
    #[cfg(feature = "planted-bugs")]
    if quorate_planted_bugs::PlantedBug::RebuildIgnoresWidespread.is_planted() {
        return None;
    }
    let can_be_rebuilt =
        |placed: &Placed, node| placed.pinned.is_none() && placed.nodes.len() > 2 && placed.nodes.contains(node);
    let mut nodes: Vec<(NodeId, Fitness)> = fitness.collect();
    let unfit = |nodes: &[(NodeId, Fitness)]| nodes.iter().filter(|(_, fitness)| *fitness > Fitness::NoArchive).count();
    if unfit(&nodes) < 2 {
        return None;
    }
    let placed = if state.healing().rebuilds.is_empty() { Vec::new() } else { state.placed() };
    for rebuilt in
        state.healing().rebuilds.keys().filter(|node| !placed.iter().any(|placed| can_be_rebuilt(placed, *node)))
    {
        nodes.retain(|(node, _)| node != rebuilt);
    }
    let unfit = unfit(&nodes);
    let all = nodes.len();
    (unfit > 1 && 3 * unfit >= all).then(|| {
        format!(
            "{unfit} of {all} nodes are down or unfit, which suggests a common cause; repair them, or remove those \
             that are lost"
        )
    })
}
