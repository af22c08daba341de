//! A node that is part of a cluster: its replicas, and its connections to the other nodes.

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use quorate_cluster_config::{NodeConfig, NodeId, PartitionId};
use quorate_log_engine::JournalOptions;
use quorate_raft::{DiskSpace, MetadataReplica};
use tokio::{sync::Semaphore, time::Instant};

use crate::{
    Healing,
    budget::Budget,
    certificates::Certificates,
    health::{
        checked_keys::{IndexingFromArchive, KeyPlacements},
        clocks::SharedClock,
        cluster_view::ClusterView,
        conditions::TaskConditions,
        counts::Counts,
        failure_detector::FailureDetector,
        liveness::Liveness,
        node_status::NodeStatus,
        partners::SharedGroups,
        peer_details::PeerDetails,
        peer_status::PeerStatusTable,
        startup::Startup,
    },
    identity::Identity,
    peers::{Delays, Dialer, Directory, Keyring, NodeTransport, RpcPool},
    producer_ids::ProducerIds,
    registry::{Cleaner, Replicas},
};

/// The time that new partitions wait for a node that is up but has not responded recently: more than two pings.
const MISSED_WAIT: Duration = Duration::from_millis(400);
const MISSED_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A running node that has formed or joined a cluster. All tasks and requests of the node share it.
///
/// Each field is a constant, or a component that synchronizes itself, and states its own invariants.
///
/// Invariant: only `metadata` is agreed on by the cluster. What the node knows about other nodes may be stale. It
/// decides where to send a request or which replica should stand for election, but never whether a record is committed.
#[derive(Debug)]
pub struct JoinedNode {
    // This node.
    /// The ids of this node and its cluster.
    pub identity: Identity,
    /// The configuration of this node.
    pub config: NodeConfig,
    /// The milestones since the start of the process.
    pub startup: Startup,
    /// The TLS certificates that this node presents to clients.
    pub certificates: Arc<Certificates>,
    /// The slots for client connections. The node reports a condition when none is free.
    pub(crate) client_slots: Arc<Budget>,

    // Connections to the other nodes.
    /// The dialer for connections to other nodes.
    pub net: Dialer,
    /// The peer addresses of all nodes.
    pub directory: Arc<Directory>,
    /// The RPC clients for the other nodes.
    pub rpc: Arc<RpcPool>,
    /// The measured delays, by which timeouts are extended.
    pub delays: Arc<Delays>,
    /// The connections for Raft messages.
    pub(crate) transport: Arc<NodeTransport>,

    // Replicas and their storage.
    /// This node's replica of the metadata group.
    pub metadata: Arc<MetadataReplica>,
    pub(crate) producer_ids: ProducerIds,
    /// The partition replicas on this node.
    pub replicas: Replicas,
    /// The queue and the totals of compaction passes.
    pub cleaner: Cleaner,
    /// The free space on the disk that holds the logs.
    pub space: DiskSpace,
    /// The location of the journal, which may have files even if it is switched off.
    pub(crate) journal: JournalOptions,
    /// The permits for concurrent checks of erasure.
    pub(crate) erasure_checks: Arc<Semaphore>,
    pub(crate) key_placements: KeyPlacements,
    pub(crate) indexing: IndexingFromArchive,

    // The health of the cluster, as this node sees it.
    /// The failure detector for the other nodes.
    pub detector: FailureDetector,
    /// The thread for pings.
    pub(crate) liveness: Liveness,
    pub(crate) shared_groups: SharedGroups,
    /// The latest status and report of each other node.
    pub peer_statuses: PeerStatusTable,
    pub(crate) peer_details: PeerDetails,
    /// The cluster time.
    pub clock: Arc<SharedClock>,
    /// The fitness of all nodes.
    pub healing: Arc<Healing>,
    /// The conditions that background tasks have set.
    pub(crate) task_conditions: TaskConditions,
    /// The counts of partitions by their health, as of the last request for them. The lock is held while they are
    /// updated from the other components, none of which takes it.
    pub(crate) counts: parking_lot::Mutex<Counts>,
    /// The number of elections that replicas of this node have started because their leader was gone.
    pub elections: AtomicU64,
}

impl JoinedNode {
    /// Returns true if the cluster was formed with authentication required, but the metadata does not record that yet.
    pub fn is_enabling_authentication(&self) -> bool {
        // Checking whether users exist would be wrong: the owner may create one first.
        self.identity.was_formed_with_authentication() && self.metadata.state().unchanged_anonymous().is_some()
    }

