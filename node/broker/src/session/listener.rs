//! The listener that accepted a client's connection.

use std::{net::SocketAddr, sync::Arc};

use quorate_cluster_config::{Address, ListenerConfig, Name, NodeId};
use quorate_metadata::Identity;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::NodeInfo;

use crate::{Broker, caller::Caller, limits::ConnectionTable};

/// The connection limit of the admin socket. Its slots are separate, so it stays available when all client slots are
/// taken.
const OWNERS_MAX: usize = 16;

/// The listener that accepted a connection. It determines the node addresses that are advertised to the client, and the
/// topics that Kafka clients see.
#[derive(Clone, Debug)]
pub enum ClientListener {
    /// The primary listener, `listen`.
    First,
    /// An additional listener.
    Further(Arc<ListenerConfig>),
    /// The admin socket in the data directory (`node/src/admin_socket.rs`).
    Owner,
}

impl ClientListener {
    /// Returns the stream to which the listener is bound.
    pub fn stream(&self) -> Option<&Name> {
        match self {
            Self::Further(listener) => listener.stream.as_ref(),
            Self::First | Self::Owner => None,
        }
    }

    /// Returns the initial state of a client that has just connected.
    pub fn caller(&self, from: SocketAddr) -> Caller {
        let anonymous = Caller::anonymous(from);
        match self {
            Self::Owner => Caller { who: Identity::Owner, ..anonymous },
            Self::First | Self::Further(_) => anonymous,
        }
    }

    /// Returns the connection table that limits this listener.
    pub fn connections(&self, broker: &Broker) -> Arc<ConnectionTable> {
        match self {
            Self::Owner => ConnectionTable::new(OWNERS_MAX),
            Self::First | Self::Further(_) => broker.connections.clone(),
        }
    }

    /// Returns a node's address for clients of this listener, or `None` if the node has no listener with this name or
    /// has not advertised it.
    fn address(&self, joined: &JoinedNode, node: &NodeInfo) -> Option<Address> {
        match self {
            Self::First | Self::Owner => Some(node.client_address.clone()),
            Self::Further(listener) => joined.listener_address(node.id, &listener.name),
        }
    }

    /// Returns true if clients of this listener can reach a node.
    pub fn reaches(&self, joined: &JoinedNode, node: NodeId) -> bool {
        match self {
            Self::First | Self::Owner => true,
            Self::Further(listener) => joined.listener_address(node, &listener.name).is_some(),
        }
    }

    /// Returns the nodes that clients of this listener can reach, with their addresses on this listener. Other nodes
    /// are omitted, because topics may have different names on a different listener.
    pub fn reachable(&self, joined: &JoinedNode, mut nodes: Vec<NodeInfo>) -> Vec<NodeInfo> {
        nodes.retain_mut(|node| match self.address(joined, node) {
            Some(address) => {
                node.client_address = address;
                true
            }
            None => false,
        });
        nodes
    }

    /// Sets each node's address to the one for clients of this listener. A node without such a listener keeps its
    /// primary address.
    pub async fn readdress(&self, joined: &JoinedNode, nodes: &mut [NodeInfo]) {
        if !matches!(self, Self::Further(_)) {
            return;
        }
        joined.wait_for_peer_statuses().await;
        for node in nodes {
            if let Some(address) = self.address(joined, node) {
                node.client_address = address;
            }
        }
    }
}
