//! Starting and stopping a node.

use std::sync::Arc;

use quorate_archive::Archives;
use quorate_cluster_config::{Address, ArchiveConfig, ClusterId, ExtendedConfig, GroupId, NodeConfig};
use quorate_log_engine::LogEngine;
use quorate_node_broker::{Broker, audit, session::ClientListener};
use quorate_node_cluster::{
    Build, Cluster, ClusterParts, Healing, PeerServer,
    certificates::Certificates,
    check_seeds,
    data_dir::{DataDir, Stamps, check_mounted, verify_journal_is_unused},
    disk_watch::WatchedStore,
    form,
    identity::{Formation, Identity},
    net::{Listener, Net},
    node_key, open_files,
    peers::{Announcement, Dialer, Directory, Expulsion, Greeting, Keyring, NodeTransport},
    private_only::{Port, guard},
    read_secrets, start_all, transfer_all_leadership,
};
use quorate_raft::{
    BandwidthLimit, BoxFuture, Changes, ColdReads, DiskSpace, Elections, Environment, KeyIndexes, KvError, KvStore,
    MetadataReplica, PeerTransport, ReplicaPhase, ReplicaRecord, ReplicaRecords, stored_nodes,
};
use tokio::task::JoinSet;

use crate::{
    admin_socket,
    client_services::BrokerServices,
    error::NodeError,
    http::{self, Web, WebGuard},
    journal, rejoin,
    seams::Seams,
    service_manager, store_format,
};

/// A running node.
#[derive(Debug)]
pub struct Node {
    broker: Arc<Broker>,
    tasks: JoinSet<()>,
    /// The HTTP server, unless `http_listen` is off.
    web: Option<WebGuard>,
    stamps: Stamps,
    engine: Arc<LogEngine>,
    _data_dir: Arc<DataDir>,
}

/// The parts of a starting node that must be released before another attempt.
struct Attempt {
    healing: Arc<Healing>,
    tasks: JoinSet<()>,
    store: Option<Arc<WatchedStore>>,
}

async fn listen(net: &Arc<dyn Net>, address: &Address, flag: &'static str) -> Result<Box<dyn Listener>, NodeError> {
    net.listen(address).await.map_err(|source| NodeError::Listen { address: address.clone(), flag, source })
}

