//! Plans which replicas to add, move and drop.

mod disks;

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster_config::{NodeId, PartitionId};
use serde::{Deserialize, Serialize};

pub use self::disks::{USAGE_MAX_PERCENT, plan_disk_balance};
use super::{Domain, NodeLoad, Placed, needs_all_replicas};

/// A change of one partition: a replica to add, one to drop, or both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Change {
    /// The partition.
    pub partition: PartitionId,
    /// The node that gets a replica.
    pub add: Option<NodeId>,
    /// The node that loses its replica, once the new one is in place.
    pub drop: Option<NodeId>,
}

/// The scope of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Only necessary changes: replicas leave nodes that may not host any, and partitions reach their replication
    /// factor or their pinned nodes.
    Required,
    /// Also spread partitions over more failure domains, and give all live nodes the same number of replicas and about
    /// the same bytes. Nothing is moved to an unresponsive node for this purpose, or fills a disk beyond
    /// [`USAGE_MAX_PERCENT`].
    Even,
}

/// The changes to make, in order. A partition may change more than once; each change assumes that the earlier ones are
/// done.
///
/// If there are too few nodes for a partition, it keeps its replicas on nodes that should not host any.
#[must_use]
pub fn plan(partitions: &[Placed], nodes: &[NodeLoad], goal: Goal) -> Vec<Change> {
    plan_at_most(partitions, nodes, goal, usize::MAX)
}

/// Like [`plan`], but stops rebalancing after `changes_max` changes. The rest is planned once these are done.
#[must_use]
pub fn plan_at_most(partitions: &[Placed], nodes: &[NodeLoad], goal: Goal, changes_max: usize) -> Vec<Change> {
    let mut planner = Planner::new(partitions, nodes);
    planner.require();
    if goal == Goal::Even {
        planner.spread();
        planner.even(changes_max);
        planner.even_bytes(changes_max);
    }
    planner.changes
}

/// Replaces the replicas on node `from` of those partitions for which `is_wanted` holds, the partitions with the fewest
/// live replicas first. `room` has the possible targets, with the bytes that each can still take. A partition without a
/// target is skipped.
#[must_use]
pub fn plan_rebuild(
    partitions: &[Placed],
    nodes: &[NodeLoad],
    from: NodeId,
    mut room: BTreeMap<NodeId, u64>,
    is_wanted: impl Fn(PartitionId) -> bool,
) -> Vec<Change> {
    let mut planner = Planner::new(partitions, nodes);
    let mut due: Vec<usize> = (0..partitions.len()).collect();
    due.retain(|at| planner.partitions[*at].nodes.contains(&from) && is_wanted(planner.partitions[*at].id));
    due.sort_by_key(|at| planner.partitions[*at].nodes.iter().filter(|node| planner.answers(**node)).count());
    for at in due {
        let bytes = planner.partitions[at].bytes;
        let fits = |node: NodeId| room.get(&node).is_some_and(|room| *room >= bytes);
        if let Some(add) = planner.target_among(at, Some(from), fits) {
            room.entry(add).and_modify(|room| *room -= bytes);
            planner.change(at, Some(from), Some(add));
        }
    }
    planner.changes
}

/// Bytes are considered balanced if the nodes differ by at most this much, or by this fraction of the average node.
const BYTES_APART_MIN: u64 = 1 << 30;
pub(super) const BYTES_APART_SHARE: u64 = 5;
/// Maximum partitions of a node that are considered for a swap: those whose sizes matter most.
const SWAPS_LOOKED_AT: usize = 256;

/// The spread of a partition's replicas; greater is better. Five replicas in three domains survive the loss of each
/// only if none has three.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Spread {
    domains: usize,
    in_largest: std::cmp::Reverse<usize>,
}

/// The replicas that a node will host. Ordered by their number, and then by their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Carried {
    replicas: u32,
    bytes: u64,
}

