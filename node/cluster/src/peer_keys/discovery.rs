//! Keys of nodes that join, or joined while this one was down or cut off.
//!
//! Such a node may lead the metadata group by now. In a sealed cluster, this one would refuse it, and never hear of it in the metadata.
//! So it asks the nodes that it knows.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_cluster_config::{NodeId, NodeKey};
use quorate_metadata::{MetadataCommand, MetadataReply, PeersRow};
use tokio::time::Instant;

use crate::{
    Cluster,
    peers::{Keyring, PeerFailure, within},
};

/// The version of the peer protocol from which on nodes tell the keys that they know.
const KEYS_SINCE: u16 = 10;
const CALL_TIMEOUT: Duration = Duration::from_millis(800);
/// How long the metadata may take to note the key of a node that joins.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks all nodes that this one knows for newer keys than it has.
pub(crate) async fn learn(cluster: &Cluster) {
    let Some(member) = cluster.member().filter(|_| cluster.asked_for_keys().is_due()) else { return };
    let known = cluster.keyring().trusted();
    let others = known.keys.keys().filter(|node| **node != member.identity.node);
    let revision = known.revision;
    let heard = join_all(others.map(|node| async move {
        let client = member.rpc.get(*node).await.ok()?;
        // What comes without TLS could come from anybody.
        if client.version < KEYS_SINCE || !client.is_secured {
            return None;
        }
        client.newer_keys(within(CALL_TIMEOUT), revision).await.ok()?
    }));
    for row in heard.await.into_iter().flatten() {
        adopt(cluster.keyring().clone(), row).await;
    }
}

/// Registers the key that a node has shown while it joined. In a sealed cluster, nobody would speak with it before.
pub(crate) async fn register(cluster: &Cluster, node: NodeId, key: NodeKey) -> Result<(), PeerFailure> {
    let member = cluster.member().ok_or(PeerFailure::NotReady)?;
    if member.metadata.state().allows_node_keys().is_err() {
        return Ok(());
    }
    let command = MetadataCommand::SetNodeKey { node, key };
    match member.execute(&command, Instant::now() + REGISTER_TIMEOUT).await {
        Ok((MetadataReply::NodeKeySet, index)) => {
            // Whoever asks this node for the keys next must find it among them.
            member.metadata.wait_applied(index, REGISTER_TIMEOUT).await;
            Ok(())
        }
        Ok((MetadataReply::Refused(refusal), _)) => Err(PeerFailure::Refused(refusal.to_string())),
        Ok((reply, _)) => Err(PeerFailure::Unknown(format!("unexpected reply {reply:?}"))),
        // It asks again, and gets the same id.
        Err(error) => Err(PeerFailure::Unknown(error.to_string())),
    }
}

/// Goes by this row from now on, if it is newer.
pub(crate) async fn adopt(keyring: Arc<Keyring>, row: PeersRow) {
    let adopted = tokio::task::spawn_blocking(move || keyring.adopt(&row)).await;
    if let Ok(Err(error)) = adopted {
        tracing::error!(%error, "the keys of the other nodes could not be saved; a restarted node goes by those before");
    }
}
