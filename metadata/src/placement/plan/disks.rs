//! The room on the nodes' disks, and the reassignments that make room on one that is filling up.

use quorate_cluster_config::{NodeId, PartitionId};

use super::{Carried, Change, Planner};
use crate::placement::{NodeLoad, Placed};

/// The share of its capacity beyond which a disk is filling up.
pub const USAGE_MAX_PERCENT: u64 = 80;
/// The least amount by which a target stays below the usage of the node that it relieves. A replica therefore never
/// moves back.
const MARGIN_PERCENT: u64 = 10;
/// A replica that is this many times smaller than the average of its node is not worth moving.
const NEGLIGIBLE_FACTOR: u64 = 10;

/// Moves at most `changes_max` replicas from a node whose disk is filling up to live nodes with emptier disks. It
/// considers the partitions for which `is_wanted` holds, and only nodes with a known capacity.
#[must_use]
pub fn plan_disk_balance(
    partitions: &[Placed],
    nodes: &[NodeLoad],
    from: NodeId,
    changes_max: usize,
    is_wanted: impl Fn(PartitionId) -> bool,
) -> Vec<Change> {
    let mut planner = Planner::new(partitions, nodes);
    if planner.usage_with(from, 0) > USAGE_MAX_PERCENT {
        while planner.changes.len() < changes_max
            && let Some((at, to)) = planner.next_to_make_room(from, &is_wanted)
        {
            planner.change(at, Some(from), Some(to));
        }
    }
    planner.changes
}

impl Planner<'_> {
    pub(super) fn capacity(&self, node: NodeId) -> Option<u64> {
        self.nodes.get(&node)?.capacity
    }

    /// Returns the usage of a node's disk with this many more bytes, in percent, or 0 if its capacity is unknown.
    pub(super) fn usage_with(&self, node: NodeId, bytes: u64) -> u64 {
        let Some(capacity) = self.capacity(node) else { return 0 };
        let used = u128::from(self.carried(node).bytes) + u128::from(bytes);
        let percent = (100 * used).checked_div(capacity.into());
        percent.and_then(|percent| percent.try_into().ok()).unwrap_or(u64::MAX)
    }

    /// Returns true if a node's disk would not be filling up with a replica of this partition.
    pub(super) fn has_room(&self, node: NodeId, at: usize) -> bool {
        self.usage_with(node, self.partitions[at].bytes) < USAGE_MAX_PERCENT
    }

    /// Returns the smallest replica that frees enough space, or else the largest one, with the target that stays
    /// emptiest.
    fn next_to_make_room(&self, from: NodeId, is_wanted: impl Fn(PartitionId) -> bool) -> Option<(usize, NodeId)> {
        let Carried { replicas, bytes } = self.carried(from);
        let excess = bytes.checked_sub(self.capacity(from)? / 100 * (USAGE_MAX_PERCENT - MARGIN_PERCENT))?;
        let bytes_min = bytes.checked_div(u64::from(replicas) * NEGLIGIBLE_FACTOR)?;
        let usage_max = self.usage_with(from, 0).min(100).checked_sub(MARGIN_PERCENT)?;
        let is_candidate = |at: &usize| {
            let partition = &self.partitions[*at];
            partition.nodes.contains(&from) && partition.bytes > bytes_min && is_wanted(partition.id)
        };
        let mut candidates = Vec::from_iter((0..self.partitions.len()).filter(is_candidate));
        candidates.sort_by_key(|at| (self.partitions[*at].bytes < excess, self.partitions[*at].bytes.abs_diff(excess)));
        let targets = self.nodes.values().filter(|load| load.live && load.takes_more && load.capacity.is_some());
        candidates.into_iter().find_map(|at| {
            let usages = targets.clone().map(|load| (self.usage_with(load.node, self.partitions[at].bytes), load.node));
            let (_, to) = usages.filter(|(usage, to)| *usage <= usage_max && self.may_go(at, from, *to)).min()?;
            Some((at, to))
        })
    }
}
