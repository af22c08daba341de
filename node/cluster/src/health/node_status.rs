//! The known status of a node. Copies share their memory, so a reader may keep one while the status changes.

use quorate_cluster_config::{NodeId, ReplicaId};
use quorate_metadata::Levels;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::peers::ReplicaStatus;

/// The status of a node.
#[derive(Clone, Debug)]
pub(crate) struct NodeStatus {
    pub(crate) node: NodeId,
    /// True if its free disk space is below the reserve. Its leaders then reject batches.
    pub(crate) low_on_disk: bool,
    /// The metadata levels that its build supports.
    pub(crate) levels: Levels,
    pub(crate) replicas: ReplicaStatuses,
}

/// The statuses of a node's partition replicas.
#[derive(Clone, Debug, Default)]
pub struct ReplicaStatuses {
    by_id: RedBlackTreeMapSync<ReplicaId, ReplicaStatus>,
    /// Derived from `by_id`, like `log_bytes`.
    failed: RedBlackTreeSetSync<ReplicaId>,
    log_bytes: u128,
}

impl ReplicaStatuses {
    pub(crate) fn get(&self, replica: ReplicaId) -> Option<&ReplicaStatus> {
        self.by_id.get(&replica)
    }

    /// Returns all replicas, sorted by ID.
    pub fn iter(&self) -> impl Iterator<Item = &ReplicaStatus> {
        self.by_id.values()
    }

    /// Returns the number of replicas.
    pub fn count(&self) -> usize {
        self.by_id.size()
    }

    /// Returns the replicas that have failed to start, have stopped or are damaged.
    pub(crate) fn failed(&self) -> impl Iterator<Item = &ReplicaStatus> {
        self.failed.iter().filter_map(|replica| self.get(*replica))
    }

    /// Returns the size of all logs.
    pub fn log_bytes(&self) -> u64 {
        u64::try_from(self.log_bytes).unwrap_or(u64::MAX)
    }

    /// Adds or replaces a status, and returns the previous one.
    pub(crate) fn insert(&mut self, status: ReplicaStatus) -> Option<ReplicaStatus> {
        let before = self.uncount(status.replica);
        if status.has_failed() {
            self.failed.insert_mut(status.replica);
        }
        self.log_bytes += u128::from(status.log_bytes);
        self.by_id.insert_mut(status.replica, status);
        before
    }

    pub(crate) fn remove(&mut self, replica: ReplicaId) -> Option<ReplicaStatus> {
        let before = self.uncount(replica)?;
        self.by_id.remove_mut(&replica);
        Some(before)
    }

    fn uncount(&mut self, replica: ReplicaId) -> Option<ReplicaStatus> {
        let before = self.by_id.get(&replica)?.clone();
        self.failed.remove_mut(&replica);
        self.log_bytes -= u128::from(before.log_bytes);
        Some(before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::status::tests::follower;

    #[test]
    fn the_totals_follow_the_changes_and_a_copy_does_not() {
        let totals = |statuses: &ReplicaStatuses| (statuses.count(), statuses.failed().count(), statuses.log_bytes());
        let mut statuses = ReplicaStatuses::default();
        for id in 1..=3 {
            statuses.insert(ReplicaStatus { log_bytes: 10, failure: Some("damaged".to_owned()), ..follower(id) });
        }
        let copy = statuses.clone();
        statuses.insert(ReplicaStatus { log_bytes: 5, ..follower(1) });
        statuses.remove(ReplicaId(2));
        assert_eq!([totals(&copy), totals(&statuses)], [(3, 3, 30), (2, 1, 15)]);
    }
}