impl Node {
    /// Starts a node and returns once it has joined its cluster. When forming a new cluster, this waits for all seeds.
    /// A node with corrupt data waits until the cluster has admitted it under a new ID.
    ///
    /// The future is boxed so that it is compiled once, in this crate, and not in every crate that starts a node.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub fn start(config: NodeConfig, seams: Seams) -> BoxFuture<'static, Result<Self, NodeError>> {
        Self::start_extended(config, seams, ExtendedConfig::default())
    }

    /// Like [`start`](Self::start), with further settings.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub fn start_extended(
        config: NodeConfig,
        seams: Seams,
        extended: ExtendedConfig,
    ) -> BoxFuture<'static, Result<Self, NodeError>> {
        Box::pin(async move {
            extended.required_mount.as_deref().map(check_mounted).transpose()?;
            let data_dir = Arc::new(DataDir::open(&config.data_dir)?);
            let pins = data_dir.pins().clone();
            let seams = Seams { vfs: pins.vfs(seams.vfs), ..seams };
            tokio::select! {
                started = Self::start_or_rejoin(config, seams, extended, data_dir) => started,
                replaced = pins.until_replaced() => Err(replaced.into()),
            }
        })
    }

    async fn start_or_rejoin(
        config: NodeConfig,
        seams: Seams,
        extended: ExtendedConfig,
        data_dir: Arc<DataDir>,
    ) -> Result<Self, NodeError> {
        loop {
            let mut attempt =
                Attempt { healing: Healing::new(extended.healing.clone()), tasks: JoinSet::new(), store: None };
            let error = match Self::run(config.clone(), seams.clone(), data_dir.clone(), &mut attempt).await {
                Ok(node) => return Ok(node),
                Err(error) => error,
            };
            attempt.tasks.shutdown().await;
            attempt.healing.abandon();
            attempt.store.iter().for_each(|store| store.close());
            // A replaced directory causes all kinds of errors.
            data_dir.pins().check()?;
            rejoin::ask_if_corrupt(error, &config, &extended.healing, &seams, &data_dir).await?;
        }
    }

    async fn run(
        config: NodeConfig,
        seams: Seams,
        data_dir: Arc<DataDir>,
        attempt: &mut Attempt,
    ) -> Result<Self, NodeError> {
        let Attempt { healing, tasks, store: opened } = attempt;
        let seams = Seams { vfs: healing.disk.vfs(seams.vfs), ..seams };
        let certificates = Certificates::new(&config)?;
        let peer_listener = listen(&seams.net, &config.peer_listen, "--peer-listen").await?;
        let mut client_listeners = vec![(ClientListener::First, listen(&seams.net, &config.listen, "--listen").await?)];
        for additional in &config.listeners {
            let listener = listen(&seams.net, &additional.listen, "--listeners").await?;
            client_listeners.push((ClientListener::Further(Arc::new(additional.clone())), listener));
        }
        if let Some(socket) = admin_socket::listen(data_dir.pins().root().clone()) {
            client_listeners.push((ClientListener::Owner, Box::new(socket)));
        }
        let http_listener = match &config.http_listen {
            Some(address) => Some(listen(&seams.net, address, "--http-listen").await?),
            None => None,
        };
        let open_store = {
            let config = config.clone();
            let seams = seams.clone();
            let data_dir = data_dir.clone();
            move || rejoin::open_store(&config, &seams, &data_dir)
        };
        let store = tokio::task::spawn_blocking(open_store)
            .await
            .unwrap_or_else(|error| Err(KvError(error.to_string()).into()))?;
        let store: Arc<dyn KvStore> = opened.insert(healing.disk.store(store, &data_dir.store())).clone();
        store_format::check(&store, Identity::is_saved(&store)?)?;
        store_format::check_level(&*store, seams.build.levels)?;
        let identity = Identity::load(&store)?;
        if identity.is_none() && data_dir.has_replicas() {
            return Err(NodeError::IdentityLost { path: config.data_dir });
        }
        if identity.is_none() && config.log.journal {
            verify_journal_is_unused(&*seams.vfs, &config.data_dir)?;
        }
        let archives = seams.archive.open(&config.archive)?;
        let net = dialer(&config, &seams, &data_dir, &store).await?;
        let cluster = Cluster::new(ClusterParts {
            config: config.clone(),
            healing: healing.clone(),
            store: store.clone(),
            net: net.clone(),
            build: seams.build,
            identity,
            certificates,
            report_progress: service_manager::status,
        });
        cluster.directory().update(stored_nodes(&*store)?.into_iter().map(|node| (node.id, node.place.peer_address)));
        let broker = Broker::new(cluster.clone());
        read_secrets(&cluster)?;
        let peer_listener = guard(peer_listener, &cluster, Port::Peers);
        tasks.spawn(PeerServer::run(cluster.clone(), Arc::new(BrokerServices(broker.clone())), peer_listener));
        for (kind, listener) in client_listeners {
            tasks.spawn(crate::listener::run(broker.clone(), kind, guard(listener, &cluster, Port::Clients)));
        }
        let mut web = None;
        if let Some(listener) = http_listener {
            let WebGuard(interface) = web.insert(Web::prepare(&broker));
            tasks.spawn(http::serve(guard(listener, &cluster, Port::Clients), broker.clone(), interface.clone()));
        }
        service_manager::ready();
        form(&cluster, Box::pin(check_restore(&archives, &config.archive))).await?;
        check_seeds(&cluster).await?;
        // `form` returns only with an identity.
        let Some(identity) = cluster.identity().cloned() else {
            return Err(NodeError::Store(KvError("the node has no identity".to_owned())));
        };
        let record = metadata_record(&store, &identity)?;
        let journal = journal::options(&seams, &data_dir, &record);
        let stamps = journal::stamps(&config, &journal, &store, &identity, &record);
        let start = {
            let log = config.log.clone();
            let journal = journal.clone();
            let stamps = stamps.clone();
            move || journal::start_verified(&log, journal, &stamps)
        };
        let engine =
            tokio::task::spawn_blocking(start).await.unwrap_or_else(|error| Err(NodeError::Engine(error.into())))?;
        let transport = Arc::new(transport(net, &identity, seams.build, cluster.directory().clone()));
        let environment =
            environment(&config, &seams, &data_dir, &store, identity.cluster, engine.clone(), transport.clone());
        let environment = Environment { archives, ..environment };
        let metadata = MetadataReplica::open(&environment, &record).await?;
        let joined =
            cluster.become_joined(identity, environment, journal, transport, metadata, broker.connections.slots());
        start_all(tasks, &cluster, &joined, data_dir.pins());
        broker.start(tasks, &joined);
        tasks.spawn(http::watch_catch_up(broker.clone()));
        service_manager::status(format_args!("node {} of cluster {}", joined.identity.node, joined.identity.cluster));
        Ok(Self { broker, tasks: std::mem::take(tasks), web, stamps, engine, _data_dir: data_dir })
    }

    /// Returns the identity of this node.
    #[must_use]
    pub fn identity(&self) -> Option<&Identity> {
        self.broker.cluster.identity()
    }

    /// Waits until this node can no longer take part in the cluster. The caller should then stop it.
    pub async fn expelled(&self) -> Expulsion {
        match self.broker.cluster.joined() {
            Some(joined) => joined.directory.expelled().await,
            None => std::future::pending().await,
        }
    }

    /// Transfers leadership, stops serving clients, stops all replicas, and saves their commit positions.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(self.shut_down())
    }

    async fn shut_down(mut self) {
        if let Some(WebGuard(web)) = &self.web {
            web.begin_shutdown();
        }
        service_manager::stopping();
        if let Some(joined) = self.broker.cluster.joined() {
            // Clients are still served during the transfer, so that they discover the new leaders.
            transfer_all_leadership(joined).await;
            audit::write_last_events(joined, &self.broker.audit).await;
        }
        if let Some(WebGuard(web)) = &self.web {
            web.until_drained().await;
        }
        self.tasks.shutdown().await;
        let Some(joined) = self.broker.cluster.joined().cloned() else { return };
        self.broker.transactions.stop();
        self.broker.coordinators.stop();
        let groups = joined.replicas.all_running();
        futures::future::join_all(groups.iter().map(|group| group.raft().shutdown())).await;
        joined.metadata.raft().shutdown().await;
        let engine = self.engine;
        let stamps = self.stamps;
        let last = move || {
            let ticked = joined.replicas.tick_all(&joined.metadata);
            journal::close(&engine, &stamps.store);
            if let Err(error) = stamps.advance() {
                tracing::warn!(%error, "cannot advance the stamps of the data directory");
            }
            ticked
        };
        let ticked = tokio::task::spawn_blocking(last).await;
        if let Ok(Err(error)) = ticked {
            tracing::error!(%error, "cannot write the committed marks");
        }
    }
}

