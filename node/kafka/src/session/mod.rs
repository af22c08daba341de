//! The state of one Kafka connection.

pub(crate) mod fetch_session;
pub(crate) mod misdirected;
pub(crate) mod names;
pub(crate) mod operations;
pub(crate) mod permissions;
pub(crate) mod reauthentication;

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use parking_lot::Mutex;
use quorate_kafka_protocol::{ApiKey, RequestHeader, Response};
use quorate_node_broker::{
    access::{KAFKA_LEAVE_MAX, Requirement, leave},
    quotas::RequestKind,
    session::ClientSession,
};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::ApiError;
use tokio::time::Instant;

use self::{fetch_session::FetchSession, misdirected::Misdirected, names::Names, reauthentication::Reauthentication};
use crate::wire::{EncodedResponse, close_reason::CloseReason, memory::ResponseMemory};

/// Returns the kind of an API's requests, which selects the quotas that delay them.
pub(crate) fn request_kind(api: ApiKey) -> RequestKind {
    match api {
        ApiKey::Produce => RequestKind::Write,
        ApiKey::Fetch => RequestKind::Read,
        _ => RequestKind::Other,
    }
}

/// The state shared by the requests of one connection.
pub(super) struct Session {
    pub(super) client: ClientSession,
    /// The topic names on the connection's listener.
    pub(super) names: Names,
    memory: ResponseMemory,
    /// The client id from the request header, for display.
    pub(crate) client_id: OnceLock<String>,
    /// The number of fetches so far.
    fetches: AtomicUsize,
    /// Empty while a fetch is running.
    pub(super) fetch_session: Mutex<Option<FetchSession>>,
    pub(super) misdirected: Mutex<Misdirected>,
    pub(super) reauthentication: Reauthentication,
}

impl Session {
    /// Creates the session of a client that has completed its handshake. It must reauthenticate by `expires`.
    pub(crate) fn new(client: ClientSession, expires: Option<Instant>) -> Self {
        let names = Names::of(client.listener.stream().cloned()).with_access(client.access.clone());
        let memory = ResponseMemory(client.memory());
        let reauthentication = Reauthentication::new(expires);
        Self {
            client,
            names,
            memory,
            client_id: Default::default(),
            fetches: Default::default(),
            fetch_session: Default::default(),
            misdirected: Default::default(),
            reauthentication,
        }
    }

    pub(super) fn memory(&self) -> &ResponseMemory {
        &self.memory
    }

    /// Encodes a response and claims memory for it until it is sent. `records` is the number of its bytes that are
    /// already claimed.
    pub(super) async fn encode<R: Response>(
        &self,
        header: &RequestHeader,
        response: R,
        records: usize,
    ) -> EncodedResponse {
        self.memory.encode(header, self.throttled(response), records).await
    }

    /// Sets the throttle time of a response.
    pub(super) fn throttled<R: Response>(&self, mut response: R) -> R {
        let delay = self.client.account.delay(request_kind(R::API));
        response.throttle(i32::try_from(delay.as_millis()).unwrap_or(i32::MAX));
        response
    }

    /// Returns the client id, or an empty string if the client sent none.
    pub(super) fn client_name(&self) -> String {
        self.client_id.get().cloned().unwrap_or_default()
    }

    /// Returns the node's cluster membership, or an error if the cluster does not serve this client.
    pub(super) fn allowed(&self) -> Result<&Arc<JoinedNode>, ApiError> {
        let joined = self.client.joined()?;
        self.client.access.check(&joined.metadata.state(), Requirement::Known)?;
        self.names.set_cluster(joined.identity.cluster);
        Ok(joined)
    }

    /// Returns the number of this fetch, which is used to rotate the starting partition.
    pub(super) fn next_fetch(&self) -> usize {
        self.fetches.fetch_add(1, Relaxed)
    }
}

/// Waits for a random delay before closing an unauthenticated connection that was opened before the cluster required
/// authentication. The delay spreads out reconnections.
pub(super) async fn close_unauthenticated(api: ApiKey) -> CloseReason {
    leave(KAFKA_LEAVE_MAX).await;
    CloseReason::LoginNeeded(api)
}
