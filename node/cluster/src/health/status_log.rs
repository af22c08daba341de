//! The statuses of this node's replicas, with the order of their changes. A caller that knows an earlier version gets
//! only the changes since then. The node keeps no state for each caller.

use std::collections::{BTreeMap, VecDeque};

use quorate_cluster_config::{PartitionId, ReplicaId};

use super::node_status::ReplicaStatuses;
use crate::peers::{Removed, ReplicaStatus};

/// The number of removals that are remembered. A caller that has missed more gets all statuses.
const REMOVALS_MAX: usize = 4_096;

/// The statuses, and the last change of each.
#[derive(Debug)]
pub(crate) struct StatusLog {
    replicas: ReplicaStatuses,
    /// Each change raises it by one. It starts at a random number, so that a version from before a restart is not
    /// mistaken for a current one.
    version: u64,
    /// The version of the last change of more than offsets and sizes.
    state_version: u64,
    /// All changes after this version are known.
    oldest: u64,
    /// The last change of each replica, by version.
    changes: BTreeMap<u64, Change>,
    /// The keys of `changes`.
    versions: BTreeMap<ReplicaId, u64>,
    /// With their versions, oldest first.
    removals: VecDeque<(u64, ReplicaId)>,
}

#[derive(Clone, Copy, Debug)]
struct Change {
    replica: ReplicaId,
    partition: PartitionId,
    /// The version of the replica's last change of more than offsets and sizes.
    state_version: u64,
}

impl StatusLog {
    pub(crate) fn new() -> Self {
        // The free bits leave room for any number of changes, and for a flag.
        let version = rand::random::<u64>() >> 2;
        Self {
            replicas: ReplicaStatuses::default(),
            version,
            state_version: version,
            oldest: version,
            changes: BTreeMap::new(),
            versions: BTreeMap::new(),
            removals: VecDeque::new(),
        }
    }

    pub(crate) fn replicas(&self) -> &ReplicaStatuses {
        &self.replicas
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn state_version(&self) -> u64 {
        self.state_version
    }

    /// Replaces the status of a replica by a different one, or removes it. Returns the previous one.
    pub(crate) fn set(&mut self, replica: ReplicaId, status: Option<ReplicaStatus>) -> Option<ReplicaStatus> {
        self.version += 1;
        let last = self.versions.remove(&replica).and_then(|version| self.changes.remove(&version));
        let Some(status) = status else {
            self.state_version = self.version;
            self.removals.push_back((self.version, replica));
            if self.removals.len() > REMOVALS_MAX {
                self.oldest = self.removals.pop_front().map_or(self.oldest, |(version, _)| version);
            }
            return self.replicas.remove(replica);
        };
        let has_same_state = self.replicas.get(replica).is_some_and(|before| before.has_same_state(&status));
        let state_version = last.filter(|_| has_same_state).map_or(self.version, |last| last.state_version);
        self.state_version = self.state_version.max(state_version);
        self.changes.insert(self.version, Change { replica, partition: status.partition, state_version });
        self.versions.insert(replica, self.version);
        self.replicas.insert(status)
    }

    /// Returns the changes after a version. Those of only offsets and sizes are included if `wants_offsets` holds.
    pub(crate) fn since(
        &self,
        known: Option<u64>,
        wants_offsets: impl Fn(PartitionId) -> bool,
    ) -> (Vec<ReplicaStatus>, Removed) {
        let Some(known) = known.filter(|known| (self.oldest..=self.version).contains(known)) else {
            return (self.replicas.iter().cloned().collect(), Removed::AllOthers);
        };
        let changed = self.changes.range(known + 1..).filter_map(|(_, change)| {
            let status = || self.replicas.get(change.replica).cloned();
            match wants_offsets(change.partition) {
                true => status(),
                // The caller has older offsets of the other replicas, which would seem to lag behind this one.
                false if change.state_version > known => Some(ReplicaStatus { settled_offset: 0, ..status()? }),
                false => None,
            }
        });
        let removed = self.removals.iter().rev().take_while(|(version, _)| *version > known);
        (changed.collect(), Removed::Listed(removed.map(|(_, replica)| *replica).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::status::tests::follower;

    fn log_of(replicas: u32) -> StatusLog {
        let mut log = StatusLog::new();
        for status in (0..replicas).map(follower) {
            log.set(status.replica, Some(status));
        }
        log
    }

    #[test]
    fn a_caller_gets_each_change_once_and_offsets_only_if_it_wants_them() {
        let mut log = log_of(100);
        let known = Some(log.version());
        let written = |id| ReplicaStatus { log_end_offset: 9, settled_offset: 7, ..follower(id) };
        for status in [written(1), written(2), ReplicaStatus { term: 2, ..follower(3) }] {
            log.set(status.replica, Some(status));
        }
        let elected = ReplicaStatus { term: 2, ..written(3) };
        log.set(elected.replica, Some(elected.clone()));
        log.set(ReplicaId(4), None);
        let removed = || Removed::Listed(vec![ReplicaId(4)]);
        assert_eq!(log.since(known, |_| true), (vec![written(1), written(2), elected.clone()], removed()));
        let without_settled = ReplicaStatus { settled_offset: 0, ..elected };
        assert_eq!(log.since(known, |partition| partition.index == 2), (vec![written(2), without_settled], removed()));
        assert_eq!(log.since(Some(log.version()), |_| true), (Vec::new(), Removed::Listed(Vec::new())));
    }

    #[test]
    fn a_caller_with_an_unknown_or_forgotten_version_gets_everything() {
        let mut log = log_of(REMOVALS_MAX as u32 + 3);
        let first = log.version();
        for id in 0..=REMOVALS_MAX as u64 {
            log.set(ReplicaId(id), None);
        }
        for known in [None, Some(first), Some(log.version() + 1), Some(StatusLog::new().version())] {
            let (statuses, removed) = log.since(known, |_| false);
            assert_eq!((statuses.len(), removed), (2, Removed::AllOthers));
        }
        assert!(matches!(log.since(Some(first + 1), |_| false).1, Removed::Listed(all) if all.len() == REMOVALS_MAX));
    }
}
