//! The state of one Kafka connection.

pub(crate) mod names;
pub(crate) mod permissions;
pub(crate) mod reauthentication;

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

use quorate_kafka_protocol::{ApiKey, RequestHeader, Response};
use quorate_node_broker::{
    access::{KAFKA_LEAVE_MAX, Requirement, leave},
    session::ClientSession,
};
use quorate_node_cluster::Member;
use quorate_protocol::ApiError;
use tokio::time::Instant;

use self::{names::Names, reauthentication::Reauthentication};
use crate::wire::{EncodedResponse, close_reason::CloseReason, memory::ResponseMemory};

/// What the requests of one connection share.
pub(super) struct Session {
    pub(super) client: ClientSession,
    /// What topics are called at the listener of the connection.
    pub(super) names: Names,
    memory: ResponseMemory,
    /// The client's name for itself, for people.
    pub(crate) client_id: OnceLock<String>,
    /// The number of fetches so far.
    fetches: AtomicUsize,
    pub(super) reauth: Reauthentication,
}

impl Session {
    /// Creates the session of a client that has completed its handshake. It must reauthenticate by `expires`.
    pub(crate) fn new(client: ClientSession, expires: Option<Instant>) -> Self {
        let names = Names::of(client.listener.stream().cloned()).used_by(client.access.clone());
        let (memory, reauth) = (ResponseMemory(client.memory()), Reauthentication::new(expires));
        Self { client, names, memory, client_id: OnceLock::new(), fetches: AtomicUsize::new(0), reauth }
    }

    pub(super) fn memory(&self) -> &ResponseMemory {
        &self.memory
    }

    /// Encodes a response, and claims its bytes until they are sent. The `records` in it have a claim already.
    pub(super) async fn encode<R: Response>(
        &self,
        header: &RequestHeader,
        response: R,
        records: usize,
    ) -> EncodedResponse {
        self.memory.encode(header, self.throttled(response), records).await
    }

    /// A response that tells for how long the client is held back.
    pub(super) fn throttled<R: Response>(&self, mut response: R) -> R {
        let delay = self.client.account.delay();
        response.throttle(i32::try_from(delay.as_millis()).unwrap_or(i32::MAX));
        response
    }

    /// The client's name for itself, empty if it has none.
    pub(super) fn client_name(&self) -> String {
        self.client_id.get().cloned().unwrap_or_default()
    }

    /// The node as a member of its cluster, if that serves this client at all.
    pub(super) fn allowed(&self) -> Result<&Arc<Member>, ApiError> {
        let member = self.client.member()?;
        self.client.access.check(&member.metadata.state(), Requirement::Known)?;
        Ok(member)
    }

    /// Counts the fetches, so that each begins with another partition.
    pub(super) fn next_fetch(&self) -> usize {
        self.fetches.fetch_add(1, Relaxed)
    }
}

/// Waits until a client has to go that came before logins were needed.
pub(super) async fn shut_out(asked: ApiKey) -> CloseReason {
    leave(KAFKA_LEAVE_MAX).await;
    CloseReason::LoginNeeded(asked)
}
