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

use futures::future::join_all;
use parking_lot::RwLock;
use quorate_cluster_config::{NodeId, PartitionId, ReplicaId};
use quorate_protocol::ReplicaRole;
use tokio::time::Instant;

use crate::{
    cluster::{Member, every},
    peers::{LeaderHint, Listeners, NodeReport, NodeStatus, PeerCalls, VersionedStatus, within},
};

/// The versions of the peer protocol from which on nodes report, tell their listeners, and tell of their machine.
const REPORTS_SINCE: u16 = 8;
const LISTENERS_SINCE: u16 = 9;
const MACHINE_SINCE: u16 = 12;
/// How often every other node is asked.
const INTERVAL: Duration = Duration::from_millis(500);
/// How long a node may take to answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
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
pub(crate) struct Board {
    said: RwLock<BTreeMap<NodeId, Said>>,
    /// How often a node has reported other leaders than before.
    elected: AtomicU64,
    reports: RwLock<BTreeMap<NodeId, Reported>>,
}

impl Board {
    pub(crate) fn is_up(&self, node: NodeId) -> bool {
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
    pub(crate) fn low_on_disk(&self) -> Vec<NodeId> {
        let board = self.read();
        let low = board.iter().filter(|(_, said)| said.status.low_on_disk && said.is_up());
        low.map(|(node, _)| *node).collect()
    }

    /// The newest leader of a partition that any node now up has reported.
    pub(crate) fn leader(&self, partition: PartitionId) -> LeaderHint {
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
    pub(crate) fn up(&self) -> Vec<Arc<NodeStatus>> {
        self.read().values().filter(|said| said.is_up()).map(|said| said.status.clone()).collect()
    }

    /// The last reports of the nodes now up. Nodes of older builds make none.
    pub(crate) fn reports(&self) -> BTreeMap<NodeId, Reported> {
        let mut reports = self.reports.read().clone();
        reports.retain(|node, reported| self.is_up(*node) && reported.came.elapsed() < DOWN_AFTER);
        reports
    }

    fn take_report(&self, node: NodeId, reported: Reported) {
        self.reports.write().insert(node, reported);
    }

    fn version(&self, node: NodeId) -> Option<u64> {
        self.read().get(&node).map(|said| said.version)
    }

    fn read(&self) -> parking_lot::RwLockReadGuard<'_, BTreeMap<NodeId, Said>> {
        self.said.read()
    }

    /// Saves the answer of a node: a new status, or that the last one has not changed.
    fn take(&self, node: NodeId, answer: VersionedStatus) {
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

async fn ask_report(member: &Member, node: NodeId, client: &PeerCalls) {
    let (asked, context) = (Instant::now(), within(CALL_TIMEOUT));
    let (report, listeners, machine) = match client.version {
        ..REPORTS_SINCE => (None, Listeners::new(), None),
        REPORTS_SINCE..LISTENERS_SINCE => match client.report(context).await {
            Ok(Ok(report)) => (Some(report), Listeners::new(), None),
            _ => return,
        },
        LISTENERS_SINCE..MACHINE_SINCE => match client.report_with_listeners(context).await {
            Ok(Ok((report, listeners))) => (Some(report), listeners, None),
            _ => return,
        },
        _ => match client.report_with_machine(context).await {
            Ok(Ok((report, listeners, machine))) => (Some(report), listeners, Some(machine)),
            _ => return,
        },
    };
    member.neighbours.take(node, listeners, machine);
    if let Some(report) = report {
        member.board.take_report(node, Reported { asked, came: Instant::now(), report: Arc::new(report) });
    }
}

/// Asks all other nodes for their status and report, twice a second. Stops this node if they say that it was removed.
pub(crate) async fn ask_peers(member: Arc<Member>) {
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        let others = member.directory.nodes().into_iter().filter(|node| *node != member.identity.node);
        let member = &member;
        join_all(others.map(|node| async move {
            let ask = async {
                let Ok(client) = member.rpc.get(node).await else { return };
                match client.status(within(CALL_TIMEOUT), member.board.version(node)).await {
                    Ok(Ok(answer)) => member.board.take(node, answer),
                    Ok(Err(_)) => {}
                    Err(error) => return member.rpc.forget_after(&error, node).await,
                }
                ask_report(member, node, &client).await;
            };
            // A node that hangs must not keep the statuses of the others from coming.
            drop(tokio::time::timeout(CALL_TIMEOUT, ask).await);
        }))
        .await;
        member.heed_removal();
    }
}
