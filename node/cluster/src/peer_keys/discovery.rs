//! Discovery and registration of the keys of new nodes, including nodes that joined while this one was down or
//! partitioned.
//!
//! Such a node may have become the metadata leader. With mutual TLS, this node would reject it and so never receive the
//! metadata that contains its key. It therefore fetches the keys from the nodes that it already knows.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_cluster_config::{NodeId, NodeKey};
use quorate_metadata::{MetadataCommand, MetadataReply, PeersRow};
use tokio::time::Instant;

use crate::{
    Cluster,
    peers::{Keyring, PeerFailure, within},
};

/// The first peer protocol version that supports `newer_keys`.
const KEYS_SINCE: u16 = 10;
const CALL_TIMEOUT: Duration = Duration::from_millis(800);
/// The timeout for recording the key of a joining node in the metadata.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks all known nodes for a newer set of keys.
pub(crate) async fn learn(cluster: &Cluster) {
    let Some(joined) = cluster.joined().filter(|_| cluster.key_lookups().is_due()) else { return };
    let known = cluster.keyring().trusted();
    let others = known.keys.keys().filter(|node| **node != joined.identity.node);
    let revision = known.revision;
    let heard = join_all(others.map(|node| async move {
        let client = joined.rpc.get(*node).await.ok()?;
        // A response without TLS is not authenticated.
        if client.version < KEYS_SINCE || !client.is_secured {
            return None;
        }
        client.newer_keys(within(CALL_TIMEOUT), revision).await.ok()?
    }));
    for row in heard.await.into_iter().flatten() {
        adopt(cluster.keyring().clone(), row).await;
    }
}

/// Registers the key that a node presented while joining. With mutual TLS, no node accepts it until then.
pub(crate) async fn register(cluster: &Cluster, node: NodeId, key: NodeKey) -> Result<(), PeerFailure> {
    let joined = cluster.joined().ok_or(PeerFailure::NotReady)?;
    if joined.metadata.state().allows_node_keys().is_err() {
        return Ok(());
    }
    let timeout = joined.delays.extended(REGISTER_TIMEOUT);
    let command = MetadataCommand::SetNodeKey { node, key };
    match joined.execute(&command, Instant::now() + timeout).await {
        Ok((MetadataReply::NodeKeySet, index)) => {
            // The next `newer_keys` response of this node must include the key.
            joined.metadata.wait_applied(index, timeout).await;
            Ok(())
        }
        Ok((MetadataReply::Refused(rejection), _)) => Err(PeerFailure::Refused(rejection.to_string())),
        Ok((reply, _)) => Err(PeerFailure::Unknown(format!("unexpected reply {reply:?}"))),
        // The joining node retries and gets the same ID.
        Err(error) => Err(PeerFailure::Unknown(error.to_string())),
    }
}

/// Adopts this set of keys if it is newer than the current one.
pub(crate) async fn adopt(keyring: Arc<Keyring>, row: PeersRow) {
    let adopted = tokio::task::spawn_blocking(move || keyring.adopt(&row)).await;
    if let Ok(Err(error)) = adopted {
        tracing::error!(%error, "cannot save the keys of the other nodes; after a restart, this node will use the \
             previous keys");
    }
}
