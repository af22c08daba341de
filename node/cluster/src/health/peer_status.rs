//! The last status and the last report of each other node.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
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

use crate::peers::{LeaderHint, NodeReport, NodeStatus, VersionedStatus};

/// A node that was silent for so long counts as down.
const DOWN_AFTER: Duration = Duration::from_secs(2);

/// The last status of another node.
#[derive(Debug)]
struct Said {
    /// When it came, or when the node last reported no change.
    at: Instant,
    version: u64,
    status: Arc<NodeStatus>,
}

impl Said {
    fn is_up(&self) -> bool {
        self.at.elapsed() < DOWN_AFTER
    }
}

/// The last report of another node.
#[derive(Clone, Debug)]
pub(crate) struct Reported {
    /// When it was asked for.
    pub(crate) asked: Instant,
    /// When it came.
    pub(crate) came: Instant,
    pub(crate) report: Arc<NodeReport>,
}

/// The last status and report of each other node, and when they came.
#[derive(Debug, Default)]
pub struct PeerStatusTable {
    said: RwLock<BTreeMap<NodeId, Said>>,
    /// How often a node has reported other leaders than before.
    elected: AtomicU64,
    reports: RwLock<BTreeMap<NodeId, Reported>>,
}

impl PeerStatusTable {
    pub fn is_up(&self, node: NodeId) -> bool {
        self.read().get(&node).is_some_and(Said::is_up)
    }

    /// Reads when a node's last status came, and the status.
    pub(crate) fn said<T>(&self, node: NodeId, look: impl FnOnce(Instant, &NodeStatus) -> T) -> Option<T> {
        self.read().get(&node).map(|said| look(said.at, &said.status))
    }

    /// Changes whenever a node reports that it leads other partitions than before, or in another term.
    pub(crate) fn elected(&self) -> u64 {
        self.elected.load(Acquire)
    }

    /// When a node was last heard.
    pub(crate) fn last_heard(&self, node: NodeId) -> Option<Instant> {
        self.read().get(&node).map(|said| said.at)
    }

    /// The nodes that are up and report that their disks are nearly full.
    pub fn low_on_disk(&self) -> Vec<NodeId> {
        let board = self.read();
        let low = board.iter().filter(|(_, said)| said.status.low_on_disk && said.is_up());
        low.map(|(node, _)| *node).collect()
    }

    /// The newest leader of a partition that any node now up has reported.
    pub fn leader(&self, partition: PartitionId) -> LeaderHint {
        let board = self.read();
        let up = || board.values().filter(|said| said.is_up()).map(|said| &said.status);
        let replicas = up().flat_map(|status| status.replicas.iter().map(|replica| (status.node, replica)));
        let hints = replicas.filter(|(_, replica)| replica.partition == partition).filter_map(|(node, replica)| {
            let node = if replica.role == ReplicaRole::Leader { Some(node) } else { replica.leader };
            node.filter(|leader| up().any(|status| status.node == *leader)).map(|node| (replica.term, node))
        });
        hints.max().map(|(epoch, node)| LeaderHint { epoch, node: Some(node) }).unwrap_or_default()
    }

    /// The last statuses of the nodes now up.
    pub fn up(&self) -> Vec<Arc<NodeStatus>> {
        self.read().values().filter(|said| said.is_up()).map(|said| said.status.clone()).collect()
    }

    /// The last reports of the nodes now up. Nodes of older builds make none.
    pub(crate) fn reports(&self) -> BTreeMap<NodeId, Reported> {
        let mut reports = self.reports.read().clone();
        reports.retain(|node, reported| self.is_up(*node) && reported.came.elapsed() < DOWN_AFTER);
        reports
    }

    pub(crate) fn take_report(&self, node: NodeId, reported: Reported) {
        self.reports.write().insert(node, reported);
    }

    pub(crate) fn version(&self, node: NodeId) -> Option<u64> {
        self.read().get(&node).map(|said| said.version)
    }

    fn read(&self) -> parking_lot::RwLockReadGuard<'_, BTreeMap<NodeId, Said>> {
        self.said.read()
    }

    /// Saves the answer of a node: a new status, or that the last one has not changed.
    pub(crate) fn take(&self, node: NodeId, answer: VersionedStatus) {
        let (at, version) = (Instant::now(), answer.version);
        let mut board = self.said.write();
        match answer.status {
            Some(status) if status.node == node => {
                let status = Arc::new(status);
                let before = board.insert(node, Said { at, version, status: status.clone() });
                if before.is_none_or(|before| !leaders(&before.status).eq(leaders(&status))) {
                    self.elected.fetch_add(1, Release);
                }
            }
            Some(_) => {}
            None => {
                if let Some(said) = board.get_mut(&node).filter(|said| said.version == version) {
                    said.at = at;
                }
            }
        }
    }
}

/// The replicas that lead, with their terms.
fn leaders(status: &NodeStatus) -> impl Iterator<Item = (ReplicaId, u64)> {
    let leaders = status.replicas.iter().filter(|replica| replica.role == ReplicaRole::Leader);
    leaders.map(|leader| (leader.replica, leader.term))
}