/// Checks that a new cluster can be restored, if it is meant to be.
async fn check_restore(archives: &Archives, config: &ArchiveConfig) -> Result<(), NodeError> {
    if config.restore_from.is_some() {
        let (plan, _) =
            quorate_node_broker::archive::plan_for_cluster(archives, config).await.map_err(NodeError::Restore)?;
        plan.warnings.iter().for_each(|warning| tracing::warn!(warning, "planned the restore"));
    }
    Ok(())
}

/// Creates the dialer for peer connections from the network and the node key.
async fn dialer(
    config: &NodeConfig,
    seams: &Seams,
    data_dir: &DataDir,
    store: &Arc<dyn KvStore>,
) -> Result<Dialer, NodeError> {
    let root = data_dir.pins().root().clone();
    let store = store.clone();
    let open = move || Ok::<_, NodeError>(Keyring::open(node_key::open::<NodeError>(&root, &store)?, store)?);
    let keyring =
        tokio::task::spawn_blocking(open).await.unwrap_or_else(|error| Err(KvError(error.to_string()).into()));
    let announcement = Announcement::new(config.peer_advertised().clone());
    Ok(Dialer { net: seams.net.clone(), keyring: Arc::new(keyring?), announcement })
}

/// Creates the peer transport.
fn transport(net: Dialer, identity: &Identity, build: Build, directory: Arc<Directory>) -> NodeTransport {
    let us = Greeting { cluster: Some(identity.cluster), node: Some(identity.node), versions: build.peer_versions };
    NodeTransport::new(net, us, directory)
}

/// Creates the environment shared by the node's replicas.
pub(crate) fn environment(
    config: &NodeConfig,
    seams: &Seams,
    data_dir: &DataDir,
    store: &Arc<dyn KvStore>,
    cluster: ClusterId,
    engine: Arc<LogEngine>,
    transport: Arc<dyn PeerTransport>,
) -> Environment {
    engine.set_open_logs_max(open_files::replicas_max());
    Environment {
        cluster,
        directory: data_dir.replicas(),
        vfs: seams.vfs.clone(),
        store: store.clone(),
        engine,
        cold_reads: ColdReads::default(),
        archives: Arc::default(),
        key_indexes: KeyIndexes::new(seams.vfs.clone(), data_dir.key_indexes(), config.limits.key_index_memory),
        catch_up: BandwidthLimit::new(config.raft.catch_up_bytes_per_second),
        space: DiskSpace::new(config.log.reserve_bytes),
        changes: Changes::default(),
        transport,
        clock: seams.clock.clone(),
        raft: config.raft.clone(),
        elections: Elections::Node,
        levels: seams.build.levels,
    }
}

/// Returns the saved creation record of this node's metadata replica, or a new one.
pub(crate) fn metadata_record(store: &Arc<dyn KvStore>, identity: &Identity) -> Result<ReplicaRecord, KvError> {
    let replica = identity.metadata_replica;
    Ok(ReplicaRecords::new(store.clone()).get(replica)?.unwrap_or_else(|| ReplicaRecord {
        replica,
        log: replica,
        group: GroupId::Metadata,
        phase: ReplicaPhase::Creating,
        first_members: identity.formation().map(Formation::metadata_members).unwrap_or_default(),
        segment_bytes: METADATA_SEGMENT_BYTES,
    }))
}

/// The segment size of the metadata log. Sealed segments are deleted once they are applied.
const METADATA_SEGMENT_BYTES: u64 = 1 << 20;
