//! The peer addresses of the cluster's nodes, taken from the metadata or, until that is available, from this node's
//! identity. Also signals when this node must stop.

use std::collections::BTreeMap;

use parking_lot::{Mutex, RwLock};
use quorate_cluster_config::{Address, NodeId};
use tokio::{sync::watch, time::Instant};

use super::{
    handshake::{ConnectError, HandshakeError},
    removal_reports::RemovalReports,
};

/// The reason why a node must stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expulsion {
    /// The node was asked to leave its cluster, and was removed.
    Removed,
    /// The other nodes report that it was removed, but it was never asked to leave: it was declared dead.
    Disowned,
    /// Its build does not support the metadata, for the given reason.
    NotUnderstood(String),
}

/// The peer addresses by node ID.
#[derive(Debug, Default)]
pub struct Directory {
    addresses: RwLock<BTreeMap<NodeId, Address>>,
    removal: Mutex<RemovalReports>,
    expelled: watch::Sender<Option<Expulsion>>,
}

impl Directory {
    /// Returns the peer address of a node.
    pub fn get(&self, node: NodeId) -> Option<Address> {
        self.addresses.read().get(&node).cloned()
    }

    /// Returns all known nodes.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.addresses.read().keys().copied().collect()
    }

    /// Sets the addresses of the given nodes. Other nodes keep theirs.
    pub fn update(&self, addresses: impl IntoIterator<Item = (NodeId, Address)>) {
        self.addresses.write().extend(addresses);
    }

    /// Removes the nodes for which `stays` returns false.
    pub(crate) fn retain(&self, stays: impl Fn(NodeId) -> bool) {
        self.addresses.write().retain(|node, _| stays(*node));
    }

    /// Inspects a connection error, and records it if the peer reported that this node was removed.
    pub(crate) fn record_error(&self, node: NodeId, error: &ConnectError) {
        if matches!(error.source, HandshakeError::Removed(_))
            && self.removal.lock().record(node, &error.address, Instant::now())
        {
            let address = &error.address;
            tracing::warn!(%node, %address, "a peer reports this node as removed from the cluster");
        }
    }

    /// Stops this node (`us`) if the reports of its removal are credible. `last_heard` returns the time of a node's
    /// last response, and `leaves` is true if this node is scheduled for removal.
    pub(crate) fn stop_if_removed(&self, us: NodeId, last_heard: impl Fn(NodeId) -> Option<Instant>, leaves: bool) {
        let others = self.nodes().into_iter().filter(|node| *node != us).map(|node| (node, last_heard(node)));
        if self.removal.lock().is_confirmed(&others.collect(), leaves, Instant::now()) {
            self.expel(if leaves { Expulsion::Removed } else { Expulsion::Disowned });
        }
    }

    /// Signals this node to stop.
    pub(crate) fn expel(&self, why: Expulsion) {
        self.expelled.send_replace(Some(why));
    }

    /// Waits until this node must stop, and returns the reason.
    pub async fn expelled(&self) -> Expulsion {
        let mut expelled = self.expelled.subscribe();
        let why = expelled.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            // Unreachable: `self` owns the sender.
            None => std::future::pending().await,
        }
    }
}