/// The places of two partitions that exchange nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Swap {
    /// Leaves the node with the most bytes.
    there: usize,
    /// Goes to that node.
    back: usize,
}

struct Planner<'a> {
    nodes: BTreeMap<NodeId, &'a NodeLoad>,
    partitions: Vec<Partition<'a>>,
    /// By node: the replicas it will host, and their bytes.
    carried: BTreeMap<NodeId, Carried>,
    /// By node: the places of the partitions that it will host.
    hosted: BTreeMap<NodeId, BTreeSet<usize>>,
    changes: Vec<Change>,
}

struct Partition<'a> {
    id: PartitionId,
    nodes: BTreeSet<NodeId>,
    replication_factor: usize,
    bytes: u64,
    pinned: Option<&'a [NodeId]>,
}

impl<'a> Planner<'a> {
    fn new(partitions: &'a [Placed], nodes: &'a [NodeLoad]) -> Self {
        let nodes: BTreeMap<NodeId, &NodeLoad> = nodes.iter().map(|load| (load.node, load)).collect();
        let mut carried: BTreeMap<NodeId, Carried> = nodes.keys().map(|node| (*node, Carried::default())).collect();
        for placed in partitions {
            for node in &placed.nodes {
                let Carried { replicas, bytes } = carried.entry(*node).or_default();
                *replicas += 1;
                *bytes = bytes.saturating_add(placed.bytes);
            }
        }
        let mut partitions: Vec<Partition<'a>> = partitions
            .iter()
            .map(|placed| Partition {
                id: placed.partition,
                nodes: placed.nodes.iter().copied().collect(),
                replication_factor: placed.replication_factor as usize,
                bytes: placed.bytes,
                pinned: placed.pinned.as_deref(),
            })
            .collect();
        partitions.sort_by_key(|partition| partition.id);
        let mut hosted = BTreeMap::<NodeId, BTreeSet<usize>>::new();
        for (at, partition) in partitions.iter().enumerate() {
            partition.nodes.iter().for_each(|node| _ = hosted.entry(*node).or_default().insert(at));
        }
        Self { nodes, partitions, carried, hosted, changes: Vec::new() }
    }

