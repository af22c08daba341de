//! The last status and the last report of each other node.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, RwLock};
use quorate_cluster_config::{NodeId, PartitionId, ReplicaId};
use quorate_metadata::MetadataState;
use tokio::time::Instant;

use super::{
    cluster_view::newest_leader,
    node_status::{NodeStatus, ReplicaStatuses},
    partition_changes::PartitionChanges,
};
use crate::peers::{Delays, LeaderHint, NodeReport, Removed, StatusChanges, StatusMessage, VersionedStatus};

/// The time without a response after which a node counts as down.
const DOWN_AFTER: Duration = Duration::from_secs(2);
/// The round trips that are added to it, so that a broken connection can be replaced in time.
const DOWN_ROUND_TRIPS: u32 = 4;

/// The last status of another node.
#[derive(Debug)]
struct LastStatus {
    /// The time at which it arrived, or at which the node last reported no change.
    at: Instant,
    /// The time at which that response was requested.
    requested: Instant,
    /// The time at which the node counts as down, unless it responds again.
    down_at: Instant,
    /// The version of the last response, and that of the last one with all offsets.
    version: u64,
    version_with_offsets: u64,
    status: Arc<NodeStatus>,
}

impl LastStatus {
    fn is_up(&self) -> bool {
        Instant::now() < self.down_at
    }
}

/// The last report of another node.
#[derive(Clone, Debug)]
pub(crate) struct Reported {
    /// The time at which it was requested.
    pub(crate) requested: Instant,
    /// The time at which it arrived.
    pub(crate) received: Instant,
    pub(crate) report: Arc<NodeReport>,
}

/// The last status and report of each other node, and when they arrived.
#[derive(Debug, Default)]
pub struct PeerStatusTable {
    statuses: RwLock<BTreeMap<NodeId, LastStatus>>,
    changes: Arc<PartitionChanges>,
    reports: RwLock<BTreeMap<NodeId, Reported>>,
    /// The nodes that have announced a change since their last poll.
    announced: Mutex<BTreeSet<NodeId>>,
    delays: Arc<Delays>,
}

impl PeerStatusTable {
    pub(crate) fn new(delays: Arc<Delays>, changes: Arc<PartitionChanges>) -> Self {
        Self { delays, changes, ..Self::default() }
    }

    fn down_after(&self, node: NodeId) -> Duration {
        self.delays.with_round_trips_to(node, DOWN_AFTER, DOWN_ROUND_TRIPS)
    }

