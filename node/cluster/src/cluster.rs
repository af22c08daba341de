//! This node's part in the cluster, ordered by who may act where:
//!
//! * `entry/`: before the node serves: forming or joining a cluster;
//! * `watch/`: what a node knows of itself and of the others; changes nothing;
//! * `replicas/`: the replicas that this node holds;
//! * `leadership/`: which replica leads a partition;
//! * `planner/`: where replicas should be; only on the node that leads the metadata group.
//!
//! `tasks.rs` lists all background loops.

mod entry;
mod execute;
mod leadership;
mod member;
mod planner;
mod recovery;
pub(crate) mod replicas;
mod tasks;
mod watch;

use std::sync::{Arc, OnceLock};

use quorate_cluster_config::{NodeConfig, ReplicaId};
use quorate_metadata::{Levels, MetadataCommand, MetadataReply};
use quorate_raft::{KvStore, RaftReplica, StepProgress};
use std::time::Duration;
use tokio::sync::{Mutex, Notify, Semaphore};

use entry::secrets::EntrySecrets;
pub(crate) use entry::{
    accepting::SeedKeys,
    forming::{check_seeds, form, read_secrets},
    joining::{InviteError, invite},
};
pub use entry::{forming::FormError, secret_file::SecretFileError};
pub(crate) use execute::ExecuteError;
pub(crate) use leadership::successors::hand_over_all;
pub(crate) use member::Member;
pub(crate) use planner::own_topics::{replication_factor as own_replication_factor, set_leaving};
pub(crate) use recovery::{Outlook, outlook, recover};
pub(crate) use replicas::held::{AnyReplica, Slot};
pub(crate) use tasks::{LeaderTicks, every, last_tick, start_all};

use crate::{
    audit::Audit,
    certificates::Certificates,
    clients::{Guests, RequestMemory, usage::Usage},
    identity::Identity,
    logins::Logins,
    peers::{Asked, Dialer, Greeting, Hello, Keyring, PeerFailure, Purpose, StepRequest},
    seams::Build,
};

/// A semaphore with one permit per byte.
fn permits(bytes: u64) -> Arc<Semaphore> {
    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    Arc::new(Semaphore::new(bytes.min(Semaphore::MAX_PERMITS)))
}

/// A node's state from its start on, also before it belongs to a cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    config: NodeConfig,
    store: Arc<dyn KvStore>,
    net: Dialer,
    build: Build,
    identity: OnceLock<Identity>,
    /// Held while this node takes on an identity: it takes one only.
    accepting: Mutex<()>,
    accepted: Notify,
    member: OnceLock<Arc<Member>>,
    /// Budgets for entries received and not yet on stable storage, in bytes: one for new entries, one for old entries that lagging
    /// replicas catch up on.
    replication_bytes: [Arc<Semaphore>; 2],
    /// The connections of clients.
    guests: Arc<Guests>,
    /// Those of clients whom a node of the cluster has let in.
    introduced: Arc<Guests>,
    request_memory: RequestMemory,
    /// What clients use of this node.
    usage: Arc<Usage>,
    logins: Logins,
    certificates: Arc<Certificates>,
    asked_for_keys: Asked,
    secrets: EntrySecrets,
    audit: Arc<Audit>,
}

impl Cluster {
    pub(crate) fn new(
        config: NodeConfig,
        store: Arc<dyn KvStore>,
        net: Dialer,
        build: Build,
        identity: Option<Identity>,
        certificates: Certificates,
    ) -> Arc<Self> {
        let cell = OnceLock::new();
        if let Some(identity) = identity {
            cell.get_or_init(|| identity);
        }
        let half = config.limits.replication_bytes_in_flight / 2;
        let replication_bytes = [permits(half), permits(half)];
        Arc::new(Self {
            replication_bytes,
            guests: Guests::new(config.limits.client_connections as usize),
            introduced: Guests::new(config.limits.http_connections as usize),
            request_memory: RequestMemory::default(),
            usage: Arc::default(),
            logins: Logins::default(),
            certificates: Arc::new(certificates),
            asked_for_keys: Asked::default(),
            secrets: EntrySecrets::default(),
            audit: Arc::default(),
            config,
            store,
            net,
            build,
            identity: cell,
            accepting: Mutex::default(),
            accepted: Notify::new(),
            member: OnceLock::new(),
        })
    }

    /// How this node introduces itself to others.
    pub(crate) fn greeting(&self) -> Greeting {
        let identity = self.identity();
        Greeting {
            cluster: identity.map(|identity| identity.cluster),
            node: identity.map(|identity| identity.node),
            versions: self.build.peer_versions,
        }
    }

    /// The metadata levels that this build understands.
    pub(crate) fn levels(&self) -> Levels {
        self.build.levels
    }

