//! The listener that a client came by.

use std::{net::SocketAddr, sync::Arc};

use quorate_cluster_config::{Address, ListenerConfig, Name};
use quorate_metadata::Identity;
use quorate_node_cluster::Member;
use quorate_protocol::NodeInfo;

use crate::{Broker, caller::Caller, limits::ConnectionTable};

/// Connections at the socket for administrators. They have room when the other clients have taken all of theirs.
const OWNERS_MAX: usize = 16;

/// The listener that a client came by. It decides which addresses of the nodes the client is told, and which topics Kafka's clients
/// see.
#[derive(Clone, Debug)]
pub enum ClientListener {
    /// The first one, `listen`.
    First,
    /// One of the others.
    Further(Arc<ListenerConfig>),
    /// The socket in the data directory (`admin_socket.rs`).
    Owner,
}

impl ClientListener {
    /// The stream to which it is bound.
    pub fn stream(&self) -> Option<&Name> {
        match self {
            Self::Further(listener) => listener.stream.as_ref(),
            Self::First | Self::Owner => None,
        }
    }

    /// What is known of a client that has just connected.
    pub fn caller(&self, from: SocketAddr) -> Caller {
        let anonymous = Caller::anonymous(from);
        match self {
            Self::Owner => Caller { who: Identity::Owner, ..anonymous },
            Self::First | Self::Further(_) => anonymous,
        }
    }

    /// The connections that share their places with those of this listener.
    pub fn connections(&self, broker: &Broker) -> Arc<ConnectionTable> {
        match self {
            Self::Owner => ConnectionTable::new(OWNERS_MAX),
            Self::First | Self::Further(_) => broker.connections.clone(),
        }
    }

    /// Where clients of this listener reach a node; `None` if the node has no listener of this name, or has not told it.
    fn address(&self, member: &Member, node: &NodeInfo) -> Option<Address> {
        match self {
            Self::First | Self::Owner => Some(node.client_address.clone()),
            Self::Further(listener) => member.listener_address(node.id, &listener.name),
        }
    }

    /// The nodes that clients of this listener reach, with the addresses for them. At another listener of the other nodes, topics may
    /// have other names.
    pub fn reachable(&self, member: &Member, mut nodes: Vec<NodeInfo>) -> Vec<NodeInfo> {
        nodes.retain_mut(|node| match self.address(member, node) {
            Some(address) => {
                node.client_address = address;
                true
            }
            None => false,
        });
        nodes
    }

    /// Gives all nodes the addresses for clients of this listener. A node without such a listener keeps its first address.
    pub async fn readdress(&self, member: &Member, nodes: &mut [NodeInfo]) {
        if !matches!(self, Self::Further(_)) {
            return;
        }
        member.meet_others().await;
        for node in nodes {
            if let Some(address) = self.address(member, node) {
                node.client_address = address;
            }
        }
    }
}
