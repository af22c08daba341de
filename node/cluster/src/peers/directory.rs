//! The peer addresses of the nodes: those in the metadata, and before there are any, those this node began with. Also tells a node
//! that it has to stop.

use std::collections::BTreeMap;

use parking_lot::{Mutex, RwLock};
use quorate_cluster_config::{Address, NodeId};
use tokio::{sync::watch, time::Instant};

use super::{
    handshake::{ConnectError, HandshakeError},
    removal_reports::Hearsay,
};

/// Why a node has to stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expulsion {
    /// It was asked to leave its cluster, and was removed.
    Removed,
    /// The other nodes say that it was removed, but it was never asked to leave: it was given up as dead.
    Disowned,
    /// Its build does not understand the metadata; with the reason.
    NotUnderstood(String),
}

/// Peer addresses by node id.
#[derive(Debug, Default)]
pub struct Directory {
    addresses: RwLock<BTreeMap<NodeId, Address>>,
    removal: Mutex<Hearsay>,
    expelled: watch::Sender<Option<Expulsion>>,
}

impl Directory {
    /// The peer address of a node.
    pub fn get(&self, node: NodeId) -> Option<Address> {
        self.addresses.read().get(&node).cloned()
    }

    /// All nodes known.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.addresses.read().keys().copied().collect()
    }

    /// Sets new addresses; nodes that are not named keep theirs.
    pub fn update(&self, addresses: impl IntoIterator<Item = (NodeId, Address)>) {
        self.addresses.write().extend(addresses);
    }

    /// Forgets the nodes that do not stay.
    pub(crate) fn retain(&self, stays: impl Fn(NodeId) -> bool) {
        self.addresses.write().retain(|node, _| stays(*node));
    }

    /// Notes why another node could not be reached: it may have refused this one because it was removed.
    pub(crate) fn heed(&self, node: NodeId, error: &ConnectError) {
        if matches!(error.source, HandshakeError::Removed(_))
            && self.removal.lock().note(node, &error.address, Instant::now())
        {
            let address = &error.address;
            tracing::warn!(%node, %address, "another node says that this one was removed from the cluster");
        }
    }

    /// Stops this node `us` if it was removed, as far as the others can be believed. `last_heard` tells when a node has last answered,
    /// `leaves` whether this node is to be removed.
    pub(crate) fn heed_removal(&self, us: NodeId, last_heard: impl Fn(NodeId) -> Option<Instant>, leaves: bool) {
        let others = self.nodes().into_iter().filter(|node| *node != us).map(|node| (node, last_heard(node)));
        if self.removal.lock().is_believed(&others.collect(), leaves, Instant::now()) {
            self.expel(if leaves { Expulsion::Removed } else { Expulsion::Disowned });
        }
    }

    /// Makes this node stop.
    pub(crate) fn expel(&self, why: Expulsion) {
        self.expelled.send_replace(Some(why));
    }

    /// Returns once this node has to stop.
    pub async fn expelled(&self) -> Expulsion {
        let mut expelled = self.expelled.subscribe();
        let why = expelled.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            // Cannot happen: `self` has the sender.
            None => std::future::pending().await,
        }
    }
}
