//! Replica placement: pure functions of the nodes and their load.
//!
//! The first priority is *spread*: no two replicas of a partition on one node, and each in a different failure domain
//! (rack) if there are enough. The second is *balance*: of replicas, preferred leaders and bytes. The third is *few
//! reassignments*. Ties are broken in a fixed order, so every result is deterministic.

mod leaders;
mod plan;
mod turns;
mod voters;

use quorate_cluster_config::{NodeId, PartitionId};

pub use leaders::prefer_leaders;
pub use plan::{Change, Goal, USAGE_MAX_PERCENT, plan, plan_at_most, plan_disk_balance, plan_rebuild};
use turns::Turns;
pub use voters::choose_voters;

/// A node and its current load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLoad {
    /// The node.
    pub node: NodeId,
    /// Its failure domain. A node without one is its own domain.
    pub rack: Option<String>,
    /// True if it responded recently.
    pub live: bool,
    /// True if it may host replicas. False for nodes that are being removed.
    pub takes_replicas: bool,
    /// True if replicas may be reassigned to it. False if new replicas recently failed there.
    pub takes_more: bool,
    /// See [`MetadataState::may_lack_its_volume`](crate::MetadataState::may_lack_its_volume).
    pub may_lack_its_volume: bool,
    /// True if it may lead. False for nodes that are being drained.
    pub takes_leaders: bool,
    /// Replicas placed on it.
    pub replicas: u32,
    /// Partitions whose preferred leader it is.
    pub leaders: u32,
    /// The size of all its replicas at which its disk would be full, in bytes. `None` if it is unknown. With 0, a
    /// rebalance moves replicas away from it even if it is not live.
    pub capacity: Option<u64>,
}

impl NodeLoad {
    /// The failure domain it is in.
    fn domain(&self) -> Domain<'_> {
        self.rack.as_deref().map_or(Domain::Node(self.node), Domain::Rack)
    }
}

/// Returns true if a partition has no majority without one of its replicas.
pub(crate) fn needs_all_replicas(replication_factor: usize) -> bool {
    replication_factor <= 2
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Domain<'a> {
    Rack(&'a str),
    Node(NodeId),
}

/// The placement of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed {
    /// The partition.
    pub partition: PartitionId,
    /// The nodes of its replicas, the preferred leader first.
    pub nodes: Vec<NodeId>,
    /// The target number of replicas.
    pub replication_factor: u32,
    /// The size of a replica in bytes, as last reported.
    pub bytes: u64,
    /// The nodes to which an administrator has assigned it, the preferred leader first. They override balance and
    /// spread.
    pub pinned: Option<Vec<NodeId>>,
}

/// The rule for a partition with more replicas than there are racks. All nodes must apply the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Spread {
    /// Each rack gets one replica, and the load decides on the others. The rule below metadata level 13.
    OnePerRack,
    /// Each replica goes to a rack with the fewest, and the nodes take turns as partners: see [`Turns`].
    Even,
}

/// Places `partitions` × `replication_factor` replicas of a new topic. Every inner list contains distinct nodes, the
/// preferred leader first. Replicas go to the nodes with the fewest replicas, leaders to those with the fewest leaders.
/// Unresponsive nodes come last, and are not chosen as preferred leader if another replica's node is live.
///
/// Returns `None` if fewer than `replication_factor` nodes accept replicas.
#[must_use]
pub(crate) fn place(
    partitions: u32,
    replication_factor: u32,
    nodes: &[NodeLoad],
    spread: Spread,
) -> Option<Vec<Vec<NodeId>>> {
    let replicas = replication_factor as usize;
    let mut nodes: Vec<NodeLoad> = nodes.iter().filter(|load| load.takes_replicas).cloned().collect();
    if replicas == 0 || replicas > nodes.len() {
        return None;
    }
    let turns = (spread == Spread::Even).then(|| Turns::new(&nodes, replicas));
    let mut place_one = || {
        let fewest = nodes.iter().filter(|load| load.live).map(|load| load.replicas).min().unwrap_or(0);
        let mut chosen: Vec<usize> = Vec::with_capacity(replicas);
        while chosen.len() < replicas {
            // The first node will lead. For the others, choose nodes that already lead the most, which leaves the rest
            // free to lead later.
            let first = chosen.is_empty();
            let key = |at: usize| {
                let load = &nodes[at];
                let in_domain = chosen.iter().filter(|at| nodes[**at].domain() == load.domain()).count();
                let taken = if spread == Spread::Even { in_domain } else { in_domain.min(1) };
                let leaders = if first { i64::from(load.leaders) } else { -i64::from(load.leaders) };
                let turn = turns.as_ref().map(|turns| turns.rank(at, fewest));
                (!load.live, taken, load.replicas, leaders, turn, load.node)
            };
            let best = (0..nodes.len()).filter(|at| !chosen.contains(at)).min_by_key(|at| key(*at));
            // `best` is always found: there are at least as many nodes as replicas.
            chosen.extend(best);
        }
        chosen.sort_by_key(|at| {
            let load = &nodes[*at];
            (!load.live, !load.takes_leaders, load.leaders, load.replicas, load.node)
        });
        chosen.iter().for_each(|at| nodes[*at].replicas += 1);
        nodes[chosen[0]].leaders += 1;
        chosen.iter().map(|at| nodes[*at].node).collect()
    };
    Some((0..partitions).map(|_| place_one()).collect())
}

#[cfg(test)]
mod tests;
