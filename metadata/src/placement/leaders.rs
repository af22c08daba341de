//! Selects the preferred leader of each partition.

use std::collections::{BTreeMap, VecDeque};

use quorate_cluster_config::NodeId;

use super::{NodeLoad, Placed};

/// Returns the preferred leader of each partition, or `None` if none of its nodes may lead. Leaders are balanced as
/// evenly as possible, with as few changes as that allows. A drained or unresponsive node leads nothing. A pinned
/// partition stays with the first of its pinned nodes, if that may lead.
///
/// Leaders shift along shortest paths, from a node that leads most to one that leads at least two fewer. Each step of a
/// path gives one partition to another of its replicas' nodes. Once no such path is left, the result is optimal, as in
/// any bipartite assignment that is improved along alternating paths.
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
    while let Some(path) = shorter(partitions, &leaders, &leads) {
        for (at, to) in path {
            if let Some(count) = leaders[at].and_then(|node| leads.get_mut(&node)) {
                *count -= 1;
            }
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

/// A path of shifts (partition, its new leader) that ends at a node with at least two leaders fewer than the first.
fn shorter(
    partitions: &[Placed],
    leaders: &[Option<NodeId>],
    leads: &BTreeMap<NodeId, u32>,
) -> Option<Vec<(usize, NodeId)>> {
    let mut led_by: BTreeMap<NodeId, Vec<usize>> = BTreeMap::new();
    for (at, leader) in leaders.iter().enumerate() {
        if let Some(leader) = leader.as_ref().filter(|leader| pinned_leader(&partitions[at]) != Some(*leader)) {
            led_by.entry(*leader).or_default().push(at);
        }
    }
    let mut fullest: Vec<_> = leads.iter().map(|(node, count)| (*count, *node)).collect();
    fullest.sort_unstable_by_key(|(count, node)| (std::cmp::Reverse(*count), *node));
    for (most, start) in fullest {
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
            for at in led_by.get(&node).into_iter().flatten() {
                for next in partitions[*at].nodes.iter().filter(|next| leads.contains_key(next)) {
                    if !reached.contains_key(next) {
                        reached.insert(*next, Some((*at, node)));
                        queue.push_back(*next);
                    }
                }
            }
        }
    }
    None
}
