//! The state of a node that exists from startup on, before it has formed or joined a cluster.

use std::{
    fmt::Arguments,
    sync::{Arc, OnceLock, atomic::AtomicU64},
};

use quorate_cluster_config::{GroupKind, NodeConfig, ReplicaId, limits::BATCH_BYTES_MAX};
use quorate_log_engine::JournalOptions;
use quorate_metadata::Levels;
use quorate_raft::{Environment, KvStore, MetadataReplica, RaftReplica};
use tokio::sync::{Mutex, Notify, Semaphore};

use crate::{
    AnyReplica, Build, Healing, JoinedNode,
    budget::Budget,
    certificates::Certificates,
    health::{
        checked_keys::{IndexingFromArchive, KeyPlacements},
        clocks::SharedClock,
        conditions::TaskConditions,
        failure_detector::FailureDetector,
        liveness::Liveness,
        partners::SharedGroups,
        peer_details::PeerDetails,
        peer_status::PeerStatusTable,
        startup::Startup,
    },
    identity::Identity,
    peers::{
        Dialer, Directory, Greeting, Hello, Keyring, NodeTransport, PeerFailure, Purpose, keyring::KeyLookupLimiter,
    },
    producer_ids::ProducerIds,
    registry::{Cleaner, Replicas},
    secrets::BootstrapSecrets,
};

/// The number of checks of erasure that a node runs concurrently.
const ERASURE_CHECKS_MAX: usize = 4;

/// Creates a semaphore with one permit per byte.
fn permits(bytes: u64) -> Arc<Semaphore> {
    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    Arc::new(Semaphore::new(bytes.min(Semaphore::MAX_PERMITS)))
}

/// The state of a node from startup on, including the time before it belongs to a cluster.
#[derive(Debug)]
pub struct Cluster {
    config: NodeConfig,
    pub(crate) store: Arc<dyn KvStore>,
    pub(crate) net: Dialer,
    directory: Arc<Directory>,
    build: Build,
    healing: Arc<Healing>,
    identity: OnceLock<Identity>,
    /// Held while this node adopts an identity, so that it adopts only one.
    pub(crate) accepting: Mutex<()>,
    pub(crate) accepted: Notify,
    joined: OnceLock<Arc<JoinedNode>>,
    /// Byte budgets for entries that are received but not yet on stable storage: one for new entries, and one for the
    /// old entries that lagging replicas catch up on. Those of the metadata have a third.
    replication_bytes: [Arc<Semaphore>; 3],
    pub(crate) certificates: Arc<Certificates>,
    key_lookups: KeyLookupLimiter,
    pub(crate) secrets: BootstrapSecrets,
    /// Reports what the node is waiting for while it forms or joins a cluster.
    pub(crate) report_progress: fn(Arguments<'_>),
}

/// The parts from which a starting node creates its [`Cluster`].
pub struct ClusterParts {
    /// The node's settings.
    pub config: NodeConfig,
    /// The state of self-healing.
    pub healing: Arc<Healing>,
    /// The node's key-value store.
    pub store: Arc<dyn KvStore>,
    /// Connects to other nodes.
    pub net: Dialer,
    /// The build that the node runs.
    pub build: Build,
    /// `None` if the node has not formed or joined a cluster yet.
    pub identity: Option<Identity>,
    /// The node's TLS certificates.
    pub certificates: Certificates,
    /// Reports the progress of the start.
    pub report_progress: fn(Arguments<'_>),
}

impl Cluster {
    /// Creates the state of a starting node.
    pub fn new(parts: ClusterParts) -> Arc<Self> {
        let ClusterParts { config, healing, store, net, build, identity, certificates, report_progress } = parts;
        let cell = OnceLock::new();
        let directory = Arc::new(Directory::default());
        if let Some(identity) = identity {
            directory.update(identity.first_known().clone());
            cell.get_or_init(|| identity);
        }
        let half = config.limits.replication_bytes_in_flight / 2;
        let replication_bytes = [half, half, BATCH_BYTES_MAX as u64].map(permits);
        Arc::new(Self {
            replication_bytes,
            certificates: Arc::new(certificates),
            key_lookups: KeyLookupLimiter::default(),
            secrets: BootstrapSecrets::default(),
            config,
            store,
            net,
            directory,
            build,
            healing,
            report_progress,
            identity: cell,
            accepting: Mutex::default(),
            accepted: Notify::new(),
            joined: OnceLock::new(),
        })
    }

    /// Returns the greeting that this node sends in handshakes.
    pub(crate) fn greeting(&self) -> Greeting {
        let identity = self.identity();
        Greeting {
            cluster: identity.map(|identity| identity.cluster),
            node: identity.map(|identity| identity.node),
            versions: self.build.peer_versions,
        }
    }

    /// Returns the metadata levels that this build supports.
    pub(crate) fn levels(&self) -> Levels {
        self.build.levels
    }

    /// Returns the commit that this binary was built from, if known.
    pub fn commit(&self) -> Option<&'static str> {
        self.build.commit
    }

    /// Returns the configuration of this node.
    pub fn config(&self) -> &NodeConfig {
        &self.config
    }

    /// Returns the state of self-healing.
    pub fn healing(&self) -> &Arc<Healing> {
        &self.healing
    }

    /// Returns the peer addresses of the cluster's nodes.
    pub fn directory(&self) -> &Arc<Directory> {
        &self.directory
    }