    /// The commit that this build was made from.
    pub(crate) fn commit(&self) -> Option<&'static str> {
        self.build.commit
    }

    pub(crate) fn config(&self) -> &NodeConfig {
        &self.config
    }

    /// The byte budget of a lane; heartbeats and calls have none.
    pub(crate) fn replication_bytes(&self, lane: Purpose) -> Option<Arc<Semaphore>> {
        let [new, old] = &self.replication_bytes;
        match lane {
            Purpose::Append => Some(new.clone()),
            Purpose::Bulk => Some(old.clone()),
            Purpose::Heartbeat | Purpose::Rpc | Purpose::Client => None,
        }
    }

    pub(crate) fn guests(&self) -> &Arc<Guests> {
        &self.guests
    }

    /// The connections of clients whom a node of the cluster has let in.
    pub(crate) fn introduced(&self) -> &Arc<Guests> {
        &self.introduced
    }

    /// The memory for the requests of clients.
    pub(crate) fn request_memory(&self) -> &RequestMemory {
        &self.request_memory
    }

    pub(crate) fn usage(&self) -> &Arc<Usage> {
        &self.usage
    }

    pub(crate) fn logins(&self) -> &Logins {
        &self.logins
    }

    /// What this node shows to clients with TLS.
    pub(crate) fn certificates(&self) -> &Arc<Certificates> {
        &self.certificates
    }

    /// The key of this node, and those of the others that it knows.
    pub(crate) fn keyring(&self) -> &Arc<Keyring> {
        &self.net.keyring
    }

    /// When this node last asked the others for keys that it does not know.
    pub(crate) fn asked_for_keys(&self) -> &Asked {
        &self.asked_for_keys
    }

    /// What clients of this node do.
    pub(crate) fn audit(&self) -> &Arc<Audit> {
        &self.audit
    }

    pub(crate) fn identity(&self) -> Option<&Identity> {
        self.identity.get()
    }

    /// This node as a running member of its cluster; `None` until it is one.
    pub(crate) fn member(&self) -> Option<&Arc<Member>> {
        self.member.get()
    }

    pub(crate) fn set_member(&self, member: Arc<Member>) {
        assert!(self.member.set(member).is_ok(), "a node joins its cluster once");
    }

    /// A running replica on this node.
    pub(crate) fn replica(&self, replica: ReplicaId) -> Option<AnyReplica> {
        let member = self.member()?;
        if member.metadata.raft().id() == replica {
            return Some(AnyReplica::Metadata(member.metadata.clone()));
        }
        member.replicas.running(replica).map(AnyReplica::Partition)
    }

    pub(crate) fn with_replica<T>(&self, replica: ReplicaId, f: impl FnOnce(&RaftReplica) -> T) -> Option<T> {
        self.replica(replica).map(|replica| f(replica.raft()))
    }

    /// As [`hello`](Self::hello). A node that forms a closed cluster tells its seeds only to those who know the secret.
    pub(crate) async fn hello_to_strangers(&self) -> Hello {
        let hello = self.hello().await;
        if self.is_forming_closed() { Hello { seeds: Vec::new(), ..hello } } else { hello }
    }

    pub(crate) async fn hello(&self) -> Hello {
        let mut seeds = self.config.forming_seeds().to_vec();
        seeds.sort();
        let initialized = match self.member() {
            Some(member) => member.metadata.raft().is_initialized().await.unwrap_or(true),
            None => false,
        };
        Hello {
            address: self.config.peer_advertised().clone(),
            seeds,
            cluster: self.identity().map(|identity| identity.cluster),
            initialized,
        }
    }

    /// Saves an identity and takes it on. The caller holds `accepting`.
    async fn become_durably(&self, identity: Identity) -> Result<(), PeerFailure> {
        let (store, saved) = (self.store.clone(), identity.clone());
        tokio::task::spawn_blocking(move || saved.save(&store))
            .await
            .map_err(|error| PeerFailure::Unknown(error.to_string()))?
            .map_err(|error| PeerFailure::Unknown(error.to_string()))?;
        self.identity.get_or_init(|| identity);
        self.accepted.notify_waiters();
        Ok(())
    }

    pub(crate) async fn execute_here(
        &self,
        command: &MetadataCommand,
        patience: Duration,
    ) -> Result<(MetadataReply, u64), PeerFailure> {
        let member = self.member().ok_or(PeerFailure::NotReady)?;
        execute::here(member, command, patience).await
    }

    pub(crate) async fn metadata_end(&self) -> Result<u64, PeerFailure> {
        entry::freshness::here(self.member().ok_or(PeerFailure::NotReady)?).await
    }

    pub(crate) async fn take_step(&self, request: &StepRequest) -> Result<StepProgress, PeerFailure> {
        let member = self.member().ok_or(PeerFailure::NotReady)?;
        planner::mover::take_step(member, request).await
    }
}
