//! Who asks: what the connection of a client has shown so far.

use std::{net::SocketAddr, sync::Arc};

use quorate_metadata::Identity;
use quorate_node_cluster::{Cluster, Member};

/// The client at the other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Where the connection comes from.
    pub from: SocketAddr,
    /// What protects the connection.
    pub channel: Channel,
    /// Who the client has proved to be.
    pub who: Identity,
}

/// What protects a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Channel {
    /// Nothing: everybody on the way can read and change it.
    Plain,
    /// TLS. A login is bound to these bytes (`tls-exporter`, RFC 9266), which are different in each connection.
    Tls { binding: [u8; 32] },
}

impl Caller {
    /// A client that has shown nothing yet.
    pub fn anonymous(from: SocketAddr) -> Self {
        Self { from, channel: Channel::Plain, who: Identity::Anonymous }
    }

    /// Whether nobody on the way could see a login or take over what follows it.
    pub fn may_log_in(&self) -> bool {
        self.channel != Channel::Plain || self.is_local()
    }

    /// Whether the client is on the machine of the node.
    pub fn is_local(&self) -> bool {
        self.from.ip().to_canonical().is_loopback()
    }

    /// The node as a member of its cluster, once it can tell what this client may do.
    pub fn member<'a>(&self, cluster: &'a Cluster) -> Option<&'a Arc<Member>> {
        let member = cluster.member()?;
        // Until this node is registered, its metadata may know no node at all.
        let is_registered = member.metadata.state().node(member.identity.node).is_some();
        // Who owns the data directory is administrator, whoever the users are.
        let knows_client = member.knows_users() || self.who == Identity::Owner;
        (is_registered && knows_client).then_some(member)
    }
}