    /// Returns the byte budget of a lane. Heartbeats and RPCs have none.
    pub(crate) fn replication_bytes(&self, lane: Purpose, group: GroupKind) -> Option<Arc<Semaphore>> {
        let [new, old, metadata] = &self.replication_bytes;
        match lane {
            Purpose::Append | Purpose::Bulk if group == GroupKind::Metadata => Some(metadata.clone()),
            Purpose::Append => Some(new.clone()),
            Purpose::Bulk => Some(old.clone()),
            Purpose::Heartbeat | Purpose::Rpc | Purpose::Client => None,
        }
    }

    /// Returns the certificates that this node uses for TLS with clients.
    pub fn certificates(&self) -> &Arc<Certificates> {
        &self.certificates
    }

    /// Returns the key of this node and the known keys of its peers.
    pub(crate) fn keyring(&self) -> &Arc<Keyring> {
        &self.net.keyring
    }

    /// Returns the rate limiter for looking up unknown peer keys.
    pub(crate) fn key_lookups(&self) -> &KeyLookupLimiter {
        &self.key_lookups
    }

    /// Returns the identity of this node, or `None` until it has formed or joined a cluster.
    pub fn identity(&self) -> Option<&Identity> {
        self.identity.get()
    }

    /// Returns the state of this node as a running part of its cluster, or `None` before `become_joined`.
    pub fn joined(&self) -> Option<&Arc<JoinedNode>> {
        self.joined.get()
    }

    /// Makes this node a running part of its cluster. Must be called only once.
    pub fn become_joined(
        &self,
        identity: Identity,
        mut environment: Environment,
        journal: JournalOptions,
        transport: Arc<NodeTransport>,
        metadata: MetadataReplica,
        client_slots: Arc<Budget>,
    ) -> Arc<JoinedNode> {
        let config = self.config().clone();
        let clock = Arc::new(SharedClock::new(environment.clock, &environment.store));
        environment.clock = clock.clone();
        let delays = transport.delays.clone();
        let space = environment.space.clone();
        let replicas = Replicas::new(environment);
        let peer_statuses = PeerStatusTable::new(delays.clone(), replicas.partition_changes.clone());
        let joined = Arc::new(JoinedNode {
            startup: Startup::new(metadata.state().node(identity.node).is_none()),
            indexing: IndexingFromArchive::default(),
            key_placements: KeyPlacements::default(),
            identity,
            space,
            config,
            replicas,
            journal,
            erasure_checks: Arc::new(Semaphore::new(ERASURE_CHECKS_MAX)),
            net: self.net.clone(),
            directory: transport.directory.clone(),
            rpc: transport.rpc.clone(),
            delays: delays.clone(),
            transport,
            metadata: Arc::new(metadata),
            cleaner: Cleaner::default(),
            peer_statuses,
            peer_details: PeerDetails::new(),
            clock,
            detector: FailureDetector::new(delays),
            shared_groups: SharedGroups::default(),
            liveness: Liveness::default(),
            healing: self.healing.clone(),
            task_conditions: TaskConditions::default(),
            client_slots,
            certificates: self.certificates.clone(),
            elections: AtomicU64::new(0),
            producer_ids: ProducerIds::default(),
            counts: parking_lot::Mutex::default(),
        });
        assert!(self.joined.set(joined.clone()).is_ok(), "a node joins its cluster once");
        joined
    }

    /// Returns a running replica on this node.
    pub(crate) fn replica(&self, replica: ReplicaId) -> Option<AnyReplica> {
        let joined = self.joined()?;
        if joined.metadata.raft().id() == replica {
            return Some(AnyReplica::Metadata(joined.metadata.clone()));
        }
        joined.replicas.running(replica).map(AnyReplica::Partition)
    }

    pub(crate) fn with_replica<T>(&self, replica: ReplicaId, f: impl FnOnce(&RaftReplica) -> T) -> Option<T> {
        self.replica(replica).map(|replica| f(replica.raft()))
    }

    /// Like [`hello`](Self::hello), but omits the seeds while this node is forming a cluster with a secret.
    pub(crate) async fn hello_unauthenticated(&self) -> Hello {
        let hello = self.hello().await;
        if self.is_forming_closed() { Hello { seeds: Vec::new(), ..hello } } else { hello }
    }

    pub(crate) async fn hello(&self) -> Hello {
        let mut seeds = self.config.forming_seeds().to_vec();
        seeds.sort();
        let initialized = match self.joined() {
            Some(joined) => joined.metadata.raft().is_initialized().await.unwrap_or(true),
            None => false,
        };
        Hello {
            address: self.config.peer_advertised().clone(),
            seeds,
            cluster: self.identity().map(|identity| identity.cluster),
            initialized,
        }
    }

    /// Persists an identity and adopts it. The caller must hold `accepting`.
    pub(crate) async fn persist_identity(&self, identity: Identity) -> Result<(), PeerFailure> {
        let store = self.store.clone();
        let saved = identity.clone();
        tokio::task::spawn_blocking(move || saved.save(&store))
            .await
            .map_err(|error| PeerFailure::Unknown(error.to_string()))?
            .map_err(|error| PeerFailure::Unknown(error.to_string()))?;
        self.directory.update(identity.first_known().clone());
        self.identity.get_or_init(|| identity);
        self.accepted.notify_waiters();
        Ok(())
    }
}
