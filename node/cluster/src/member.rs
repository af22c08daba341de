//! A node that is part of a cluster: its replicas, and its connections to the other nodes.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::MutexGuard;
use quorate_cluster_config::{NodeConfig, NodeId};
use quorate_raft::{DiskSpace, MetadataReplica};
use tokio::{sync::Mutex, time::Instant};

use crate::{
    budget::Budget,
    certificates::Certificates,
    health::{
        clocks::SharedClock, conditions::Noted, failure_detector::FailureDetector, peer_details::PeerDetails,
        peer_status::PeerStatusTable,
    },
    identity::Identity,
    peers::{Dialer, Directory, Keyring, NodeStatus, NodeTransport, RpcPool, VersionedStatus},
    registry::Replicas,
};

/// How long this node gives out the same status before it makes a new one.
const STATUS_AGE_MAX: Duration = Duration::from_millis(450);
/// How long new partitions wait for a node that is up but has not answered lately: more than two pings.
const MISSED_WAIT: Duration = Duration::from_millis(400);
const MISSED_LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// How long a restarted node waits for news before it goes by the users, rights and tasks that it knew.
const OLD_METADATA_AFTER: Duration = Duration::from_secs(10);

/// Everything a running member has.
#[derive(Debug)]
pub struct Member {
    pub identity: Identity,
    pub config: NodeConfig,
    pub net: Dialer,
    pub directory: Arc<Directory>,
    pub rpc: Arc<RpcPool>,
    pub(crate) transport: Arc<NodeTransport>,
    pub metadata: Arc<MetadataReplica>,
    /// Whether this node has heard of the metadata leader since it started. Until then its metadata may be those of long ago.
    pub is_current: AtomicBool,
    pub replicas: Replicas,
    /// Whether all replicas have caught up with their leaders once since the start.
    pub has_caught_up: AtomicBool,
    pub peer_statuses: PeerStatusTable,
    pub(crate) peer_details: PeerDetails,
    pub clock: Arc<SharedClock>,
    pub detector: FailureDetector,
    /// The free space on the disk of the logs.
    pub space: DiskSpace,
    /// Conditions that background loops have set.
    pub(crate) noted: Noted,
    /// The slots for client connections. The node reports a condition when none is free.
    pub(crate) client_slots: Arc<Budget>,
    /// What this node shows to clients with TLS.
    pub certificates: Arc<Certificates>,
    /// The number of elections that replicas of this node have started because their leader was gone.
    pub elections: AtomicU64,
    /// When this node began to take part, since its start.
    pub began: Instant,
    pub(crate) producer_ids: Mutex<Range<u64>>,
    pub(crate) said: parking_lot::Mutex<Said>,
}

/// The last status this node gave out.
#[derive(Debug, Default)]
pub(crate) struct Said {
    at: Option<Instant>,
    version: u64,
    status: Option<NodeStatus>,
}

impl Member {
    /// Whether the metadata do not say yet that this cluster has formed closed.
    pub(crate) fn is_closing(&self) -> bool {
        // Not whether there are users: the owner may be quicker.
        self.identity.is_formed_closed() && self.metadata.state().unchanged_anonymous().is_some()
    }

    pub(crate) fn status(&self) -> NodeStatus {
        let mut status = NodeStatus {
            node: self.identity.node,
            low_on_disk: self.space.is_low(),
            levels: self.replicas.environment().levels,
            replicas: self.replicas.statuses(),
        };
        status.shorten();
        status
    }

    /// This node's status for other nodes, at most [`STATUS_AGE_MAX`] old, since all of them ask often. Without the status itself
    /// if the caller knows this version.
    pub fn versioned_status(&self, known: Option<u64>) -> VersionedStatus {
        let said = self.said();
        let version = said.version;
        VersionedStatus { version, status: said.status.as_ref().filter(|_| known != Some(version)).cloned() }
    }

    /// Reads the same status without a copy.
    pub(crate) fn look_at_status<T>(&self, look: impl FnOnce(&NodeStatus) -> T) -> Option<T> {
        self.said().status.as_ref().map(look)
    }

    fn said(&self) -> MutexGuard<'_, Said> {
        let mut said = self.said.lock();
        if said.at.is_none_or(|at| at.elapsed() >= STATUS_AGE_MAX) {
            let status = self.status();
            said.at = Some(Instant::now());
            if said.status.as_ref() != Some(&status) {
                // Random, so that no version is ever reused, not even after a restart.
                said.version = rand::random();
                said.status = Some(status);
            }
        }
        said
    }

    /// The key of this node, and those of the others that it knows.
    pub fn keyring(&self) -> &Arc<Keyring> {
        &self.net.keyring
    }

    /// The nodes that have answered lately, this one included.
    ///
    /// One that was never asked counts, too, until it is suspected. Otherwise the first topics of a new cluster would all be led by the
    /// node that creates them.
    pub(crate) fn live_nodes(&self) -> Vec<NodeId> {
        let suspects = self.detector.suspects();
        let is_new = |node: &NodeId| self.peer_statuses.last_heard(*node).is_none() && !suspects.contains(node);
        let mut nodes = self.directory.nodes();
        nodes.retain(|node| *node == self.identity.node || self.peer_statuses.is_up(*node) || is_new(node));
        nodes
    }

    /// The live nodes without those that have just stopped answering. New partitions prefer them: a partition that begins on a dead node
    /// has no leader until that node is back.
    pub fn answering_nodes(&self) -> Vec<NodeId> {
        let (mut nodes, now) = (self.live_nodes(), Instant::now());
        nodes.retain(|node| !self.detector.misses(*node, now));
        nodes
    }

    /// [`Member::answering_nodes`], once those that are missed have had the time to answer. A node that has just started is missed until
    /// the next ping, and would lack its share of a new topic for good.
    pub async fn nodes_for_new_partitions(&self) -> Vec<NodeId> {
        let deadline = Instant::now() + MISSED_WAIT;
        loop {
            let answering = self.answering_nodes();
            if answering.len() >= self.live_nodes().len() || Instant::now() >= deadline {
                return answering;
            }
            tokio::time::sleep(MISSED_LOOK_INTERVAL).await;
        }
    }

    /// Stops this node if it was removed, as far as the others can be believed.
    pub(crate) fn heed_removal(&self) {
        let (us, state) = (self.identity.node, self.metadata.state());
        let leaves = state.is_shunned(us) || state.node(us).is_some_and(|row| row.leaving.is_some());
        self.directory.heed_removal(us, |node| self.peer_statuses.last_heard(node), leaves);
    }

    /// Whether this node knows who may do what. After a restart it has the users and rights of the time when it stopped, and asks the
    /// others first. Without an answer it serves all the same after a while: reading needs no majority.
    pub fn knows_users(&self) -> bool {
        !self.is_closing() && (!self.awaits_metadata() || self.metadata.state().users_revision() == 0)
    }

    /// Whether this node has just started and still asks the others what it has missed.
    pub(crate) fn awaits_metadata(&self) -> bool {
        !self.is_current.load(Relaxed) && self.began.elapsed() < OLD_METADATA_AFTER
    }
}
