//! A node that is part of a cluster: its replicas, and its connections to the other nodes.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::MutexGuard;
use quorate_cluster_config::{NodeConfig, NodeId, ProducerId, limits::METADATA_WAIT_MAX};
use quorate_metadata::{MetadataCommand, MetadataReply, NodePlace};
use quorate_raft::{DiskSpace, Environment, MetadataReplica};
use tokio::{sync::Mutex, time::Instant};

use crate::{
    access::open,
    audit::Audit,
    certificates::Certificates,
    clients::{Budget, Guests, usage::Usage},
    cluster::{
        Cluster, ExecuteError, every, execute, replicas::held::Replicas, watch::clocks::SharedClock,
        watch::conditions::Noted, watch::detector::Detector, watch::neighbours::Neighbours, watch::peer_status::Board,
    },
    coordinators::Coordinators,
    identity::Identity,
    peers::{Dialer, Directory, Expulsion, Keyring, NodeStatus, NodeTransport, RpcPool, VersionedStatus, adopt},
};

/// Producer ids reserved with one metadata command.
const PRODUCER_IDS_RESERVED: u32 = 1_000;
/// How long this node gives out the same status before it makes a new one.
const STATUS_AGE_MAX: Duration = Duration::from_millis(450);
const TICK: Duration = Duration::from_secs(1);
/// The most fetches that are parked on a node, over all connections. Each takes about half a KiB.
const PARKED_FETCHES_MAX: u64 = 256 * 1024;
const REGISTER_PAUSE: Duration = Duration::from_millis(200);
/// After a refused registration: only an operator or another build can change that.
const REFUSED_PAUSE: Duration = Duration::from_secs(10);
const REGISTER_PATIENCE: Duration = Duration::from_secs(2);
/// How long new partitions wait for a node that is up but has not answered lately: more than two pings.
const MISSED_WAIT: Duration = Duration::from_millis(400);
const MISSED_LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// How long a restarted node waits for news before it goes by the users, rights and tasks that it knew.
const OLD_METADATA_AFTER: Duration = Duration::from_secs(10);

/// Everything a running member has.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) identity: Identity,
    pub(crate) config: NodeConfig,
    pub(crate) net: Dialer,
    pub(crate) directory: Arc<Directory>,
    pub(crate) rpc: Arc<RpcPool>,
    pub(crate) transport: Arc<NodeTransport>,
    pub(crate) metadata: Arc<MetadataReplica>,
    /// Whether this node has heard of the metadata leader since it started. Until then its metadata may be those of long ago.
    pub(crate) is_current: AtomicBool,
    pub(crate) replicas: Replicas,
    /// Whether all replicas have caught up with their leaders once since the start.
    pub(crate) has_caught_up: AtomicBool,
    pub(crate) board: Board,
    pub(crate) neighbours: Neighbours,
    pub(crate) clock: Arc<SharedClock>,
    pub(crate) detector: Detector,
    /// Bytes of appends that may be in flight on this node.
    pub(crate) append_bytes: Arc<Budget>,
    /// Bytes of fetched records that may wait to be sent to clients.
    pub(crate) fetch_bytes: Arc<Budget>,
    /// Places for parked fetches.
    pub(crate) parked_fetches: Arc<Budget>,
    /// The free space on the disk of the logs.
    pub(crate) space: DiskSpace,
    pub(crate) coordinators: Coordinators,
    /// Conditions that background loops have set.
    pub(crate) noted: Noted,
    /// The connections of clients.
    pub(crate) guests: Arc<Guests>,
    /// What clients use of this node.
    pub(crate) usage: Arc<Usage>,
    /// What this node shows to clients with TLS.
    pub(crate) certificates: Arc<Certificates>,
    /// What clients of this node do.
    pub(crate) audit: Arc<Audit>,
    /// When this node began to take part, since its start.
    pub(crate) began: Instant,
    producer_ids: Mutex<Range<u64>>,
    said: parking_lot::Mutex<Said>,
}

/// The last status this node gave out.
#[derive(Debug, Default)]
struct Said {
    at: Option<Instant>,
    version: u64,
    status: Option<NodeStatus>,
}

