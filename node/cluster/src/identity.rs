//! The identity of this node. It is assigned and persisted once, when the node forms or joins a cluster.
//!
//! ```text
//! key 'n' 'i'   value bincode of Identity
//! key 'n' 'j'   value u128 big-endian, the join token of a node without an identity
//! ```

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{Address, ClusterId, NodeId, ReplicaId};
use quorate_raft::{FAMILY_NODE, KvBatch, KvError, KvStore, Members};
use serde::{Deserialize, Serialize};

const KEY: &[u8] = &[FAMILY_NODE, b'i'];
const JOIN_TOKEN: &[u8] = &[FAMILY_NODE, b'j'];

/// The initial membership that the seeds of a new cluster agree on. Each seed persists it and never accepts another
/// one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Formation {
    /// The new cluster.
    pub cluster: ClusterId,
    /// The initial nodes by ID, with their peer addresses at the time of formation.
    pub nodes: BTreeMap<NodeId, Address>,
}

impl Formation {
    /// Creates a formation of the given seeds, numbered in ascending order of address.
    #[must_use]
    pub fn new(cluster: ClusterId, seeds: &[Address]) -> Self {
        let mut seeds = seeds.to_vec();
        seeds.sort();
        Self { cluster, nodes: (1..).map(NodeId).zip(seeds).collect() }
    }

    /// Returns the initial replicas of the metadata group: one per node, with the node ID as the replica ID.
    #[must_use]
    pub fn metadata_members(&self) -> Members {
        self.nodes.keys().map(|node| (ReplicaId(node.0), *node)).collect()
    }
}

/// The way in which a node became part of its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The node was one of the seeds that formed the cluster.
    Formed(Formation),
    /// The node joined an existing cluster, which had these nodes and peer addresses.
    Joined(BTreeMap<NodeId, Address>),
    /// Like [`Formed`](Self::Formed), but with a cluster secret: authentication and mutual TLS apply from the start.
    FormedClosed(Formation),
}

/// A node's identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// This node.
    pub node: NodeId,
    /// This node's replica of the metadata group.
    pub metadata_replica: ReplicaId,
    /// The way in which the node got its identity.
    pub origin: Origin,
}

impl Identity {
    /// Creates the identity of a seed in a formation.
    #[must_use]
    pub fn formed(node: NodeId, formation: Formation) -> Self {
        let cluster = formation.cluster;
        let metadata_replica = ReplicaId(node.0);
        Self { cluster, node, metadata_replica, origin: Origin::Formed(formation) }
    }

    /// Creates the identity of a seed in a cluster that is formed with a secret.
    #[must_use]
    pub fn formed_closed(node: NodeId, formation: Formation) -> Self {
        let cluster = formation.cluster;
        let metadata_replica = ReplicaId(node.0);
        Self { cluster, node, metadata_replica, origin: Origin::FormedClosed(formation) }
    }

    /// Returns true if this node formed its cluster with a cluster secret.
    #[must_use]
    pub fn was_formed_with_authentication(&self) -> bool {
        matches!(self.origin, Origin::FormedClosed(_))
    }

    /// The same as [`was_formed_with_authentication`](Self::was_formed_with_authentication).
    #[must_use]
    pub fn is_formed_closed(&self) -> bool {
        self.was_formed_with_authentication()
    }

    /// Returns the formation that this node was part of, or `None` if it joined later.
    #[must_use]
    pub fn formation(&self) -> Option<&Formation> {
        match &self.origin {
            Origin::Formed(formation) | Origin::FormedClosed(formation) => Some(formation),
            Origin::Joined(_) => None,
        }
    }

    /// Returns the nodes that existed when this node got its identity, with their peer addresses.
    #[must_use]
    pub fn first_known(&self) -> &BTreeMap<NodeId, Address> {
        match &self.origin {
            Origin::Formed(formation) | Origin::FormedClosed(formation) => &formation.nodes,
            Origin::Joined(nodes) => nodes,
        }
    }

    /// Returns true if the store contains an identity.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn is_saved(store: &Arc<dyn KvStore>) -> Result<bool, KvError> {
        Ok(store.get(KEY)?.is_some())
    }

    /// Loads the identity from the store, if there is one.
    ///
    /// # Errors
    /// Fails if the store cannot be read or the identity is malformed.
    pub fn load(store: &Arc<dyn KvStore>) -> Result<Option<Self>, KvError> {
        let Some(value) = store.get(KEY)? else { return Ok(None) };
        bincode::deserialize(&value)
            .map(Some)
            .map_err(|error| KvError(format!("the node's identity is malformed: {error}")))
    }

    /// Saves the identity durably.
    ///
    /// # Errors
    /// Fails if the store cannot be written.
    pub fn save(&self, store: &Arc<dyn KvStore>) -> Result<(), KvError> {
        let value = bincode::serialize(self).map_err(|error| KvError(error.to_string()))?;
        store.write(KvBatch::default().put(KEY.to_vec(), value))?;
        store.flush()
    }
}

/// Returns the random token that identifies this node while it joins. The token is persisted before its first use, so
/// that a node that crashes while joining does not get two IDs.
///
/// # Errors
/// Fails if the store cannot be read or written, or if the token is malformed.
pub(crate) fn join_token(store: &Arc<dyn KvStore>) -> Result<u128, KvError> {
    if let Some(value) = store.get(JOIN_TOKEN)? {
        let value = value.try_into().map_err(|_| KvError("the node's join token is malformed".to_owned()))?;
        return Ok(u128::from_be_bytes(value));
    }
    // 0 means no token.
    let token: u128 = rand::random::<u128>().max(1);
    store.write(KvBatch::default().put(JOIN_TOKEN.to_vec(), token.to_be_bytes().to_vec()))?;
    store.flush()?;
    Ok(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_types_are_as_written_down() {
        use quorate_layout::{assert_pinned, layout};
        assert_pinned("stored-types.txt", layout::<Identity>());
    }

    #[test]
    fn the_keys_of_the_node_do_not_change() {
        use crate::{health::clocks, node_key, peers::keyring};
        let keys = [KEY, JOIN_TOKEN, node_key::KNOWN, clocks::TRUSTED_KEY, keyring::KEY, clocks::KEY];
        assert_eq!(keys, [b"ni", b"nj", b"nk", b"nl", b"np", b"nt"]);
    }
}
