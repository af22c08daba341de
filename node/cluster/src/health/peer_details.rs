//! The additional listeners and the machine details that the other nodes have reported.

use std::{collections::BTreeMap, sync::atomic::AtomicBool};

use parking_lot::RwLock;
use quorate_cluster_config::NodeId;
use tokio::time::Instant;

use crate::peers::{Listeners, Machine};

/// The details that the other nodes have reported about themselves.
#[derive(Debug)]
pub(crate) struct PeerDetails {
    pub(crate) listeners: RwLock<BTreeMap<NodeId, Listeners>>,
    /// Nodes of older builds do not report this.
    pub(crate) machines: RwLock<BTreeMap<NodeId, Machine>>,
    pub(crate) created: Instant,
    /// True once the wait for the other nodes after startup is over.
    pub(crate) met: AtomicBool,
}

impl PeerDetails {
    pub(crate) fn new() -> Self {
        Self {
            listeners: RwLock::default(),
            machines: RwLock::default(),
            created: Instant::now(),
            met: AtomicBool::new(false),
        }
    }

    /// Saves the details that a node has reported.
    pub(crate) fn take(&self, node: NodeId, listeners: Listeners, machine: Option<Machine>) {
        self.listeners.write().insert(node, listeners);
        match machine {
            Some(machine) => self.machines.write().insert(node, machine),
            None => self.machines.write().remove(&node),
        };
    }
}