impl Member {
    pub(crate) fn new(
        cluster: &Cluster,
        identity: Identity,
        mut environment: Environment,
        transport: Arc<NodeTransport>,
        metadata: MetadataReplica,
    ) -> Arc<Self> {
        let config = cluster.config().clone();
        let clock = Arc::new(SharedClock::new(environment.clock, &environment.store));
        environment.clock = clock.clone();
        Arc::new(Self {
            identity,
            append_bytes: Budget::new(config.limits.append_bytes_in_flight),
            fetch_bytes: Budget::new(config.limits.fetch_bytes_in_flight),
            parked_fetches: Budget::new(PARKED_FETCHES_MAX),
            space: environment.space.clone(),
            config,
            replicas: Replicas::new(environment),
            net: cluster.net.clone(),
            directory: transport.directory.clone(),
            rpc: transport.rpc.clone(),
            transport,
            metadata: Arc::new(metadata),
            is_current: AtomicBool::new(false),
            has_caught_up: AtomicBool::new(false),
            board: Board::default(),
            neighbours: Neighbours::new(),
            clock,
            detector: Detector::default(),
            coordinators: Coordinators::default(),
            noted: Noted::default(),
            guests: cluster.guests.clone(),
            usage: cluster.usage.clone(),
            certificates: cluster.certificates.clone(),
            audit: cluster.audit.clone(),
            began: Instant::now(),
            producer_ids: Mutex::new(0..0),
            said: parking_lot::Mutex::default(),
        })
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
    pub(crate) fn versioned_status(&self, known: Option<u64>) -> VersionedStatus {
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
    pub(crate) fn keyring(&self) -> &Arc<Keyring> {
        &self.net.keyring
    }

    /// Executes a metadata command on the metadata leader, here or on another node.
    pub(crate) async fn execute(
        self: &Arc<Self>,
        command: &MetadataCommand,
        deadline: Instant,
    ) -> Result<(MetadataReply, u64), ExecuteError> {
        execute::anywhere(self, command, deadline).await
    }

    /// The nodes that have answered lately, this one included.
    ///
    /// One that was never asked counts, too, until it is suspected. Otherwise the first topics of a new cluster would all be led by the
    /// node that creates them.
    pub(crate) fn live_nodes(&self) -> Vec<NodeId> {
        let suspects = self.detector.suspects();
        let is_new = |node: &NodeId| self.board.last_heard(*node).is_none() && !suspects.contains(node);
        let mut nodes = self.directory.nodes();
        nodes.retain(|node| *node == self.identity.node || self.board.is_up(*node) || is_new(node));
        nodes
    }

    /// The live nodes without those that have just stopped answering. New partitions prefer them: a partition that begins on a dead node
    /// has no leader until that node is back.
    pub(crate) fn answering_nodes(&self) -> Vec<NodeId> {
        let (mut nodes, now) = (self.live_nodes(), Instant::now());
        nodes.retain(|node| !self.detector.misses(*node, now));
        nodes
    }

    /// [`Member::answering_nodes`], once those that are missed have had the time to answer. A node that has just started is missed until
    /// the next ping, and would lack its share of a new topic for good.
    pub(crate) async fn nodes_for_new_partitions(&self) -> Vec<NodeId> {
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
        self.directory.heed_removal(us, |node| self.board.last_heard(node), leaves);
    }

    /// A producer id that was never given out before.
    pub(crate) async fn allocate_producer_id(self: &Arc<Self>, deadline: Instant) -> Result<ProducerId, ExecuteError> {
        let mut ids = self.producer_ids.lock().await;
        loop {
            if let Some(id) = ids.next() {
                return Ok(ProducerId(id));
            }
            let command = MetadataCommand::ReserveProducerIds { count: PRODUCER_IDS_RESERVED };
            match execute::anywhere(self, &command, deadline).await {
                Ok((MetadataReply::ProducerIds { first }, _)) => {
                    *ids = first.0..first.0 + u64::from(PRODUCER_IDS_RESERVED);
                }
                Ok((reply, _)) => return Err(ExecuteError::Unknown(format!("unexpected reply {reply:?}"))),
                // Ids reserved by a command whose answer was lost are never given: asking again is safe.
                Err(ExecuteError::Unknown(_)) if Instant::now() < deadline => {}
                Err(error) => return Err(error),
            }
        }
    }
}

impl Member {
    /// Whether this node knows who may do what. After a restart it has the users and rights of the time when it stopped, and asks the
    /// others first. Without an answer it serves all the same after a while: reading needs no majority.
    pub(crate) fn knows_users(&self) -> bool {
        !self.is_closing() && (!self.awaits_metadata() || self.metadata.state().users_revision() == 0)
    }

    /// Whether this node has just started and still asks the others what it has missed.
    pub(crate) fn awaits_metadata(&self) -> bool {
        !self.is_current.load(Relaxed) && self.began.elapsed() < OLD_METADATA_AFTER
    }
}

/// Registers this node's addresses in the metadata; tries until that succeeds.
pub(crate) async fn register(member: Arc<Member>) {
    let command = MetadataCommand::RegisterNode {
        node: member.identity.node,
        metadata_replica: member.identity.metadata_replica,
        place: NodePlace {
            client_address: member.config.advertised().clone(),
            peer_address: member.config.peer_advertised().clone(),
            rack: member.config.rack.clone(),
        },
        levels: member.replicas.environment().levels,
    };
    loop {
        match execute::anywhere(&member, &command, Instant::now() + REGISTER_PATIENCE).await {
            Ok((MetadataReply::NodeRegistered, index)) => {
                // Before, it might not have heard that the cluster is closed.
                member.metadata.wait_applied(index, METADATA_WAIT_MAX).await;
                if let Some(open) = open::condition(&member) {
                    tracing::warn!("{}", open.message);
                }
                return;
            }
            Ok((MetadataReply::Refused(refusal), _)) => {
                tracing::error!(%refusal, "this node cannot be registered");
                tokio::time::sleep(REFUSED_PAUSE).await;
            }
            Ok((reply, _)) => tracing::error!(?reply, "this node cannot be registered"),
            Err(error) => tracing::debug!(%error, "this node is not registered yet"),
        }
        tokio::time::sleep(REGISTER_PAUSE).await;
    }
}

/// Registers the key of this node as soon as all nodes understand that.
pub(crate) async fn register_key(member: Arc<Member>) {
    let (node, key) = (member.identity.node, member.keyring().own());
    let mut applied = member.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        let state = member.metadata.state();
        if state.peers().keys.get(&node) == Some(&key) {
            return;
        }
        if state.allows_node_keys().is_err() || state.node(node).is_none() {
            if applied.changed().await.is_err() {
                return;
            }
            continue;
        }
        let command = MetadataCommand::SetNodeKey { node, key };
        match execute::anywhere(&member, &command, Instant::now() + REGISTER_PATIENCE).await {
            Ok((MetadataReply::NodeKeySet, _)) => return,
            Ok((reply, _)) => {
                tracing::error!(?reply, "the key of this node cannot be registered");
                tokio::time::sleep(REFUSED_PAUSE).await;
            }
            Err(error) => {
                tracing::debug!(%error, "the key of this node is not registered yet");
                tokio::time::sleep(REGISTER_PAUSE).await;
            }
        }
    }
}

/// Keeps the peer addresses and the keys of the nodes as the metadata have them.
pub(crate) async fn keep_directory(member: Arc<Member>) {
    let mut applied = member.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        let state = member.metadata.state();
        if state.peers().revision > member.keyring().trusted().revision {
            adopt(member.keyring().clone(), state.peers().as_ref().clone()).await;
        }
        member.directory.update(state.nodes().map(|node| (node.id, node.place.peer_address.clone())));
        member.directory.retain(|node| !state.is_shunned(node));
        if applied.changed().await.is_err() {
            return;
        }
    }
}

/// Once a second: marks idle logs as durable, gives up trimmed segments, and saves how far each log is committed. Stops the node if
/// its build does not understand the metadata.
pub(crate) async fn write_committed_marks(member: Arc<Member>) {
    let mut ticks = every(TICK);
    loop {
        ticks.tick().await;
        let ticking = member.clone();
        let ticked = tokio::task::spawn_blocking(move || ticking.replicas.tick(&ticking.metadata)).await;
        if let Some(reason) = member.metadata.not_understood() {
            member.directory.expel(Expulsion::NotUnderstood(reason.to_owned()));
        }
        if let Ok(Err(error)) = ticked {
            tracing::error!(%error, "the committed marks could not be written");
        }
    }
}
