//! Unauthenticated clients observed by the nodes.

use std::{fmt, net::IpAddr};

use quorate_cluster_config::NodeId;
use serde::{Deserialize, Serialize};

/// The protocol that a client uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ClientProtocol {
    /// The native protocol, with its version.
    Quorate(u16),
    /// The Kafka protocol.
    Kafka,
}

/// The unauthenticated clients that share an IP address and protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AnonymousClient {
    /// The source address.
    pub address: IpAddr,
    /// The protocol that they use.
    pub protocol: ClientProtocol,
    /// True if they use TLS.
    pub is_encrypted: bool,
    /// The last time one of them was connected, in milliseconds since the Unix epoch.
    pub last_seen_ms: i64,
}

/// The unauthenticated clients that have connected to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnonymousClients {
    /// The clients, most recent first. Each node keeps up to 100 entries since its last start.
    pub clients: Vec<AnonymousClient>,
    /// The nodes that did not report their clients, because they are down or run an older build.
    pub silent: Vec<NodeId>,
}

impl fmt::Display for ClientProtocol {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Quorate(version) => write!(formatter, "quorate {version}"),
            Self::Kafka => formatter.write_str("kafka"),
        }
    }
}
