//! The statuses of this node's replicas, for other nodes and for local tasks. Only changed replicas are queried again.

use std::{sync::Arc, time::Instant};

use quorate_cluster_config::{PartitionId, ReplicaId};
use quorate_protocol::ReplicaRole;
use quorate_raft::{PartitionReplica, Role, Watcher};

use super::{Replicas, Slot, StartFailure, schedule::Due};
use crate::peers::ReplicaStatus;

/// The last known statuses, by replica.
#[derive(Debug)]
pub(crate) struct Statuses {
    known: Arc<Vec<ReplicaStatus>>,
    due: Due,
}

impl Default for Statuses {
    fn default() -> Self {
        Self { known: Arc::default(), due: Due::new(Watcher::Status) }
    }
}

impl Replicas {
    /// Returns the current statuses of all replicas, sorted by id. While nothing changes, the same allocation is
    /// returned.
    pub fn statuses(&self) -> Arc<Vec<ReplicaStatus>> {
        let mut statuses = self.known_statuses();
        for replica in statuses.due.take(self, Instant::now()).all() {
            renew(&mut statuses.known, replica, self.status(replica));
        }
        statuses.known.clone()
    }

    /// Returns the running replicas whose status matches.
    fn running_with(&self, is_wanted: impl Fn(&ReplicaStatus) -> bool) -> Vec<Arc<PartitionReplica>> {
        let statuses = self.statuses();
        let wanted = statuses.iter().filter(|status| is_wanted(status));
        wanted.filter_map(|status| self.running(status.replica)).collect()
    }

    /// Returns the leader replicas.
    pub(crate) fn leading(&self) -> Vec<Arc<PartitionReplica>> {
        self.running_with(|status| status.role == ReplicaRole::Leader)
    }

    /// Returns the replicas with damaged logs.
    pub(crate) fn damaged(&self) -> Vec<Arc<PartitionReplica>> {
        let mut damaged = self.running_with(|status| status.failure.is_some());
        damaged.retain(|replica| replica.raft().status().damage.is_some());
        damaged
    }

    /// Returns the replicas that have stopped for lack of disk space or file descriptors.
    pub(crate) fn out_of_space(&self) -> Vec<Arc<PartitionReplica>> {
        let mut stopped = self.running_with(|status| status.role == ReplicaRole::Failed);
        stopped.retain(|replica| replica.raft().status().storage_full);
        stopped
    }

    /// Returns the current status of a replica; `None` if it was removed.
    fn status(&self, replica: ReplicaId) -> Option<ReplicaStatus> {
        let (partition, slot) = self.held(replica)?;
        Some(ReplicaStatus { settled_offset: self.settled_offset(replica), ..status(replica, partition, &slot) })
    }
}

/// Replaces the cached status of a replica. An unchanged status is not written: the list may be shared, and a write
/// would copy all of it.
fn renew(known: &mut Arc<Vec<ReplicaStatus>>, replica: ReplicaId, now: Option<ReplicaStatus>) {
    match (known.binary_search_by_key(&replica, |known| known.replica), now) {
        (Ok(at), Some(now)) if known[at] == now => {}
        (Ok(at), Some(now)) => Arc::make_mut(known)[at] = now,
        (Ok(at), None) => _ = Arc::make_mut(known).remove(at),
        (Err(at), Some(now)) => Arc::make_mut(known).insert(at, now),
        (Err(_), None) => {}
    }
}

fn status(replica: ReplicaId, partition: PartitionId, slot: &Slot) -> ReplicaStatus {
    let idle = ReplicaStatus {
        replica,
        partition,
        role: ReplicaRole::Unknown,
        term: 0,
        leader: None,
        high_watermark: 0,
        log_end_offset: 0,
        settled_offset: 0,
        log_start_offset: 0,
        log_bytes: 0,
        failure: None,
        in_doubt: false,
    };
    match slot {
        Slot::Starting => idle,
        Slot::Refused(StartFailure { reason, in_doubt, .. }) => {
            ReplicaStatus { role: ReplicaRole::Failed, failure: Some(reason.clone()), in_doubt: *in_doubt, ..idle }
        }
        Slot::Running(replica) => {
            let status = replica.raft().status();
            let role = match status.role {
                Role::Leader => ReplicaRole::Leader,
                Role::Follower => ReplicaRole::Follower,
                Role::Learner => ReplicaRole::Learner,
                Role::Candidate => ReplicaRole::Candidate,
                Role::Stopped => ReplicaRole::Failed,
            };
            ReplicaStatus {
                role,
                term: status.term,
                leader: status.leader_node,
                high_watermark: replica.high_watermark(),
                log_end_offset: replica.log_end_offset(),
                log_start_offset: replica.log_start_offset(),
                log_bytes: replica.log_bytes(),
                failure: status.failure.or(status.damage),
                ..idle
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::TopicId;

    use super::*;

    #[test]
    fn only_a_difference_is_written() {
        let partition = PartitionId { topic: TopicId(1), index: 0 };
        let starting = |replica| Some(status(ReplicaId(replica), partition, &Slot::Starting));
        let mut known = Arc::default();
        for replica in [3, 1, 2] {
            renew(&mut known, ReplicaId(replica), starting(replica));
        }
        let before = known.clone();
        renew(&mut known, ReplicaId(2), starting(2));
        renew(&mut known, ReplicaId(4), None);
        assert!(Arc::ptr_eq(&before, &known));
        let now = ReplicaStatus { high_watermark: 7, ..known[1].clone() };
        renew(&mut known, ReplicaId(2), Some(now));
        renew(&mut known, ReplicaId(1), None);
        let ends = |statuses: &[ReplicaStatus]| -> Vec<_> {
            statuses.iter().map(|status| (status.replica.0, status.high_watermark)).collect()
        };
        assert_eq!((ends(&before), ends(&known)), (vec![(1, 0), (2, 0), (3, 0)], vec![(2, 7), (3, 0)]));
    }
}
