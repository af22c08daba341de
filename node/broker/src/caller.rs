//! Who asks: what the connection of a client has shown so far.

use std::{net::SocketAddr, sync::Arc};

use quorate_cluster_config::{LoginName, Name};
use quorate_metadata::Identity;

use crate::cluster::{Cluster, Member};

/// The client at the other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    /// Where the connection comes from.
    pub(crate) from: SocketAddr,
    /// What protects the connection.
    pub(crate) channel: Channel,
    /// Who the client has proved to be.
    pub(crate) who: Who,
}

/// What protects a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Channel {
    /// Nothing: everybody on the way can read and change it.
    Plain,
    /// TLS. A login is bound to these bytes (`tls-exporter`, RFC 9266), which are different in each connection.
    Tls { binding: [u8; 32] },
}

/// Who a client has proved to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Who {
    /// Nobody: there was no login.
    Anonymous,
    /// A user, with the password, token or certificate that was shown.
    User(LoginName),
    /// Who may open files in the data directory of this node: an administrator (`admin_socket.rs`).
    Owner,
    /// A user whom a certificate names that the authority for clients has signed.
    Certified(Name),
}

impl From<Identity> for Who {
    fn from(identity: Identity) -> Self {
        match identity {
            Identity::Anonymous => Self::Anonymous,
            Identity::User(login) => Self::User(login),
            Identity::Owner => Self::Owner,
            Identity::Certified(user) => Self::Certified(user),
        }
    }
}

impl Caller {
    /// A client that has shown nothing yet.
    pub(crate) fn anonymous(from: SocketAddr) -> Self {
        Self { from, channel: Channel::Plain, who: Who::Anonymous }
    }

    /// Whether nobody on the way could see a login or take over what follows it.
    pub(crate) fn may_log_in(&self) -> bool {
        self.channel != Channel::Plain || self.is_local()
    }

    /// Whether the client is on the machine of the node.
    pub(crate) fn is_local(&self) -> bool {
        self.from.ip().to_canonical().is_loopback()
    }

    /// The node as a member of its cluster, once it can tell what this client may do.
    pub(crate) fn member<'a>(&self, cluster: &'a Cluster) -> Option<&'a Arc<Member>> {
        let member = cluster.member()?;
        // Until this node is registered, its metadata may know no node at all.
        let is_registered = member.metadata.state().node(member.identity.node).is_some();
        // Who owns the data directory is administrator, whoever the users are.
        let knows_client = member.knows_users() || self.who == Who::Owner;
        (is_registered && knows_client).then_some(member)
    }
}