    fn takes_replicas(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|load| load.takes_replicas)
    }

    fn takes_more(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|load| load.takes_more)
    }

    /// Returns false if the node may lack its volume, and the partition could not do without the replica that a mount
    /// would hide.
    fn is_safe(&self, node: NodeId, at: usize) -> bool {
        let may_lack_its_volume = self.nodes.get(&node).is_some_and(|load| load.may_lack_its_volume);
        !(may_lack_its_volume && needs_all_replicas(self.partitions[at].replication_factor))
    }

    fn answers(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|load| load.live)
    }

    fn domain(&self, node: NodeId) -> Domain<'a> {
        self.nodes.get(&node).map_or(Domain::Node(node), |load| load.domain())
    }

    fn carried(&self, node: NodeId) -> Carried {
        self.carried.get(&node).copied().unwrap_or_default()
    }

    fn hosted(&self, node: NodeId) -> impl Iterator<Item = usize> {
        self.hosted.get(&node).into_iter().flatten().copied()
    }

    /// The spread of a partition over the domains after a replica has moved from node `without` to node `with`.
    fn domains(&self, at: usize, without: Option<NodeId>, with: Option<NodeId>) -> Spread {
        let stays = self.partitions[at].nodes.iter().copied().filter(|node| Some(*node) != without);
        let mut counts = BTreeMap::<Domain<'_>, usize>::new();
        stays.chain(with).for_each(|node| *counts.entry(self.domain(node)).or_default() += 1);
        Spread { domains: counts.len(), in_largest: std::cmp::Reverse(counts.into_values().max().unwrap_or(0)) }
    }

    /// The best node for another replica of a partition: the most domains, then live nodes, then room, then the least
    /// load.
    fn target(&self, at: usize, without: Option<NodeId>) -> Option<NodeId> {
        self.target_among(at, without, |_| true)
    }

    fn target_among(&self, at: usize, without: Option<NodeId>, fits: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let free = self.nodes.values().filter(|load| {
            load.takes_replicas
                && load.takes_more
                && self.is_safe(load.node, at)
                && fits(load.node)
                && Some(load.node) != without
                && !self.partitions[at].nodes.contains(&load.node)
        });
        let key = |load: &&&NodeLoad| {
            let domains = self.domains(at, without, Some(load.node));
            (std::cmp::Reverse(domains), !load.live, !self.has_room(load.node, at), self.carried(load.node), load.node)
        };
        free.min_by_key(key).map(|load| load.node)
    }

    /// The replica to drop first: on a node that may not host any, then on an unresponsive node, then on one that may
    /// lack its volume, then in a domain with another replica, then on the most loaded node.
    fn superfluous(&self, at: usize) -> Option<NodeId> {
        let key = |node: &NodeId| {
            let live = self.nodes.get(node).is_some_and(|load| load.live);
            let domains = self.domains(at, Some(*node), None);
            (!self.takes_replicas(*node), !live, !self.is_safe(*node, at), domains, self.carried(*node), *node)
        };
        self.partitions[at].nodes.iter().copied().max_by_key(key)
    }

    fn change(&mut self, at: usize, drop: Option<NodeId>, add: Option<NodeId>) {
        let partition = &mut self.partitions[at];
        if let Some(node) = drop {
            partition.nodes.remove(&node);
            self.hosted.entry(node).or_default().remove(&at);
            let Carried { replicas, bytes } = self.carried.entry(node).or_default();
            *replicas = replicas.saturating_sub(1);
            *bytes = bytes.saturating_sub(partition.bytes);
        }
        if let Some(node) = add {
            partition.nodes.insert(node);
            self.hosted.entry(node).or_default().insert(at);
            let Carried { replicas, bytes } = self.carried.entry(node).or_default();
            *replicas += 1;
            *bytes = bytes.saturating_add(partition.bytes);
        }
        self.changes.push(Change { partition: partition.id, add, drop });
    }

    /// Brings every partition to its replication factor, on nodes that may host replicas.
    fn require(&mut self) {
        for at in 0..self.partitions.len() {
            if let Some(pinned) = self.partitions[at].pinned {
                self.follow_pin(at, pinned);
                continue;
            }
            while self.partitions[at].nodes.len() > self.partitions[at].replication_factor.max(1) {
                let drop = self.superfluous(at);
                self.change(at, drop, None);
            }
            let leaving: Vec<_> =
                self.partitions[at].nodes.iter().copied().filter(|node| !self.takes_replicas(*node)).collect();
            for node in leaving {
                let Some(add) = self.target(at, Some(node)) else { break };
                self.change(at, Some(node), Some(add));
            }
            while self.partitions[at].nodes.len() < self.partitions[at].replication_factor {
                let Some(add) = self.target(at, None) else { break };
                self.change(at, None, Some(add));
            }
        }
    }

    /// Brings a partition to its pinned nodes. It never has fewer replicas than both before and afterward.
    fn follow_pin(&mut self, at: usize, pinned: &[NodeId]) {
        let nodes = &self.partitions[at].nodes;
        let mut adds: Vec<_> = pinned.iter().copied().filter(|node| !nodes.contains(node)).collect();
        let mut drops: Vec<_> = nodes.iter().copied().filter(|node| !pinned.contains(node)).collect();
        adds.retain(|node| self.takes_more(*node));
        // Live nodes get their replicas first, and lose them last.
        adds.sort_by_key(|node| !self.answers(*node));
        drops.sort_by_key(|node| self.answers(*node));
        let mut drops = drops.into_iter();
        for add in adds {
            let drop = if self.partitions[at].nodes.len() < pinned.len() { None } else { drops.next() };
            self.change(at, drop, Some(add));
        }
        for drop in drops.take(self.partitions[at].nodes.len().saturating_sub(pinned.len())) {
            self.change(at, Some(drop), None);
        }
    }

    /// Spreads each partition over as many domains as possible, and evenly.
    fn spread(&mut self) {
        let domains = self.carried.keys().map(|node| self.domain(*node)).collect::<BTreeSet<_>>().len().max(1);
        for at in 0..self.partitions.len() {
            while self.partitions[at].pinned.is_none() {
                let now = self.domains(at, None, None);
                let replicas = self.partitions[at].nodes.len();
                if now.domains == replicas.min(domains) && now.in_largest.0 == replicas.div_ceil(domains) {
                    // No placement is better.
                    break;
                }
                let nodes = self.partitions[at].nodes.iter().copied();
                let target =
                    |drop| self.target_among(at, Some(drop), |add| self.answers(add) && self.has_room(add, at));
                let moves = nodes.filter_map(|drop| Some((drop, target(drop)?)));
                let key = |(drop, add): &(NodeId, NodeId)| {
                    let domains = self.domains(at, Some(*drop), Some(*add));
                    (domains, self.carried(*drop), std::cmp::Reverse((self.carried(*add), *drop)))
                };
                match moves.max_by_key(key) {
                    Some((drop, add)) if self.domains(at, Some(drop), Some(add)) > now => {
                        self.change(at, Some(drop), Some(add));
                    }
                    _ => break,
                }
            }
        }
    }

    /// Balances the number of replicas to within one, as far as the domains allow. Each move goes to a node that
    /// hosts at least two fewer, so the loop terminates. Without racks and full disks, a move from the fullest node to
    /// the emptiest always exists: the fuller one has a partition that the other lacks.
    fn even(&mut self, changes_max: usize) {
        while self.changes.len() < changes_max
            && let Some((at, drop, add)) = self.next_even()
        {
            self.change(at, Some(drop), Some(add));
        }
    }

    fn next_even(&self) -> Option<(usize, NodeId, NodeId)> {
        let takes =
            |node: &&NodeId| self.takes_replicas(**node) && (self.answers(**node) || self.capacity(**node) == Some(0));
        let takes_more = |node: NodeId| self.takes_more(node) && self.usage_with(node, 0) < USAGE_MAX_PERCENT;
        let mut ranked: Vec<_> = self.carried.keys().filter(takes).map(|node| (self.carried(*node), *node)).collect();
        ranked.sort_unstable();
        // Try the fullest nodes first, and for each the emptiest nodes first.
        for (most, drop) in ranked.iter().rev() {
            for (least, add) in ranked.iter().filter(|(_, add)| takes_more(*add)) {
                if most.replicas < least.replicas + 2 {
                    break;
                }
                if let Some(at) = self.movable(*drop, *add) {
                    return Some((at, *drop, *add));
                }
            }
        }
        None
    }

    /// Balances the bytes. The nodes with the most and the fewest bytes swap two partitions, so that the numbers of
    /// replicas stay. Each swap brings the two nodes closer by at least a hundredth of the average node, and does not
    /// just reverse their difference. So the sum of the squares of all bytes falls by a minimum each time, and the
    /// swaps end. Two large partitions are not swapped for a small gain.
    fn even_bytes(&mut self, changes_max: usize) {
        while self.changes.len() + 1 < changes_max
            && let Some((from, to, Swap { there, back })) = self.next_swap()
        {
            self.change(there, Some(from), Some(to));
            self.change(back, Some(to), Some(from));
        }
    }

    fn next_swap(&self) -> Option<(NodeId, NodeId, Swap)> {
        let takes = |node: &&NodeId| self.takes_replicas(**node) && self.takes_more(**node) && self.answers(**node);
        let nodes: Vec<(u64, NodeId)> =
            self.carried.keys().filter(takes).map(|node| (self.carried(*node).bytes, *node)).collect();
        let (most, from) = nodes.iter().max()?;
        let (least, to) = nodes.iter().filter(|(_, node)| self.usage_with(*node, 0) < USAGE_MAX_PERCENT).min()?;
        let average = nodes.iter().map(|(bytes, _)| bytes / nodes.len() as u64).sum::<u64>();
        let apart = most - least;
        if apart <= BYTES_APART_MIN.max(average / BYTES_APART_SHARE) {
            return None;
        }
        let mut there = self.going(*from, *to);
        // A swap frees space on the node with the most bytes, but that one may get its new replica first.
        let fits =
            |at: &usize| self.usage_with(*from, self.partitions[*at].bytes) < 100 && self.may_go(*at, *to, *from);
        let mut back = Vec::from_iter(self.hosted(*to).filter(fits));
        there.sort_unstable_by_key(|at| (std::cmp::Reverse(self.partitions[*at].bytes), *at));
        back.sort_unstable_by_key(|at| (self.partitions[*at].bytes, *at));
        there.truncate(SWAPS_LOOKED_AT);
        back.truncate(SWAPS_LOOKED_AT);
        let gain_min = (BYTES_APART_MIN / 16).max(average / 100);
        let swaps = there.iter().flat_map(|there| back.iter().map(|back| Swap { there: *there, back: *back }));
        let left = |swap: &Swap| {
            let gained = self.partitions[swap.there].bytes.checked_sub(self.partitions[swap.back].bytes)?;
            let is_worth_it = gained >= gain_min && self.bytes_of(*swap) <= gained.saturating_mul(4);
            (is_worth_it && gained <= apart / 4 * 3).then(|| apart.abs_diff(gained.saturating_mul(2)))
        };
        // Of the swaps with about the same gain, take the one that moves the fewest bytes.
        let (_, _, best) =
            swaps.filter_map(|swap| Some((left(&swap)? / (BYTES_APART_MIN / 4), self.bytes_of(swap), swap))).min()?;
        Some((*from, *to, best))
    }

    fn bytes_of(&self, swap: Swap) -> u64 {
        self.partitions[swap.there].bytes.saturating_add(self.partitions[swap.back].bytes)
    }

    /// Returns true if a replica may go from one node to another: its partition is not pinned, and spans no fewer
    /// domains afterward.
    fn may_go(&self, at: usize, from: NodeId, to: NodeId) -> bool {
        let nodes = &self.partitions[at].nodes;
        let is_between = nodes.contains(&from) && !nodes.contains(&to);
        let is_free = self.partitions[at].pinned.is_none();
        is_between
            && is_free
            && self.is_safe(to, at)
            && self.domains(at, Some(from), Some(to)) >= self.domains(at, None, None)
    }

    /// The partitions that may go from one node to another, and for which that has room.
    fn going(&self, from: NodeId, to: NodeId) -> Vec<usize> {
        self.hosted(from).filter(|at| self.has_room(to, *at) && self.may_go(*at, from, to)).collect()
    }

    /// The best partition to move from one node to another: it must not span fewer domains afterwards, and it should
    /// bring the bytes of the two nodes as close as possible.
    fn movable(&self, drop: NodeId, add: NodeId) -> Option<usize> {
        let from = self.carried(drop).bytes;
        let to = self.carried(add).bytes;
        let difference = |at: &usize| {
            let bytes = self.partitions[*at].bytes;
            (from.saturating_sub(bytes)).abs_diff(to.saturating_add(bytes))
        };
        // The partitions are sorted by id, which breaks ties. Whether one may go is the costly question, so it comes
        // last.
        let mut best: Option<usize> = None;
        for at in self.hosted(drop) {
            if best.is_none_or(|best| difference(&at) < difference(&best))
                && self.has_room(add, at)
                && self.may_go(at, drop, add)
            {
                best = Some(at);
            }
        }
        best
    }
}
