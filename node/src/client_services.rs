//! Connects the peer port to the layers above it, for the peer requests that concern clients.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_metadata::AuditRecord;
use quorate_node_broker::{Broker, audit, quotas};
use quorate_node_cluster::{ClientServices, JoinedNode, net::Stream, peers::PeerFailure};
use quorate_protocol::AnonymousClient;

use crate::listener::forwarded;

#[derive(Debug)]
pub(crate) struct BrokerServices(pub(crate) Arc<Broker>);

impl ClientServices for BrokerServices {
    fn serve_forwarded(&self, stream: Stream) -> BoxFuture<'static, ()> {
        Box::pin(forwarded::serve_forwarded(self.0.clone(), stream))
    }

    fn anonymous_clients(&self, joined: &JoinedNode) -> Vec<AnonymousClient> {
        quotas::anonymous_clients(joined, &self.0.usage)
    }

    fn append_audit<'a>(
        &self,
        joined: &'a JoinedNode,
        records: &'a [AuditRecord],
    ) -> BoxFuture<'a, Result<(), PeerFailure>> {
        Box::pin(audit::append_here(joined, records))
    }

    fn archive_call<'a>(
        &'a self,
        joined: &'a Arc<JoinedNode>,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, PeerFailure>> {
        Box::pin(self.0.archive.serve_peer(joined, request))
    }

    fn transaction_call<'a>(
        &'a self,
        joined: &'a Arc<JoinedNode>,
        request: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, PeerFailure>> {
        Box::pin(self.0.transactions.serve_peer(joined, request))
    }
}
