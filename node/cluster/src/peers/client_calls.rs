//! The peer requests that the broker layer sends on behalf of its clients.

use std::time::Duration;

use bytes::Bytes;
use quorate_cluster_config::NodeId;
use quorate_metadata::AuditRecord;
use quorate_protocol::AnonymousClient;

use super::{PeerFailure, RpcPool, within};

/// The first version of the peer protocol that has these requests.
const SINCE: u16 = 10;

impl RpcPool {
    /// Asks the leader of the audit topic to append records.
    ///
    /// # Errors
    /// Fails if the node is not the leader, cannot be reached, or runs an older build.
    pub async fn append_audit(
        &self,
        leader: NodeId,
        records: &[AuditRecord],
        timeout: Duration,
    ) -> Result<(), PeerFailure> {
        let client = self.get(leader).await.map_err(PeerFailure::Unknown)?;
        if client.version < SINCE {
            return Err(PeerFailure::Unknown(format!("node {leader} does not accept audit records yet")));
        }
        match client.record(within(timeout), records.to_vec()).await {
            Ok(response) => response,
            Err(error) => {
                client.discard_after(&error);
                Err(PeerFailure::Unknown(error.to_string()))
            }
        }
    }

    /// Sends a request about transactions. The metadata level guarantees that the node supports it.
    ///
    /// # Errors
    /// Fails if the node cannot be reached, or is not ready.
    pub async fn transaction_call(
        &self,
        node: NodeId,
        request: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, PeerFailure> {
        let client = self.get(node).await.map_err(PeerFailure::Unknown)?;
        match client.transaction_call(within(timeout), request).await {
            Ok(response) => response,
            Err(error) => {
                client.discard_after(&error);
                Err(PeerFailure::Unknown(error.to_string()))
            }
        }
    }

    /// Sends a request about the archive. The metadata level guarantees that the node supports it.
    ///
    /// # Errors
    /// Fails if the node cannot be reached, or is not ready.
    pub async fn archive_call(&self, node: NodeId, request: Bytes, timeout: Duration) -> Result<Bytes, PeerFailure> {
        let client = self.get(node).await.map_err(PeerFailure::Unknown)?;
        match client.archive_call(within(timeout), request).await {
            Ok(response) => response,
            Err(error) => {
                client.discard_after(&error);
                Err(PeerFailure::Unknown(error.to_string()))
            }
        }
    }

    /// Returns the unauthenticated clients that a node has seen, or `None` if it does not respond or runs an older
    /// build.
    pub async fn anonymous_clients(&self, node: NodeId, timeout: Duration) -> Option<Vec<AnonymousClient>> {
        let peer = self.get(node).await.ok().filter(|peer| peer.version >= SINCE)?;
        peer.anonymous_clients(within(timeout)).await.ok()?.ok()
    }
}
