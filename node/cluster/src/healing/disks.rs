//! The space that replicas have on the nodes' disks, and the space that a rebuild must leave them.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{NodeId, PartitionId};
use quorate_metadata::{MetadataState, Placed, USAGE_MAX_PERCENT};

use crate::{
    JoinedNode,
    health::{cluster_view::ClusterView, node_status::NodeStatus},
};

/// A partition is expected to grow to its retention size, but at most by this factor. Many stay far below the default
/// size.
const GROWTH_FACTOR_MAX: u64 = 16;

/// The disk of a node that is up. Other files on it reduce its capacity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Disk {
    /// The size of its replicas, in bytes.
    pub(crate) stored: u64,
    /// The size of its replicas at which it would be full, in bytes.
    pub(crate) capacity: u64,
}

impl Disk {
    /// Returns the usage in percent, or `None` if the disk would be full even without its replicas.
    pub(super) fn usage(self) -> Option<u64> {
        self.stored.saturating_mul(100).checked_div(self.capacity)
    }
}

impl JoinedNode {
    /// Returns the disks of the nodes that are up and have reported their free space. It assumes that all have the
    /// reserve of this one.
    pub(crate) fn disks(&self, view: &ClusterView) -> BTreeMap<NodeId, Disk> {
        let disk = |status: &Arc<NodeStatus>| {
            let available = match status.node == self.identity.node {
                true => self.disk_available_bytes()?,
                false => self.peer_details.machines.read().get(&status.node)?.disk_available_bytes?,
            };
            let stored = status.replicas.log_bytes();
            let capacity = stored.saturating_add(available).saturating_sub(self.space.reserve());
            Some((status.node, Disk { stored, capacity }))
        };
        view.nodes.values().filter_map(disk).collect()
    }
}

/// Returns the space that this many bytes need on a disk that is not to fill up.
pub(super) fn with_headroom(bytes: u64) -> u64 {
    bytes.saturating_mul(100) / USAGE_MAX_PERCENT
}

/// Returns the sum of the partitions' sizes on each node.
pub(super) fn bytes_by_node(partitions: &[Placed]) -> BTreeMap<NodeId, u64> {
    let mut sums = BTreeMap::<NodeId, u64>::new();
    for placed in partitions {
        for node in &placed.nodes {
            let sum = sums.entry(*node).or_default();
            *sum = sum.saturating_add(placed.bytes);
        }
    }
    sums
}

/// Returns the partitions with the space that a rebuild sets aside for them: their size with headroom. If retention
/// keeps all disks from filling up, it must still do so afterward, and they get the size that they will grow to.
/// Otherwise retention sizes say nothing about the space that is needed. Only partitions for which `may_grow` holds get
/// more than their headroom.
pub(super) fn with_needed_space(
    state: &MetadataState,
    partitions: &[Placed],
    disks: &BTreeMap<NodeId, Disk>,
    may_grow: impl Fn(PartitionId) -> bool,
) -> Vec<Placed> {
    let grow = |placed: &Placed| {
        let limit = size_limit(state, placed).filter(|_| may_grow(placed.partition)).unwrap_or(0);
        let limit = limit.min(placed.bytes.saturating_mul(GROWTH_FACTOR_MAX));
        Placed { bytes: limit.max(placed.bytes), ..placed.clone() }
    };
    let mut grown: Vec<Placed> = partitions.iter().map(grow).collect();
    let fits = |(node, bytes): (&NodeId, &u64)| disks.get(node).is_none_or(|disk| *bytes <= disk.capacity);
    let is_bounded = bytes_by_node(&grown).iter().all(fits);
    for (grown, now) in grown.iter_mut().zip(partitions) {
        grown.bytes = with_headroom(now.bytes).max(if is_bounded { grown.bytes } else { 0 });
    }
    grown
}

/// Returns the size that retention lets the log of a partition reach. It deletes only whole segments.
fn size_limit(state: &MetadataState, placed: &Placed) -> Option<u64> {
    let config = &state.topic(placed.partition.topic)?.config;
    let options = state.topic_options(placed.partition.topic);
    let retained = config.retention_bytes.filter(|_| options.has_retention() && !options.follows_source_retention());
    let limit = if options.is_tiered() { options.local_bytes() } else { retained };
    Some(limit?.saturating_add(config.segment_bytes))
}