    /// Returns true if the node has responded to a status request recently.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.read().get(&node).is_some_and(LastStatus::is_up)
    }

    /// Keeps a node up although it is not polled now.
    pub(crate) fn skip_poll(&self, node: NodeId) {
        let down_at = Instant::now() + self.down_after(node);
        self.statuses.write().entry(node).and_modify(|last| last.down_at = down_at);
    }

    /// Records that a node has announced a change of its state.
    pub(crate) fn announce(&self, node: NodeId) {
        // An unknown node is polled anyway.
        if self.read().contains_key(&node) {
            self.announced.lock().insert(node);
        }
    }

    /// Returns true once after each announcement.
    pub(crate) fn take_announcement(&self, node: NodeId) -> bool {
        self.announced.lock().remove(&node)
    }

    /// Reads a node's last status and the time at which it was requested.
    pub(crate) fn with_status<T>(&self, node: NodeId, read: impl FnOnce(Instant, &NodeStatus) -> T) -> Option<T> {
        self.read().get(&node).map(|last| read(last.requested, &last.status))
    }

    /// Returns the time of a node's last status response.
    pub(crate) fn last_heard(&self, node: NodeId) -> Option<Instant> {
        self.read().get(&node).map(|last| last.at)
    }

    /// Returns the nodes that are up and report that their disks are nearly full.
    pub fn low_on_disk(&self) -> Vec<NodeId> {
        let statuses = self.read();
        let low = statuses.iter().filter(|(_, last)| last.status.low_on_disk && last.is_up());
        low.map(|(node, _)| *node).collect()
    }

    /// Returns the newest leader of a partition, as reported by the nodes that are up.
    pub(crate) fn leader(&self, state: &MetadataState, partition: PartitionId) -> LeaderHint {
        let statuses = self.read();
        let up = |node: NodeId| statuses.get(&node).filter(|last| last.is_up());
        let replicas = state.assignments(partition);
        let replicas = replicas.filter_map(|at| Some((at.node, up(at.node)?.status.replicas.get(at.replica)?)));
        newest_leader(replicas, |node| up(node).is_some())
    }

    /// Returns the last statuses of the nodes that are up.
    pub(crate) fn up(&self) -> BTreeMap<NodeId, Arc<NodeStatus>> {
        let now = Instant::now();
        self.read()
            .iter()
            .filter(|(_, last)| now < last.down_at)
            .map(|(node, last)| (*node, last.status.clone()))
            .collect()
    }

    /// Returns the last reports of the nodes that are up. Nodes of older builds send none.
    pub(crate) fn reports(&self) -> BTreeMap<NodeId, Reported> {
        let mut reports = self.reports.read().clone();
        reports.retain(|node, reported| {
            let outdated_at = reported.received + self.down_after(*node);
            self.read().get(node).is_some_and(|last| last.is_up() && last.at < outdated_at)
        });
        reports
    }

    pub(crate) fn take_report(&self, node: NodeId, reported: Reported) {
        self.reports.write().insert(node, reported);
    }

    /// Returns the version after which a poll asks for changes.
    pub(crate) fn version(&self, node: NodeId, with_offsets: bool) -> Option<u64> {
        self.read().get(&node).map(|last| if with_offsets { last.version_with_offsets } else { last.version })
    }

    fn read(&self) -> parking_lot::RwLockReadGuard<'_, BTreeMap<NodeId, LastStatus>> {
        self.statuses.read()
    }

    /// Saves the response of an older build: either all statuses, or a confirmation that the last ones are unchanged.
    pub(crate) fn take_whole(&self, node: NodeId, requested: Instant, response: VersionedStatus) {
        let VersionedStatus { version, status } = response;
        let unchanged = || {
            let statuses = self.read();
            let NodeStatus { low_on_disk, levels, .. } =
                *statuses.get(&node).filter(|last| last.version == version)?.status;
            let status = StatusMessage { node, low_on_disk, levels, replicas: Vec::new() };
            Some(StatusChanges { version, status, removed: Removed::Listed(Vec::new()) })
        };
        let whole = status.map(|status| StatusChanges { version, status, removed: Removed::AllOthers });
        if let Some(changes) = whole.or_else(unchanged) {
            self.take(node, requested, changes, true);
        }
    }

    /// Saves a node's response to a request for changes. The requests to one node must not overlap. Returns true if a
    /// replica is new, or has changed in more than offsets and sizes.
    pub(crate) fn take(&self, node: NodeId, requested: Instant, changes: StatusChanges, with_offsets: bool) -> bool {
        let StatusChanges { version, status: message, removed } = changes;
        if message.node != node {
            return false;
        }
        let at = Instant::now();
        let down_at = at + self.down_after(node);
        let mut statuses = self.statuses.write();
        let last = statuses.remove(&node);
        let is_complete = with_offsets || removed == Removed::AllOthers;
        let version_with_offsets =
            last.as_ref().filter(|_| !is_complete).map_or(version, |last| last.version_with_offsets);
        // The previous status is dropped first, so that its memory is changed in place unless a reader has it.
        let mut replicas = last.map(|last| last.status.replicas.clone()).unwrap_or_default();
        let removed = match removed {
            Removed::Listed(removed) => removed,
            Removed::AllOthers => missing(&replicas, &message),
        };
        for replica in removed {
            self.changes.note(replicas.remove(replica).as_ref(), None);
        }
        let mut has_new_states = false;
        for status in message.replicas {
            let before = replicas.get(status.replica);
            has_new_states |= before.is_none_or(|before| !before.has_same_state(&status));
            if before != Some(&status) {
                // A reader that takes this note waits for the lock before it sees any status.
                self.changes.note(before, Some(&status));
                replicas.insert(status);
            }
        }
        let status = Arc::new(NodeStatus { node, low_on_disk: message.low_on_disk, levels: message.levels, replicas });
        statuses.insert(node, LastStatus { at, requested, down_at, version, version_with_offsets, status });
        has_new_states
    }
}

/// Returns the known replicas that a message with all replicas lacks.
fn missing(known: &ReplicaStatuses, all: &StatusMessage) -> Vec<ReplicaId> {
    let is_missing = |replica: &ReplicaId| all.replicas.binary_search_by_key(replica, |status| status.replica).is_err();
    known.iter().map(|status| status.replica).filter(is_missing).collect()
}