    /// Returns the current state of all replicas, as far as this node knows it.
    pub fn view(&self) -> ClusterView {
        let own = NodeStatus {
            node: self.identity.node,
            low_on_disk: self.space.is_low(),
            levels: self.replicas.environment().levels,
            replicas: self.replicas.statuses(),
        };
        let mut nodes = self.peer_statuses.up();
        nodes.insert(own.node, Arc::new(own));
        ClusterView { state: self.metadata.state(), nodes }
    }

    /// Returns the other node that leads a partition, according to the reports of the other nodes.
    pub fn reported_leader(&self, partition: PartitionId) -> Option<NodeId> {
        self.peer_statuses.leader(&self.metadata.state(), partition).node
    }

    /// Records that a client reads from a follower on this node, or may be sent to one on another node.
    pub fn record_follower_read(&self) {
        self.transport.follower_reads.record_read();
    }

    /// Returns the key of this node and the known keys of the other nodes.
    pub fn keyring(&self) -> &Arc<Keyring> {
        &self.net.keyring
    }

    /// Returns the nodes that have responded recently, including this one.
    ///
    /// A node that has not been polled yet also counts, until it is suspected. Otherwise the first topics of a new
    /// cluster would all be led by the node that creates them.
    pub(crate) fn live_nodes(&self) -> Vec<NodeId> {
        let suspects = self.detector.suspects();
        let is_new = |node: &NodeId| self.peer_statuses.last_heard(*node).is_none() && !suspects.contains(node);
        let mut nodes = self.directory.nodes();
        nodes.retain(|node| *node == self.identity.node || self.peer_statuses.is_up(*node) || is_new(node));
        nodes
    }

    /// Returns the live nodes, except those that have just stopped responding or are unfit. New partitions prefer these
    /// nodes: a partition that starts on a dead node has no leader until that node returns.
    pub fn responsive_nodes(&self) -> Vec<NodeId> {
        self.fittest(self.reachable_nodes())
    }

    /// Returns the live nodes, except those that have just stopped responding.
    pub fn reachable_nodes(&self) -> Vec<NodeId> {
        let mut nodes = self.live_nodes();
        let now = Instant::now();
        nodes.retain(|node| !self.detector.misses(*node, now));
        nodes
    }

    /// Like [`JoinedNode::responsive_nodes`], but gives unresponsive nodes time to respond. A node that has just
    /// started counts as unresponsive until the next ping and as down until the next poll, and would permanently miss
    /// its share of a new topic.
    pub async fn nodes_for_new_partitions(&self) -> Vec<NodeId> {
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::PlacementSkipsNewNode.is_planted() {
            return self.responsive_nodes();
        }
        let began = Instant::now();
        loop {
            let now = Instant::now();
            let mut nodes = [self.live_nodes(), self.detector.expected(now)].concat();
            nodes.sort_unstable();
            nodes.dedup();
            let count = nodes.len();
            nodes.retain(|node| !self.detector.misses(*node, now));
            if nodes.len() == count || now >= began + self.delays.extended(MISSED_WAIT) {
                return self.fittest(nodes);
            }
            tokio::time::sleep(MISSED_POLL_INTERVAL).await;
        }
    }

    /// Stops this node if the other nodes credibly report that it was removed.
    pub(crate) fn stop_if_removed(&self) {
        let us = self.identity.node;
        let state = self.metadata.state();
        let leaves = state.is_shunned(us) || state.node(us).is_some_and(|row| row.leaving.is_some());
        let last_heard = |node| {
            // It is polled rarely, and watched as soon as a poll fails.
            let is_trusted = !self.detector.watches(node) && self.peer_statuses.is_up(node);
            is_trusted.then(Instant::now).or_else(|| self.peer_statuses.last_heard(node))
        };
        self.directory.stop_if_removed(us, last_heard, leaves);
    }

    /// Returns true if this node's users and permissions can be used for authorization. After a restart they date from
    /// the shutdown, so the node first waits for current metadata. If none arrives, it serves clients after a timeout
    /// anyway: reads do not need a majority.
    pub fn knows_users(&self) -> bool {
        !self.is_enabling_authentication()
            && !self.awaits_restore()
            && (!self.startup.awaits_metadata() || self.metadata.state().users_revision() == 0)
    }

    /// Returns true if the cluster is to be restored from an archive, but does not have its topics and users yet.
    pub fn awaits_restore(&self) -> bool {
        self.config.archive.restore_from.is_some() && self.metadata.state().is_blank()
    }

    /// Sets or clears a condition that does not make the cluster unhealthy.
    pub fn set_notice(&self, kind: &'static str, message: Option<String>) {
        let notice = |message| quorate_protocol::Condition { unhealthy: false, ..self.unhealthy(kind, message) };
        self.task_conditions.set(kind, message.map(notice));
    }
}
