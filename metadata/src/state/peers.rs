//! The keys that identify the nodes, and the security mode between nodes.
//!
//! Both are stored in one small row, which nodes also exchange directly. Otherwise a node that was down for a long time
//! would reject the peers that could bring it up to date.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{NodeId, NodeKey};
use serde::{Deserialize, Serialize};

use super::{Leaving, LevelTooLow, MetadataState, Row};
use crate::command::{MetadataRefusal, MetadataReply};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// The level that introduces node keys.
const NODE_KEYS: u32 = 5;
/// Far more revisions than lost commands could have used.
const REVISIONS_SKIPPED: u64 = 1 << 20;

/// The security mode between the nodes of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerSecurity {
    /// No TLS. Anyone who can reach a peer port is trusted as a node.
    Open,
    /// TLS where both sides support it: the transition to mutual TLS.
    Moving,
    /// Mutual TLS only, and only with nodes whose keys are registered.
    Sealed,
}

/// The node keys and the security mode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeersRow {
    /// Increases with each change, so that a node adopts the newest row from any source.
    pub revision: u64,
    /// `None` until it is set explicitly. A cluster that formed with a secret uses mutual TLS even before that.
    pub security: Option<PeerSecurity>,
    /// The key of each node that has registered one.
    pub keys: BTreeMap<NodeId, NodeKey>,
}

impl PeersRow {
    /// The node that has a key.
    #[must_use]
    pub fn owner(&self, key: NodeKey) -> Option<NodeId> {
        self.keys.iter().find(|(_, known)| **known == key).map(|(node, _)| *node)
    }

    /// Returns true if only nodes with registered keys may connect.
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        self.security == Some(PeerSecurity::Sealed)
    }

    /// Merges a row received from a peer into this one. Returns `None` if the received row is not newer.
    ///
    /// Until the cluster sets a mode, the nodes that formed it keep the mode that they agreed on.
    #[must_use]
    pub fn updated(&self, heard: &Self) -> Option<Self> {
        if heard.revision <= self.revision {
            return None;
        }
        let mut newer = heard.clone();
        if heard.security.is_none() {
            newer.security = self.security;
            for (node, key) in &self.keys {
                newer.keys.entry(*node).or_insert(*key);
            }
        }
        Some(newer)
    }
}

impl MetadataState {
    /// The keys of the nodes, and the security mode between them.
    #[must_use]
    pub fn peers(&self) -> &Arc<PeersRow> {
        &self.peers
    }

    /// Checks that the metadata level supports node keys.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn allows_node_keys(&self) -> Result<(), LevelTooLow> {
        self.require_level(NODE_KEYS, "encrypted connections between nodes")
    }

    /// The nodes that have not registered a key, excluding those declared dead.
    pub fn without_key(&self) -> impl Iterator<Item = NodeId> {
        let counts = self.nodes.values().filter(|node| node.leaving != Some(Leaving::Dead)).map(|node| node.id);
        counts.filter(|node| !self.peers.keys.contains_key(node))
    }

    /// Registers the key of a node. The key never changes afterward.
    pub(super) fn set_node_key(&mut self, id: NodeId, key: NodeKey) -> Applied {
        if !self.nodes.contains_key(&id) {
            return Err(self.unknown_node(id));
        }
        let invalid = |why: String| Err(MetadataRefusal::Invalid(why));
        match (self.peers.keys.get(&id), self.peers.owner(key)) {
            (Some(known), _) if *known == key => Ok((MetadataReply::NodeKeySet, Vec::new())),
            (Some(known), _) => invalid(format!("node {id} is registered with another key, {known}")),
            (None, Some(owner)) => invalid(format!("the key {key} belongs to node {owner}")),
            (None, None) => {
                let rows = vec![self.changed_peers(|peers| _ = peers.keys.insert(id, key))];
                self.load(rows.clone());
                Ok((MetadataReply::NodeKeySet, rows))
            }
        }
    }

    /// Sets the security mode between nodes. `revision` is the revision that the decision is based on, if any.
    pub(super) fn set_peer_security(&mut self, revision: Option<u64>, security: PeerSecurity) -> Applied {
        let present = &self.peers;
        let invalid = |why: String| Err(MetadataRefusal::Invalid(why));
        if revision.is_some_and(|revision| revision != present.revision) {
            return invalid("the node keys were changed concurrently".to_owned());
        }
        let is_set = present.security == Some(security) || present.is_sealed() && security == PeerSecurity::Moving;
        if is_set {
            return Ok((MetadataReply::PeerSecuritySet, Vec::new()));
        }
        if security == PeerSecurity::Sealed
            && let Some(node) = self.without_key().next()
        {
            return invalid(format!("node {node} has not registered a key yet"));
        }
        let rows = vec![self.changed_peers(|peers| peers.security = Some(security))];
        self.load(rows.clone());
        Ok((MetadataReply::PeerSecuritySet, rows))
    }

    /// Removes the key of a removed node. It can never be registered for that id again.
    pub(super) fn without_key_of(&self, id: NodeId) -> Option<Row> {
        self.peers.keys.contains_key(&id).then(|| self.changed_peers(|peers| _ = peers.keys.remove(&id)))
    }

    /// After a loss of metadata, other nodes may have rows of later revisions than this one.
    pub(super) fn peers_after_loss(&self) -> Option<Row> {
        let row = PeersRow { revision: self.peers.revision + REVISIONS_SKIPPED, ..PeersRow::clone(&self.peers) };
        (self.level() >= NODE_KEYS).then(|| Row::Peers(Arc::new(row)))
    }

    pub(super) fn changed_peers(&self, change: impl FnOnce(&mut PeersRow)) -> Row {
        let mut row = PeersRow::clone(&self.peers);
        row.revision += 1;
        change(&mut row);
        Row::Peers(Arc::new(row))
    }
}
