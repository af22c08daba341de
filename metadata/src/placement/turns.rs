//! The order in which equally loaded nodes get the replicas of new partitions.
//!
//! With one order, the same nodes would always share partitions, and a failed node's load would fall on only two
//! others. With a random order, any two failures would stop some partition. A few orders, used in turn, give each node
//! about six partners at a replication factor of 3.

use std::collections::BTreeMap;

use super::NodeLoad;

/// The nodes in a table with one column per replica. A row is the nodes of a partition. In each turn, another column,
/// or none, is shifted by one row.
#[derive(Debug)]
pub(super) struct Turns {
    /// The position of each node in the table, counted along its rows.
    positions: Vec<usize>,
    columns: usize,
}

impl Turns {
    pub(super) fn new(nodes: &[NodeLoad], replication_factor: usize) -> Self {
        // The racks alternate, so that a row has different ones.
        let mut by_domain = BTreeMap::<_, Vec<usize>>::new();
        let mut order = Vec::with_capacity(nodes.len());
        for (at, load) in nodes.iter().enumerate() {
            let members = by_domain.entry(load.domain()).or_default();
            members.push(at);
            order.push((members.len(), members[0], at));
        }
        order.sort_unstable();
        let mut positions = vec![0; nodes.len()];
        for (position, (.., at)) in order.into_iter().enumerate() {
            positions[at] = position;
        }
        Self { positions, columns: replication_factor }
    }

    /// Returns the rank of the node with this index, when the emptiest node has `fewest` replicas. A turn lasts until
    /// each node of a row has become a leader.
    pub(super) fn rank(&self, at: usize, fewest: u32) -> usize {
        let turn = fewest as usize / self.columns % (self.columns + 1);
        let column = self.positions[at] % self.columns;
        let row = self.positions[at] / self.columns + usize::from(column + 1 == turn);
        row % self.positions.len().div_ceil(self.columns) * self.columns + column
    }
}
