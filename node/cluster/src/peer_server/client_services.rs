//! The only way from the peer port to the layers above it.

use std::{fmt::Debug, sync::Arc};

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_metadata::AuditRecord;
use quorate_protocol::AnonymousClient;

use crate::{JoinedNode, net::Stream, peers::PeerFailure};

/// The requests on the peer port that concern clients. The layers above implement them.
pub trait ClientServices: Debug + Send + Sync {
    /// Serves a client that another node has authenticated and forwards.
    fn serve_forwarded(&self, stream: Stream) -> BoxFuture<'static, ()>;

    /// Returns the unauthenticated clients that this node has seen.
    fn anonymous_clients(&self, joined: &JoinedNode) -> Vec<AnonymousClient>;

    /// Appends the audit records of another node to the audit topic, which this node must lead.
    fn append_audit<'a>(
        &self,
        joined: &'a JoinedNode,
        records: &'a [AuditRecord],
    ) -> BoxFuture<'a, Result<(), PeerFailure>>;

    /// Serves a request between the coordinator and a participant of a transaction.
    fn transaction_call<'a>(
        &'a self,
        joined: &'a Arc<JoinedNode>,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, PeerFailure>>;

    /// Serves a request about the archive.
    fn archive_call<'a>(
        &'a self,
        joined: &'a Arc<JoinedNode>,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, PeerFailure>>;
}
