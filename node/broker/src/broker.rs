//! The state that all clients of a node share.

use std::sync::Arc;

use quorate_node_cluster::{Cluster, JoinedNode, budget::Budget};
use tokio::{runtime::Handle, task::JoinSet};

use crate::{
    archive::ArchiveService,
    audit::{self, Audit},
    auth::Logins,
    coordinators::Coordinators,
    limits::{ConnectionTable, RequestMemory},
    load::{Load, control_load},
    quotas::Usage,
    transaction_service::TransactionService,
};

/// The memory for batches that are being decompressed on blocking threads.
const VALIDATION_BYTES: u64 = 64 << 20;
/// The maximum number of fetches that wait on a node, over all connections. Each takes about half a KiB.
const PARKED_FETCHES_MAX: u64 = 256 * 1024;
/// The memory of all fetch sessions of Kafka clients. Further clients fetch without a session.
const FETCH_SESSION_BYTES_MAX: u64 = 32 << 20;

/// The state that all clients of a node share. It exists before the node has joined a cluster.
#[derive(Debug)]
pub struct Broker {
    /// The layer below.
    pub cluster: Arc<Cluster>,
    /// The connections to the client listeners.
    pub connections: Arc<ConnectionTable>,
    /// The connections that the HTTP interface of a node opens on behalf of its clients.
    pub forwarded_connections: Arc<ConnectionTable>,
    /// Resource usage by user, for quotas.
    pub usage: Arc<Usage>,
    /// The queues in which requests wait for their turn.
    pub load: Arc<Load>,
    /// The authenticator.
    pub logins: Logins,
    /// The audit events of this node's clients.
    pub audit: Arc<Audit>,
    /// The consumer group coordinators.
    pub coordinators: Arc<Coordinators>,
    /// The transaction coordinators, and the way to those on other nodes.
    pub transactions: Arc<TransactionService>,
    /// Backups and restores.
    pub archive: Arc<ArchiveService>,
    pub(crate) request_memory: RequestMemory,
    /// Bytes of appends in flight.
    pub(crate) append_bytes: Arc<Budget>,
    /// Bytes of memory for decompressing appended batches.
    pub(crate) validation_bytes: Arc<Budget>,
    /// Bytes of fetched records that wait to be sent.
    pub(crate) fetch_bytes: Arc<Budget>,
    /// Slots for fetches that wait for records.
    pub(crate) parked_fetches: Arc<Budget>,
    pub(crate) fetch_sessions: Arc<Budget>,
    /// Refreshes the metadata for appends to mirrors.
    pub(crate) mirror_refresh: Arc<crate::metadata_refresh::SharedRefresh>,
}

impl Broker {
    /// Creates the broker with the limits in the node's configuration.
    #[must_use]
    pub fn new(cluster: Arc<Cluster>) -> Arc<Self> {
        let limits = &cluster.config().limits;
        let audit = Arc::<Audit>::default();
        let coordinators = Arc::<Coordinators>::default();
        let transactions = TransactionService::new(coordinators.clone());
        let worker_threads = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
        Arc::new(Self {
            connections: ConnectionTable::new(limits.client_connections as usize),
            forwarded_connections: ConnectionTable::new(limits.http_connections as usize),
            usage: Arc::default(),
            load: Arc::new(Load::new(worker_threads)),
            logins: Logins::new(audit.clone()),
            audit,
            archive: ArchiveService::new(coordinators.clone(), transactions.clone()),
            transactions,
            coordinators,
            request_memory: RequestMemory::default(),
            append_bytes: Budget::new(limits.append_bytes_in_flight),
            validation_bytes: Budget::new(VALIDATION_BYTES),
            fetch_bytes: Budget::new(limits.fetch_bytes_in_flight),
            parked_fetches: Budget::new(PARKED_FETCHES_MAX),
            fetch_sessions: Budget::new(FETCH_SESSION_BYTES_MAX),
            mirror_refresh: Arc::default(),
            cluster,
        })
    }

    /// Starts the background tasks of this layer. Two write to the audit topic: one for the events of this node's
    /// clients, and one, on the metadata leader only, for metadata changes. Two see to it that no transaction hangs.
    /// One adjusts the admission of appends to the load.
    pub fn start(&self, tasks: &mut JoinSet<()>, joined: &Arc<JoinedNode>) {
        tasks.spawn(control_load(joined.clone(), self.load.clone(), self.usage.clone()));
        tasks.spawn(audit::write_events(joined.clone(), self.audit.clone()));
        tasks.spawn(audit::write_metadata_changes(joined.clone()));
        self.archive.start(tasks, joined);
        tasks.spawn(self.transactions.clone().start_led_coordinators(joined.clone()));
        tasks.spawn(self.transactions.clone().resolve_old_transactions(joined.clone()));
    }
}
