//! The peer addresses of the cluster's nodes. The address that a node's process has announced takes precedence over the
//! one in the metadata or in this node's identity. Also signals when this node must stop.

use std::collections::BTreeMap;

use parking_lot::{Mutex, RwLock};
use quorate_cluster_config::{Address, NodeId};
use tokio::{sync::watch, time::Instant};

use super::{
    announcement::Incarnation,
    duplicates::Duplicates,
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
    /// It cannot use its data, for the given reason: its build does not support the metadata, its copy is corrupt, or a
    /// directory was replaced.
    NotUnderstood(String),
    /// The other nodes accept another process as this node, which runs at this peer address.
    Displaced(Address),
}

/// The peer addresses by node ID.
#[derive(Debug, Default)]
pub struct Directory {
    addresses: RwLock<BTreeMap<NodeId, Address>>,
    /// The accepted process of each node in `addresses` that has announced itself.
    incarnations: watch::Sender<BTreeMap<NodeId, Incarnation>>,
    /// The nodes that have opened a connection to this process.
    reached_by: Mutex<std::collections::BTreeSet<NodeId>>,
    duplicates: Mutex<Duplicates>,
    removal: Mutex<RemovalReports>,
    expelled: watch::Sender<Option<Expulsion>>,
}

impl Directory {
    /// Records that a node has opened a connection to this process. A new node may not know it yet.
    pub(crate) fn note_connection_from(&self, node: NodeId) {
        let mut nodes = self.reached_by.lock();
        if nodes.len() > 2 * quorate_cluster_config::limits::NODES_MAX as usize {
            nodes.retain(|node| self.get(*node).is_some());
        }
        nodes.insert(node);
    }

    /// Returns true if a node has opened a connection to this process.
    pub(crate) fn is_reached_by(&self, node: NodeId) -> bool {
        self.reached_by.lock().contains(&node)
    }

    /// Returns the peer address of a node.
    pub fn get(&self, node: NodeId) -> Option<Address> {
        let registered = self.addresses.read().get(&node).cloned()?;
        Some(self.incarnation(node).map_or(registered, |announced| announced.address))
    }

    /// Returns the process that was last accepted as this node.
    pub(crate) fn incarnation(&self, node: NodeId) -> Option<Incarnation> {
        self.incarnations.borrow().get(&node).cloned()
    }

    /// Accepts `new` as the process of a node. Returns false if a third process has replaced `before` in the meantime.
    pub(crate) fn replace_incarnation(&self, node: NodeId, before: Option<&Incarnation>, new: &Incarnation) -> bool {
        self.incarnations
            .send_if_modified(|all| all.get(&node) == before && all.insert(node, new.clone()).as_ref() != Some(new));
        self.incarnation(node).as_ref() == Some(new)
    }

    pub(crate) fn forget_incarnation(&self, node: NodeId) {
        self.incarnations.send_if_modified(|all| all.remove(&node).is_some());
    }

    /// Waits until another process is accepted as this node.
    pub(crate) async fn until_replaced(&self, node: NodeId, process: &Incarnation) {
        let mut changes = self.incarnations.subscribe();
        // `self` owns the sender, so the wait cannot fail.
        drop(changes.wait_for(|all| all.get(&node).is_some_and(|accepted| accepted != process)).await);
    }

    /// Records that a second process, with this peer address, was started under the ID of this node.
    pub(crate) fn record_copy(&self, address: Address) {
        self.duplicates.lock().record_copy(address, Instant::now());
    }

    /// Returns the address of a second process that was recently started under the ID of this node.
    pub(crate) fn recent_copy(&self) -> Option<Address> {
        self.duplicates.lock().copy(Instant::now())
    }

    /// Records a connection error if the peer accepts another process as this node.
    pub(crate) fn record_rejection(&self, error: &ConnectError) {
        if let HandshakeError::Duplicate { by, running_at, .. } = &error.source {
            self.duplicates.lock().record_rejection(*by, running_at.clone(), Instant::now());
        }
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

    /// Inspects a connection error, and records it if the peer reported that this node was removed or displaced.
    pub(crate) fn record_error(&self, node: NodeId, error: &ConnectError) {
        self.record_rejection(error);
        if matches!(error.source, HandshakeError::Removed(_))
            && self.removal.lock().record(node, &error.address, Instant::now())
        {
            let address = &error.address;
            tracing::warn!(%node, %address, "a peer reports this node as removed from the cluster");
        }
    }

    /// Stops this node (`us`) if the reports of its removal or displacement are credible. `last_heard` returns the time
    /// of a node's last response, and `leaves` is true if this node is scheduled for removal.
    pub(crate) fn stop_if_removed(&self, us: NodeId, last_heard: impl Fn(NodeId) -> Option<Instant>, leaves: bool) {
        let others = self.nodes().into_iter().filter(|node| *node != us).map(|node| (node, last_heard(node)));
        let others = others.collect();
        let now = Instant::now();
        if self.removal.lock().is_confirmed(&others, leaves, now) {
            self.expel(if leaves { Expulsion::Removed } else { Expulsion::Disowned });
        } else if let Some(address) = self.duplicates.lock().displaced_by(&others, now) {
            self.expel(Expulsion::Displaced(address));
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
