//! The state of one client connection that all protocols share.

mod admission;
mod listener;

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
};

use quorate_cluster_config::PartitionId;
use quorate_metadata::Identity;
use quorate_node_cluster::{
    JoinedNode,
    budget::{ClientBudget, Flow, Origin, Ticket},
};
use quorate_protocol::{ApiError, ClientProtocol};

use crate::{
    Broker,
    access::Access,
    auth::allows_anonymous,
    caller::Caller,
    coordinators::next_event,
    counters::COUNTERS,
    errors,
    limits::{ClientMemory, ConnectionActivity},
    load::QueuedRequest,
    quotas::Account,
};

pub use admission::{AdmissionError, AdmissionGuard};
pub use listener::ClientListener;

/// The identity, permissions, quota account and memory budgets of one client connection.
#[derive(Debug)]
pub struct ClientSession {
    /// The state shared with all other clients.
    pub broker: Arc<Broker>,
    /// The listener that accepted the connection.
    pub listener: ClientListener,
    /// The address and the identity of the client.
    pub caller: Caller,
    /// The activity of the connection, which decides whether it can be evicted.
    pub activity: Arc<ConnectionActivity>,
    /// The permissions of the client.
    pub access: Arc<Access>,
    /// The resource usage of the client's user on this node.
    pub account: Arc<Account>,
    /// False if the node is at its connection limit. Then only an administrator is admitted.
    pub has_slot: bool,
    /// The position of the connection's opening among the node's [events](next_event).
    pub(crate) opened: u64,
    /// The key by which the node's resources are shared among clients.
    origin: Origin,
    /// The size of the connection's previous request, other than an append.
    request_size: AtomicU32,
}

impl ClientSession {
    /// Creates the session of a client that has just connected.
    #[must_use]
    pub fn new(broker: Arc<Broker>, listener: ClientListener, caller: Caller) -> Self {
        let access = Arc::new(Access::of(broker.audit.clone(), caller.from.ip()));
        let origin = caller.from.into();
        Self {
            broker,
            listener,
            caller,
            activity: Arc::default(),
            access,
            account: Arc::default(),
            has_slot: true,
            opened: next_event(),
            origin,
            request_size: AtomicU32::new(0),
        }
    }

    /// Completes the handshake. An unauthenticated client is listed as connected until the returned value is dropped.
    #[must_use]
    pub fn begin(&self, protocol: ClientProtocol) -> impl Sized + use<> {
        self.activity.enter();
        self.access.follow(&self.caller.who);
        self.broker.usage.anonymous.track(&self.caller, protocol)
    }

    /// Returns this node as a cluster member.
    ///
    /// # Errors
    /// `NotReady` until the node knows the permissions of this client.
    pub fn joined(&self) -> Result<&Arc<JoinedNode>, ApiError> {
        self.caller.joined(&self.broker.cluster).ok_or_else(errors::not_ready)
    }

    /// Returns true if the client must authenticate before it can send requests. A node that is not ready does not know
    /// that yet.
    #[must_use]
    pub fn needs_login(&self) -> bool {
        self.caller.who == Identity::Anonymous
            && self.joined().is_ok_and(|joined| !allows_anonymous(&joined.metadata.state()))
    }

    /// Queues a request other than an append, as soon as it has been read.
    pub fn queue_request(&self) -> QueuedRequest {
        self.broker.load.queue_request(self.flow(None), &self.request_size)
    }

    /// Runs that request in its turn. It is pinned, so that it is not stored twice.
    pub fn in_turn<T>(
        &self,
        queued: QueuedRequest,
        request: Pin<&mut impl Future<Output = T>>,
    ) -> impl Future<Output = T> {
        self.broker.load.run_request(queued, &self.request_size, request)
    }

    /// Queues a batch of this size for its turn.
    pub(crate) fn queue_append(&self, partition: PartitionId, bytes: usize) -> Ticket {
        self.broker.load.queue_append(self.flow(Some(partition)), bytes)
    }

    fn flow(&self, partition: Option<PartitionId>) -> Flow {
        Flow { origin: self.origin, connection: self.opened, partition }
    }

    /// The client's share of the memory for requests and responses.
    #[must_use]
    pub fn memory(&self) -> ClientMemory {
        self.broker.request_memory.of(self.origin)
    }

    /// The client's share of the bytes of appends in flight.
    #[must_use]
    pub fn append_budget(&self) -> ClientBudget {
        self.broker.append_bytes.of(self.origin)
    }

    /// The client's share of the memory for decompressing appended batches.
    #[must_use]
    pub fn validation_budget(&self) -> ClientBudget {
        self.broker.validation_bytes.of(self.origin)
    }

    /// The client's share of the bytes of fetched records that wait to be sent.
    #[must_use]
    pub fn fetch_budget(&self) -> ClientBudget {
        self.broker.fetch_bytes.of(self.origin)
    }

    /// The client's share of the slots for fetches that wait for records, one for each partition.
    #[must_use]
    pub fn parking_budget(&self) -> ClientBudget {
        self.broker.parked_fetches.of(self.origin)
    }

    /// The client's share of the memory for fetch sessions, in bytes.
    #[must_use]
    pub fn fetch_session_budget(&self) -> ClientBudget {
        self.broker.fetch_sessions.of(self.origin)
    }

    /// Counts the records of a fetch response, in the metrics and against the user's quota.
    pub(crate) fn count_fetched(&self, bytes: usize) {
        COUNTERS.fetched_bytes.fetch_add(bytes as u64, Relaxed);
        self.account.charge_fetch(bytes);
    }
}
