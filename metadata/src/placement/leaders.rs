//! Selects the preferred leader of each partition.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quorate_cluster_config::NodeId;

use super::{NodeLoad, Placed};

/// Returns the preferred leader of each partition, or `None` if none of its nodes may lead. Leaders are balanced as
/// evenly as possible, with as few changes as that allows. A drained or unresponsive node leads nothing. A pinned
/// partition stays with the first of its pinned nodes, if that may lead.
///
/// Leaders shift along shortest paths, from a node that leads most to one that leads at least two fewer. Each step of a
/// path gives one partition to another of its replicas' nodes. Once no such path is left, the result is optimal, as in
/// any bipartite assignment that is improved along alternating paths.
///
/// The nodes of a cluster must get the same result, whatever their builds.
#[must_use]
pub fn prefer_leaders(partitions: &[Placed], nodes: &[NodeLoad]) -> Vec<Option<NodeId>> {
    let mut leads: BTreeMap<NodeId, u32> =
        nodes.iter().filter(|load| load.takes_leaders && load.live).map(|load| (load.node, 0)).collect();
    let mut leaders: Vec<Option<NodeId>> = Vec::with_capacity(partitions.len());
    for placed in partitions {
        // The current leader stays if it may lead. Otherwise choose the node that leads the fewest partitions so far.
        let first = pinned_leader(placed).into_iter().chain(placed.nodes.first()).find(|node| leads.contains_key(node));
        let able = || placed.nodes.iter().filter_map(|node| Some((*leads.get(node)?, *node))).min();
        let leader = first.copied().or_else(|| able().map(|(_, node)| node));
        if let Some(count) = leader.and_then(|node| leads.get_mut(&node)) {
            *count += 1;
        }
        leaders.push(leader);
    }
    let mut shifts = Shifts { partitions, by_nodes: BTreeMap::new() };
    for (at, leader) in leaders.iter().enumerate() {
        leader.inspect(|leader| shifts.add(at, *leader));
    }
    while let Some(path) = shorter(&shifts, &leads) {
        for (at, to) in path {
            if let Some(from) = leaders[at] {
                shifts.remove(at, from);
                leads.entry(from).and_modify(|count| *count -= 1);
            }
            shifts.add(at, to);
            leaders[at] = Some(to);
            *leads.entry(to).or_default() += 1;
        }
    }
    leaders
}

/// The first pinned node of a partition, once it has its replica.
fn pinned_leader(placed: &Placed) -> Option<&NodeId> {
    placed.pinned.as_ref()?.first().filter(|node| placed.nodes.contains(node))
}

/// The partitions whose leader could shift. With it, a search visits nodes instead of partitions.
struct Shifts<'a> {
    partitions: &'a [Placed],
    /// By the leader, and by another node of the partition.
    by_nodes: BTreeMap<NodeId, BTreeMap<NodeId, BTreeSet<usize>>>,
}

impl Shifts<'_> {
    fn add(&mut self, at: usize, leader: NodeId) {
        let placed = &self.partitions[at];
        if pinned_leader(placed) == Some(&leader) {
            return;
        }
        let from_leader = self.by_nodes.entry(leader).or_default();
        for node in placed.nodes.iter().filter(|node| **node != leader) {
            from_leader.entry(*node).or_default().insert(at);
        }
    }

    fn remove(&mut self, at: usize, leader: NodeId) {
        let from_leader = self.by_nodes.entry(leader).or_default();
        for node in &self.partitions[at].nodes {
            from_leader.entry(*node).and_modify(|partitions| _ = partitions.remove(&at));
        }
    }

    /// Returns the first partition that could shift from a leader to each other node, in the order of the partitions
    /// and their nodes.
    fn first_ones(&self, leader: NodeId) -> Vec<(usize, NodeId)> {
        let targets = self.by_nodes.get(&leader).into_iter().flatten();
        let mut first = Vec::from_iter(targets.filter_map(|(node, partitions)| Some((*partitions.first()?, *node))));
        first.sort_by_key(|(at, node)| (*at, self.partitions[*at].nodes.iter().position(|other| other == node)));
        first
    }
}

/// A path of shifts (partition, its new leader) that ends at a node with at least two leaders fewer than the first.
fn shorter(shifts: &Shifts<'_>, leads: &BTreeMap<NodeId, u32>) -> Option<Vec<(usize, NodeId)>> {
    let fewest = leads.values().min()?;
    let mut fullest: Vec<_> = leads.iter().map(|(node, count)| (*count, *node)).collect();
    fullest.sort_unstable_by_key(|(count, node)| (std::cmp::Reverse(*count), *node));
    for (most, start) in fullest.into_iter().take_while(|(most, _)| fewest + 2 <= *most) {
        // Breadth-first search. For each node: the partition and the node it was reached from.
        let mut reached: BTreeMap<NodeId, Option<(usize, NodeId)>> = BTreeMap::from([(start, None)]);
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            if leads.get(&node).is_some_and(|count| count + 2 <= most) {
                let mut path = Vec::new();
                let mut to = node;
                while let Some(Some((at, from))) = reached.get(&to) {
                    path.push((*at, to));
                    to = *from;
                }
                return Some(path);
            }
            for (at, next) in shifts.first_ones(node) {
                if leads.contains_key(&next) && !reached.contains_key(&next) {
                    reached.insert(next, Some((at, node)));
                    queue.push_back(next);
                }
            }
        }
    }
    None
}
