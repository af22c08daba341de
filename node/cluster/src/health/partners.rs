//! The nodes that this one pings and polls all the time. In a large cluster, doing so for all would cost each node in
//! proportion to the size of the cluster.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use quorate_cluster_config::NodeId;
use quorate_raft::Members;

/// In a cluster with up to this many nodes, all are partners.
const SMALL_CLUSTER_MAX: usize = 12;

/// For each node, the number of local replicas in whose Raft group it has a voter.
#[derive(Debug, Default)]
pub(crate) struct SharedGroups(Mutex<BTreeMap<NodeId, usize>>);

impl SharedGroups {
    /// Records that the voters of a local replica's group have changed. A replica that does not run has none.
    pub(crate) fn replace(&self, before: &Members, now: &Members) {
        if before == now {
            return;
        }
        let mut counts = self.0.lock();
        for node in now.values() {
            *counts.entry(*node).or_default() += 1;
        }
        for node in before.values() {
            counts.entry(*node).and_modify(|count| *count -= 1);
        }
        counts.retain(|_, count| *count > 0);
    }

    /// Returns a test for the partners of node `us`, in a cluster with this many nodes: those with which it may have to
    /// elect a leader. The metadata leader is a partner of all, so it learns of every failure at once, and its pings
    /// tell the others.
    pub(crate) fn partners(
        &self,
        us: NodeId,
        metadata_leader: Option<NodeId>,
        nodes: usize,
    ) -> impl Fn(NodeId) -> bool {
        let are_all = nodes <= SMALL_CLUSTER_MAX || metadata_leader == Some(us);
        move |node| are_all || metadata_leader == Some(node) || self.0.lock().contains_key(&node)
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::ReplicaId;

    use super::*;

    #[test]
    fn a_node_counts_until_its_last_voter_has_left() {
        let voters = |nodes: &[u64]| Members::from_iter(nodes.iter().map(|node| (ReplicaId(*node), NodeId(*node))));
        let groups = SharedGroups::default();
        let after = |before, now| {
            groups.replace(&voters(before), &voters(now));
            let is_partner = groups.partners(NodeId(1), None, SMALL_CLUSTER_MAX + 1);
            Vec::from_iter((1..=4).filter(|node| is_partner(NodeId(*node))))
        };
        assert_eq!(after(&[], &[1, 2]), [1, 2]);
        assert_eq!(after(&[], &[1, 2, 3]), [1, 2, 3]);
        assert_eq!(after(&[1, 2, 3], &[1, 4]), [1, 2, 4]);
        assert_eq!(after(&[1, 2], &[]), [1, 4]);
    }

    #[test]
    fn the_metadata_leader_is_a_partner_of_all_and_so_is_each_node_of_a_small_cluster() {
        let groups = SharedGroups::default();
        let is_partner = |leader, nodes| groups.partners(NodeId(1), Some(NodeId(leader)), nodes)(NodeId(2));
        assert_eq!([1, 2, 3].map(|leader| is_partner(leader, SMALL_CLUSTER_MAX + 1)), [true, true, false]);
        assert!(is_partner(3, SMALL_CLUSTER_MAX));
    }
}
