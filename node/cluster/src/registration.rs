//! The tasks that register this node's addresses and key in the metadata, and track those of the other nodes.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{NodeConfig, limits::METADATA_WAIT_MAX};
use quorate_metadata::{MetadataCommand, MetadataReply, NodePlace};
use tokio::time::Instant;

use crate::{JoinedNode, metadata::execute, monitor::exposure, peer_keys::discovery::adopt};

const REGISTER_PAUSE: Duration = Duration::from_millis(200);
/// The delay after a rejected registration. Only an operator or a different build can change that outcome.
const REJECTED_PAUSE: Duration = Duration::from_secs(10);
const REGISTER_TIMEOUT: Duration = Duration::from_secs(2);

/// Registers this node's addresses, and does so again if another process has replaced them and is gone.
pub(crate) async fn keep_registered(joined: Arc<JoinedNode>) {
    let place = own_place(&joined.config);
    let mut applied = joined.metadata.applied_end();
    loop {
        register(joined.clone()).await;
        tokio::time::sleep(REGISTER_TIMEOUT).await;
        while joined.metadata.state().node(joined.identity.node).is_none_or(|row| row.place == place) {
            if applied.changed().await.is_err() {
                return;
            }
        }
    }
}

/// Returns the advertised addresses and the rack of this node.
pub(crate) fn own_place(config: &NodeConfig) -> NodePlace {
    NodePlace {
        client_address: config.advertised().clone(),
        peer_address: config.peer_advertised().clone(),
        rack: config.rack.clone(),
    }
}

/// Registers this node's addresses in the metadata, and retries until that succeeds.
async fn register(joined: Arc<JoinedNode>) {
    let command = MetadataCommand::RegisterNode {
        node: joined.identity.node,
        metadata_replica: joined.identity.metadata_replica,
        place: own_place(&joined.config),
        levels: joined.replicas.environment().levels,
    };
    loop {
        match execute::anywhere(&joined, &command, Instant::now() + joined.delays.extended(REGISTER_TIMEOUT)).await {
            Ok((MetadataReply::NodeRegistered, index)) => {
                // Until the entry is applied, this node may not know that the cluster requires authentication.
                joined.metadata.wait_applied(index, METADATA_WAIT_MAX).await;
                if let Some(open) = exposure::condition(&joined) {
                    tracing::warn!("{}", open.message);
                }
                return;
            }
            Ok((MetadataReply::Refused(refusal), _)) => {
                tracing::error!(%refusal, "cannot register this node");
                tokio::time::sleep(REJECTED_PAUSE).await;
            }
            Ok((reply, _)) => tracing::error!(?reply, "cannot register this node"),
            Err(error) => tracing::debug!(%error, "this node is not registered yet"),
        }
        tokio::time::sleep(REGISTER_PAUSE).await;
    }
}

/// Registers the key of this node as soon as all nodes support node keys.
pub(crate) async fn register_key(joined: Arc<JoinedNode>) {
    let node = joined.identity.node;
    let key = joined.keyring().own();
    let mut applied = joined.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        let state = joined.metadata.state();
        if state.peers().keys.get(&node) == Some(&key) {
            return;
        }
        if state.allows_node_keys().is_err() || state.node(node).is_none() {
            if applied.changed().await.is_err() {
                return;
            }
            continue;
        }
        let command = MetadataCommand::SetNodeKey { node, key };
        match execute::anywhere(&joined, &command, Instant::now() + joined.delays.extended(REGISTER_TIMEOUT)).await {
            Ok((MetadataReply::NodeKeySet, _)) => return,
            Ok((reply, _)) => {
                tracing::error!(?reply, "cannot register the key of this node");
                tokio::time::sleep(REJECTED_PAUSE).await;
            }
            Err(error) => {
                tracing::debug!(%error, "the key of this node is not registered yet");
                tokio::time::sleep(REGISTER_PAUSE).await;
            }
        }
    }
}

/// Keeps the peer addresses and the keys of the nodes in sync with the metadata.
pub(crate) async fn keep_directory(joined: Arc<JoinedNode>) {
    let mut applied = joined.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        let state = joined.metadata.state();
        if state.peers().revision > joined.keyring().trusted().revision {
            adopt(joined.keyring().clone(), state.peers().as_ref().clone()).await;
        }
        joined.directory.update(state.nodes().map(|node| (node.id, node.place.peer_address.clone())));
        joined.directory.retain(|node| !state.is_shunned(node));
        if applied.changed().await.is_err() {
            return;
        }
    }
}
