//! The statuses of this node's replicas, for other nodes and for local tasks. Only changed replicas are queried again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Instant,
};

use parking_lot::MutexGuard;
use quorate_cluster_config::{PartitionId, ReplicaId, TopicId};
use quorate_protocol::ReplicaRole;
use quorate_raft::{PartitionReplica, Role, Watcher};

use super::{Replicas, Slot, StartFailure, schedule::Due};
use crate::{
    health::{node_status::ReplicaStatuses, status_log::StatusLog},
    peers::{ReplicaStatus, shortened, status::REASON_BYTES_MAX},
};

/// The last known statuses, and indexes that save the background tasks from visiting every replica.
#[derive(Debug)]
pub(crate) struct Statuses {
    log: StatusLog,
    due: Due,
    /// Omits the topics without a leader on this node.
    led: BTreeMap<TopicId, LedSize>,
    /// The leaders that have open transactions.
    in_transactions: BTreeSet<ReplicaId>,
    /// The leaders that have learners.
    with_learners: BTreeSet<ReplicaId>,
}

/// The size of the partitions of a topic that this node leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LedSize {
    /// The number of these partitions.
    pub partitions: usize,
    /// Their retained records.
    pub records: u64,
    /// The size of their logs, in bytes.
    pub bytes: u64,
}

impl Default for Statuses {
    fn default() -> Self {
        Self {
            log: StatusLog::new(),
            due: Due::new(Watcher::Status),
            led: BTreeMap::new(),
            in_transactions: BTreeSet::new(),
            with_learners: BTreeSet::new(),
        }
    }
}

impl Statuses {
    /// Replaces the status of a replica by a different one. Returns the previous one.
    fn set(&mut self, replica: ReplicaId, status: Option<ReplicaStatus>) -> Option<ReplicaStatus> {
        let leads = |status: &&ReplicaStatus| status.role == ReplicaRole::Leader;
        let records = |status: &ReplicaStatus| status.high_watermark.saturating_sub(status.log_start_offset);
        if let Some(leader) = status.as_ref().filter(leads) {
            let size = self.led.entry(leader.partition.topic).or_default();
            size.partitions += 1;
            size.records = size.records.wrapping_add(records(leader));
            size.bytes += leader.log_bytes;
        }
        let before = self.log.set(replica, status);
        if let Some(leader) = before.as_ref().filter(leads) {
            let size = self.led.entry(leader.partition.topic).or_default();
            size.partitions -= 1;
            size.records = size.records.wrapping_sub(records(leader));
            size.bytes -= leader.log_bytes;
            if size.partitions == 0 {
                self.led.remove(&leader.partition.topic);
            }
        }
        before
    }
}

impl Replicas {
    /// Returns the current statuses of all replicas.
    pub fn statuses(&self) -> ReplicaStatuses {
        self.with_status_log(|log| log.replicas().clone())
    }

    /// Reads the current statuses, with their changes.
    pub(crate) fn with_status_log<T>(&self, read: impl FnOnce(&StatusLog) -> T) -> T {
        read(&self.current_statuses().log)
    }

    /// Returns the size of the partitions that this node leads, by topic.
    pub fn led_sizes(&self) -> BTreeMap<TopicId, LedSize> {
        self.current_statuses().led.clone()
    }

    /// Returns the leader replicas that have open transactions.
    pub fn in_transactions(&self) -> Vec<Arc<PartitionReplica>> {
        self.current_statuses().in_transactions.iter().filter_map(|replica| self.running(*replica)).collect()
    }

    /// Returns the leader replicas that have learners.
    pub(crate) fn with_learners(&self) -> Vec<Arc<PartitionReplica>> {
        self.current_statuses().with_learners.iter().filter_map(|replica| self.running(*replica)).collect()
    }

    fn current_statuses(&self) -> MutexGuard<'_, Statuses> {
        let mut statuses = self.known_statuses();
        for replica in statuses.due.take(self, Instant::now()).all() {
            let status = self.status(replica);
            let leads = status.as_ref().is_some_and(|status| status.role == ReplicaRole::Leader);
            let leader = leads.then(|| self.running(replica)).flatten();
            let has_transactions = leader.as_ref().is_some_and(|leader| !leader.open_transactions().is_empty());
            let has_learners = leader.is_some_and(|leader| !leader.raft().members().learners.is_empty());
            set_member(&mut statuses.in_transactions, replica, has_transactions);
            set_member(&mut statuses.with_learners, replica, has_learners);
            if statuses.log.replicas().get(replica) != status.as_ref() {
                let before = statuses.set(replica, status);
                self.partition_changes.note(before.as_ref(), statuses.log.replicas().get(replica));
            }
        }
        statuses
    }

    /// Returns the leader replicas.
    pub(crate) fn leading(&self) -> Vec<Arc<PartitionReplica>> {
        let statuses = self.statuses();
        let leaders = statuses.iter().filter(|status| status.role == ReplicaRole::Leader);
        leaders.filter_map(|status| self.running(status.replica)).collect()
    }

    /// Returns the replicas that have stopped or are damaged.
    fn failed(&self) -> Vec<Arc<PartitionReplica>> {
        self.statuses().failed().filter_map(|status| self.running(status.replica)).collect()
    }

    /// Returns the replicas with damaged logs.
    pub(crate) fn damaged(&self) -> Vec<Arc<PartitionReplica>> {
        let mut damaged = self.failed();
        damaged.retain(|replica| replica.raft().status().damage.is_some());
        damaged
    }

    /// Returns the replicas that have stopped for lack of disk space or file descriptors.
    pub(crate) fn out_of_space(&self) -> Vec<Arc<PartitionReplica>> {
        let mut stopped = self.failed();
        stopped.retain(|replica| {
            let status = replica.raft().status();
            status.role == Role::Stopped && status.storage_full
        });
        stopped
    }

    /// Returns the current status of a replica; `None` if it was removed.
    fn status(&self, replica: ReplicaId) -> Option<ReplicaStatus> {
        let (partition, slot) = self.held(replica)?;
        Some(ReplicaStatus { settled_offset: self.settled_offset(replica), ..status(replica, partition, &slot) })
    }
}

fn set_member(set: &mut BTreeSet<ReplicaId>, replica: ReplicaId, is_member: bool) {
    if is_member {
        set.insert(replica);
    } else {
        set.remove(&replica);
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
            let failure = Some(shortened(reason, REASON_BYTES_MAX));
            ReplicaStatus { role: ReplicaRole::Failed, failure, in_doubt: *in_doubt, ..idle }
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
                failure: status.failure.or(status.damage).map(|reason| shortened(&reason, REASON_BYTES_MAX)),
                ..idle
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::status::tests::follower;

    #[test]
    fn the_size_of_a_topic_counts_only_its_current_leaders() {
        let leader = |id, high_watermark| ReplicaStatus {
            role: ReplicaRole::Leader,
            log_start_offset: 2,
            high_watermark,
            log_bytes: 100,
            ..follower(id)
        };
        let mut statuses = Statuses::default();
        for status in [leader(1, 5), leader(2, 5), leader(3, 5), leader(1, 9), follower(3)] {
            statuses.set(status.replica, Some(status));
        }
        assert_eq!(statuses.led, BTreeMap::from([(TopicId(1), LedSize { partitions: 2, records: 10, bytes: 200 })]));
        statuses.set(ReplicaId(1), None);
        statuses.set(ReplicaId(2), None);
        assert_eq!(statuses.led, BTreeMap::new());
    }
}
