//! The last status and the last report of each other node.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{
            AtomicU64,
            Ordering::{Acquire, Release},
        },
    },
    time::Duration,
};

use parking_lot::RwLock;
use quorate_cluster_config::{NodeId, PartitionId, ReplicaId};
use quorate_protocol::ReplicaRole;
use tokio::time::Instant;

use crate::peers::{Delays, LeaderHint, NodeReport, NodeStatus, ReplicaStatus, VersionedStatus};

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
    version: u64,
    status: Arc<NodeStatus>,
    /// The places of its replicas, sorted by partition. After a leader change, clients ask for all of them at once.
    by_partition: OnceLock<Vec<(PartitionId, usize)>>,
}

impl LastStatus {
    fn is_up(&self) -> bool {
        Instant::now() < self.down_at
    }

    fn replicas_of(&self, partition: PartitionId) -> impl Iterator<Item = &ReplicaStatus> {
        let places = self.by_partition.get_or_init(|| {
            let mut places: Vec<_> = self.status.replicas.iter().map(|replica| replica.partition).zip(0..).collect();
            places.sort_unstable();
            places
        });
        let places = &places[places.partition_point(|(of, _)| *of < partition)..];
        places.iter().take_while(move |(of, _)| *of == partition).map(|(_, at)| &self.status.replicas[*at])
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
    /// The number of times that a node has reported a change in the replicas that it leads.
    elected: AtomicU64,
    reports: RwLock<BTreeMap<NodeId, Reported>>,
    delays: Arc<Delays>,
}

impl PeerStatusTable {
    pub(crate) fn new(delays: Arc<Delays>) -> Self {
        Self { delays, ..Self::default() }
    }

    fn down_after(&self, node: NodeId) -> Duration {
        self.delays.with_round_trips_to(node, DOWN_AFTER, DOWN_ROUND_TRIPS)
    }

    /// Returns true if the node has responded to a status request recently.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.read().get(&node).is_some_and(LastStatus::is_up)
    }

    /// Reads a node's last status and the time at which it was requested.
    pub(crate) fn with_status<T>(&self, node: NodeId, read: impl FnOnce(Instant, &NodeStatus) -> T) -> Option<T> {
        self.read().get(&node).map(|last| read(last.requested, &last.status))
    }

    /// Returns a counter that changes whenever a node reports that it leads different partitions, or in another term.
    pub(crate) fn elected(&self) -> u64 {
        self.elected.load(Acquire)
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
    pub fn leader(&self, partition: PartitionId) -> LeaderHint {
        let statuses = self.read();
        let up = || statuses.values().filter(|last| last.is_up());
        let replicas = up().flat_map(|last| last.replicas_of(partition).map(|replica| (last.status.node, replica)));
        let hints = replicas.filter_map(|(node, replica)| {
            let node = if replica.role == ReplicaRole::Leader { Some(node) } else { replica.leader };
            node.filter(|leader| up().any(|last| last.status.node == *leader)).map(|node| (replica.term, node))
        });
        hints.max().map(|(epoch, node)| LeaderHint { epoch, node: Some(node) }).unwrap_or_default()
    }

    /// Returns the last statuses of the nodes that are up.
    pub fn up(&self) -> Vec<Arc<NodeStatus>> {
        self.read().values().filter(|last| last.is_up()).map(|last| last.status.clone()).collect()
    }

    /// Returns the last reports of the nodes that are up. Nodes of older builds send none.
    pub(crate) fn reports(&self) -> BTreeMap<NodeId, Reported> {
        let mut reports = self.reports.read().clone();
        reports.retain(|node, reported| self.is_up(*node) && reported.received.elapsed() < self.down_after(*node));
        reports
    }

    pub(crate) fn take_report(&self, node: NodeId, reported: Reported) {
        self.reports.write().insert(node, reported);
    }

    pub(crate) fn version(&self, node: NodeId) -> Option<u64> {
        self.read().get(&node).map(|last| last.version)
    }

    fn read(&self) -> parking_lot::RwLockReadGuard<'_, BTreeMap<NodeId, LastStatus>> {
        self.statuses.read()
    }

    /// Saves a node's response: either a new status, or a confirmation that the last one is unchanged.
    pub(crate) fn take(&self, node: NodeId, requested: Instant, response: VersionedStatus) {
        let at = Instant::now();
        let down_at = at + self.down_after(node);
        let version = response.version;
        let mut statuses = self.statuses.write();
        match response.status {
            Some(status) if status.node == node => {
                let status = Arc::new(status);
                let by_partition = OnceLock::new();
                let last = LastStatus { at, requested, down_at, version, status: status.clone(), by_partition };
                let before = statuses.insert(node, last);
                if before.is_none_or(|before| !leaders(&before.status).eq(leaders(&status))) {
                    self.elected.fetch_add(1, Release);
                }
            }
            Some(_) => {}
            None => {
                if let Some(last) = statuses.get_mut(&node).filter(|last| last.version == version) {
                    last.at = at;
                    last.requested = requested;
                    last.down_at = down_at;
                }
            }
        }
    }
}

/// Returns the leader replicas, with their terms.
fn leaders(status: &NodeStatus) -> impl Iterator<Item = (ReplicaId, u64)> {
    let leaders = status.replicas.iter().filter(|replica| replica.role == ReplicaRole::Leader);
    leaders.map(|leader| (leader.replica, leader.term))
}
