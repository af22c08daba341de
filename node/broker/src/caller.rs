//! The address, transport security and identity of a client.

use std::{net::SocketAddr, sync::Arc};

use quorate_metadata::Identity;
use quorate_node_cluster::{Cluster, JoinedNode};

/// The client at the other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The source address of the connection.
    pub from: SocketAddr,
    /// The transport security of the connection.
    pub channel: Channel,
    /// The authenticated identity of the client.
    pub who: Identity,
}

/// The transport security of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Channel {
    /// Plaintext: anyone on the network path can read and modify the traffic.
    Plain,
    /// TLS.
    Tls {
        /// The channel binding for logins (`tls-exporter`, RFC 9266), which is unique to the connection.
        binding: [u8; 32],
    },
}

impl Caller {
    /// Creates an unauthenticated caller on a plaintext connection.
    pub fn anonymous(from: SocketAddr) -> Self {
        Self { from, channel: Channel::Plain, who: Identity::Anonymous }
    }

    /// Returns true if a login can be neither observed nor hijacked on the network.
    pub fn may_log_in(&self) -> bool {
        self.channel != Channel::Plain || self.is_local()
    }

    /// Returns true if the client is on the same machine as the node.
    pub fn is_local(&self) -> bool {
        self.from.ip().to_canonical().is_loopback()
    }

    /// Returns this node as a cluster member, once it can determine this client's permissions.
    pub fn joined<'a>(&self, cluster: &'a Cluster) -> Option<&'a Arc<JoinedNode>> {
        let joined = cluster.joined()?;
        // Until this node is registered, its metadata may contain no nodes at all.
        let is_registered = joined.metadata.state().node(joined.identity.node).is_some();
        // The owner of the data directory is an administrator, regardless of the users in the metadata.
        let knows_client = joined.knows_users() || self.who == Identity::Owner && !joined.awaits_restore();
        (is_registered && knows_client).then_some(joined)
    }
}
