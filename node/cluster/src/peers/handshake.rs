//! The handshake that starts every connection between nodes, after TLS if that is used. Big-endian.
//!
//! ```text
//!  0  "QRTP"   4  version_min u16   6  version_max u16 (in a response: the chosen version twice)
//!  8  purpose u8 (in a response: status)   9  reserved [u8; 7]
//! 16  cluster id u128 (0: none yet)   32  node id u64 (0: none yet)
//! 40  expected node id u64 (0: any node)   48  reserved [u8; 12]   60  CRC-32C u32 of all preceding bytes
//! ```
//! Builds up to version 6 send 0 for the checksum. Since version 13, an [announcement](super::announcement) follows.

use std::{fmt, io, time::Duration};

use quorate_cluster_config::{Address, ClusterId, NodeId, NodeKey};
use quorate_record::crc32c;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::trust::PeerAccess;
use crate::net::Stream;

const MAGIC: &[u8; 4] = b"QRTP";
const SIZE: usize = 64;
const CHECKSUM_AT: usize = 60;
/// The peer protocol versions that this build supports.
///
/// Each version added a feature: 2 a new log frame format, 3 snapshots and trims, 4 versioned statuses, 5 joining, 6
/// metadata levels, 7 message checksums, 8 reports, 9 listeners in reports, 10 TLS, auditing and queries about clients,
/// 11 forwarded clients, and 12 machine details in reports.
/// Version 13 added leadership transfers on request, the progress of the metadata replicas, and announcements.
/// Version 14 added erasure and the query for incomplete replicas.
/// Version 15 added transactions, version 16 the archive, version 17 self-healing, and version 18 the query whether a
/// node has caught up and the changes of statuses.
pub const PEER_VERSIONS: PeerVersions = PeerVersions { min: 7, max: 18 };
/// The first version that accepts clients forwarded by another node.
const CLIENTS_SINCE: u16 = 11;
/// The timeout for the TLS handshake, and separately for the peer handshake that follows.
pub(crate) const DEADLINE: Duration = Duration::from_secs(2);

/// The purpose of a connection between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Requests and responses over tarpc.
    Rpc,
    /// The lane for AppendEntries requests.
    Append,
    /// The lane for heartbeats.
    Heartbeat,
    /// The lane for old entries, used by lagging replicas.
    Bulk,
    /// A client that the other node has authenticated and forwards. Its identity follows, then the client protocol.
    Client,
}

/// A range of peer protocol versions. Two nodes use the highest version that both support.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerVersions {
    /// The lowest supported version.
    pub min: u16,
    /// The highest supported version.
    pub max: u16,
}

impl PeerVersions {
    /// Returns the highest version that both ranges include.
    fn common(self, other: Self) -> Option<u16> {
        let version = self.max.min(other.max);
        (version >= self.min.max(other.min)).then_some(version)
    }
}

impl fmt::Display for PeerVersions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.min == self.max {
            true => write!(formatter, "{}", self.max),
            false => write!(formatter, "{} to {}", self.min, self.max),
        }
    }
}

impl Default for PeerVersions {
    fn default() -> Self {
        PEER_VERSIONS
    }
}

/// The identity and protocol versions that a node sends in the handshake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Greeting {
    /// The node's cluster, or `None` if it has none yet.
    pub cluster: Option<ClusterId>,
    /// The node's ID, or `None` if it has none yet.
    pub node: Option<NodeId>,
    /// The supported versions. In a response, `min` and `max` are both the chosen version.
    pub versions: PeerVersions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
enum Status {
    Accepted = 0,
    Version = 1,
    OtherCluster = 2,
    NotFormed = 3,
    OtherNode = 4,
    Removed = 5,
}

/// An error while establishing a connection between nodes.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// An I/O error occurred, or the handshake was corrupted.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The handshake timed out.
    #[error("no handshake within {DEADLINE:?}")]
    Timeout,
    /// The peer does not use the Quorate peer protocol.
    #[error("not the peer port of a Quorate node")]
    NotQuorate,
    /// The two nodes have no protocol version in common.
    #[error("no common version of the peer protocol (ours {ours}, theirs {theirs}); upgrade the older node")]
    Version {
        /// The versions that this node supports.
        ours: PeerVersions,
        /// The versions that the peer supports.
        theirs: PeerVersions,
    },
    /// The peer belongs to a different cluster.
    #[error("it belongs to cluster {theirs}, this node to {ours}")]
    OtherCluster {
        /// The cluster of this node.
        ours: ClusterId,
        /// The cluster of the peer.
        theirs: ClusterId,
    },
    /// One of the nodes is not part of a cluster yet.
    #[error("it is not part of a cluster yet")]
    NotFormed,
    /// The node at the address is not the expected one.
    #[error("a different node is listening at that address: {0:?}")]
    OtherNode(Option<NodeId>),
    /// The connecting node was removed from the cluster.
    #[error("node {0:?} was removed from the cluster")]
    Removed(Option<NodeId>),
    /// The peer presented an unexpected key.
    #[error("it presented the unexpected key {0}: a different process may be listening at that address")]
    WrongKey(NodeKey),
    /// The cluster enforces mutual TLS or is migrating to it, and the key of the peer is not known.
    #[error("the key of that node is not known yet, and this cluster only communicates with nodes whose keys it knows")]
    NoKey,
    /// The connecting peer did not present the key of the node that it claims to be.
    #[error("it claims to be node {0:?}, but does not have the key registered for that node")]
    UnknownKey(Option<NodeId>),
    /// The connection could not be opened.
    #[error("{0}")]
    Unreachable(io::Error),
    /// The peer connected without TLS, but the cluster enforces mutual TLS.
    #[error("it does not use TLS, which this cluster requires between nodes")]
    Plain,
    /// The peer closed the TLS connection without a response, possibly because it does not know this node's key.
    #[error("it closed the connection, possibly because it does not know this node's key {0} ({1})")]
    TurnedAway(NodeKey, io::Error),
    /// Another process is running under the ID of the connecting node.
    #[error("another process is already running as node {node} at {running_at}")]
    Duplicate {
        /// The ID that both processes have.
        node: NodeId,
        /// The node that rejected the connection.
        by: NodeId,
        /// The peer address of the other process.
        running_at: Address,
    },
}

impl Purpose {
    /// Decodes the purpose, if this protocol version supports it.
    fn from_code(code: u8, version: u16) -> Option<Self> {
        let all = [Self::Rpc, Self::Append, Self::Heartbeat, Self::Bulk, Self::Client];
        let purpose = all.into_iter().find(|purpose| *purpose as u8 == code);
        purpose.filter(|purpose| *purpose != Self::Client || version >= CLIENTS_SINCE)
    }
}

struct Message {
    code: u8,
    who: Greeting,
    to: Option<NodeId>,
}

impl Message {
    fn encode(&self) -> [u8; SIZE] {
        let mut bytes = [0; SIZE];
        bytes[..4].copy_from_slice(MAGIC);
        bytes[4..6].copy_from_slice(&self.who.versions.min.to_be_bytes());
        bytes[6..8].copy_from_slice(&self.who.versions.max.to_be_bytes());
        bytes[8] = self.code;
        bytes[16..32].copy_from_slice(&self.who.cluster.map_or(0, |id| id.0).to_be_bytes());
        bytes[32..40].copy_from_slice(&self.who.node.map_or(0, |id| id.0).to_be_bytes());
        bytes[40..48].copy_from_slice(&self.to.map_or(0, |id| id.0).to_be_bytes());
        let checksum = crc32c(&bytes[..CHECKSUM_AT]);
        bytes[CHECKSUM_AT..].copy_from_slice(&checksum.to_be_bytes());
        bytes
    }

    /// Reads a message. `prefix` holds any of its bytes that were already read.
    async fn read(prefix: &[u8], stream: &mut Stream) -> Result<Self, HandshakeError> {
        let mut bytes = [0; SIZE];
        bytes[..prefix.len()].copy_from_slice(prefix);
        stream.read_exact(&mut bytes[prefix.len()..]).await?;
        if &bytes[..4] != MAGIC {
            return Err(HandshakeError::NotQuorate);
        }
        let sealed = &bytes[CHECKSUM_AT..];
        if sealed != [0; 4] && sealed != crc32c(&bytes[..CHECKSUM_AT]).to_be_bytes() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the handshake was corrupted in transit").into());
        }
        let number = |at: usize, size: usize| bytes[at..at + size].iter().fold(0u128, |n, b| n << 8 | u128::from(*b));
        let node = |at| Some(NodeId(number(at, 8) as u64)).filter(|node| node.0 != 0);
        let cluster = Some(ClusterId(number(16, 16))).filter(|cluster| cluster.0 != 0);
        let versions = PeerVersions { min: number(4, 2) as u16, max: number(6, 2) as u16 };
        Ok(Self { code: bytes[8], who: Greeting { cluster, node: node(32), versions }, to: node(40) })
    }
}

/// Performs the handshake as the connecting side. `to` is the expected node, if known.
pub(crate) async fn greet(
    stream: &mut Stream,
    us: Greeting,
    to: Option<NodeId>,
    purpose: Purpose,
) -> Result<Greeting, HandshakeError> {
    let exchange = async {
        let hello = Message { code: purpose as u8, who: us, to };
        stream.write_all(&hello.encode()).await?;
        stream.flush().await?;
        let response = Message::read(&[], stream).await?;
        match response.code {
            code if code == Status::Accepted as u8 => Ok(response.who),
            code if code == Status::OtherCluster as u8 => Err(HandshakeError::OtherCluster {
                ours: us.cluster.unwrap_or_default(),
                theirs: response.who.cluster.unwrap_or_default(),
            }),
            code if code == Status::NotFormed as u8 => Err(HandshakeError::NotFormed),
            code if code == Status::OtherNode as u8 => Err(HandshakeError::OtherNode(response.who.node)),
            code if code == Status::Removed as u8 => Err(HandshakeError::Removed(us.node)),
            _ => Err(HandshakeError::Version { ours: us.versions, theirs: response.who.versions }),
        }
    };
    tokio::time::timeout(DEADLINE, exchange).await.map_err(|_| HandshakeError::Timeout)?
}

/// The peer on an incoming connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    pub who: Greeting,
    /// The node that it expects at this address, if any.
    pub(crate) to: Option<NodeId>,
    pub(crate) purpose: Purpose,
    /// True if it may only send the requests that are needed to form or join the cluster.
    pub(crate) is_join_only: bool,
}

/// Performs the handshake as the listening side. Only nodes of the same cluster may open lanes; tarpc connections are
/// also accepted for forming and joining.
///
/// `prefix` holds the bytes that were read to detect TLS. `authorize` determines the peer's access from its greeting.
pub(crate) async fn respond(
    stream: &mut Stream,
    prefix: &[u8],
    us: Greeting,
    authorize: impl Fn(&Greeting) -> PeerAccess,
) -> Result<Caller, HandshakeError> {
    let exchange = async {
        let hello = Message::read(prefix, stream).await?;
        let version = us.versions.common(hello.who.versions);
        let purpose = version.and_then(|version| Purpose::from_code(hello.code, version));
        let access = authorize(&hello.who);
        let is_join_only = access == PeerAccess::JoinOnly;
        let is_rpc = purpose == Some(Purpose::Rpc);
        let status = match (us.cluster, hello.who.cluster) {
            // Send nothing: an untrusted peer must not even learn which node this is.
            _ if access == PeerAccess::Untrusted => {
                return Err(HandshakeError::UnknownKey(hello.who.node));
            }
            _ if version.is_none() || purpose.is_none() => Status::Version,
            (Some(ours), Some(theirs)) if ours != theirs => Status::OtherCluster,
            (Some(_), Some(_)) if access == PeerAccess::Removed => Status::Removed,
            (Some(_), Some(_)) if hello.to.is_some() && hello.to != us.node => Status::OtherNode,
            (Some(_), Some(_)) if !is_join_only || is_rpc => Status::Accepted,
            _ if is_rpc => Status::Accepted,
            _ => Status::NotFormed,
        };
        let versions = version.map_or(us.versions, |version| PeerVersions { min: version, max: version });
        let response = Message { code: status as u8, who: Greeting { versions, ..us }, to: hello.who.node };
        stream.write_all(&response.encode()).await?;
        stream.flush().await?;
        match (status, purpose) {
            (Status::Accepted, Some(purpose)) => Ok(Caller { who: hello.who, to: hello.to, purpose, is_join_only }),
            (Status::OtherCluster, _) => Err(HandshakeError::OtherCluster {
                ours: us.cluster.unwrap_or_default(),
                theirs: hello.who.cluster.unwrap_or_default(),
            }),
            (Status::NotFormed, _) => Err(HandshakeError::NotFormed),
            (Status::OtherNode, _) => Err(HandshakeError::OtherNode(us.node)),
            (Status::Removed, _) => Err(HandshakeError::Removed(hello.who.node)),
            _ => Err(HandshakeError::Version { ours: us.versions, theirs: hello.who.versions }),
        }
    };
    tokio::time::timeout(DEADLINE, exchange).await.map_err(|_| HandshakeError::Timeout)?
}

/// A failed connection attempt and its address.
#[derive(Debug, thiserror::Error)]
#[error("{address}: {source}")]
pub struct ConnectError {
    pub(crate) address: Address,
    /// The cause of the failure.
    pub source: HandshakeError,
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    async fn shake(
        us: Greeting,
        to: Option<NodeId>,
        purpose: Purpose,
        them: Greeting,
    ) -> (Result<Greeting, HandshakeError>, Result<Caller, HandshakeError>) {
        let (near, far) = tokio::io::duplex(256);
        let mut near: Stream = Box::new(near);
        let mut far: Stream = Box::new(far);
        tokio::join!(greet(&mut near, us, to, purpose), respond(&mut far, &[], them, authorize))
    }

    fn authorize(who: &Greeting) -> PeerAccess {
        match who.node {
            Some(NodeId(8)) => PeerAccess::Untrusted,
            Some(NodeId(9)) => PeerAccess::Removed,
            _ => PeerAccess::Member,
        }
    }

    fn member(cluster: u128, node: u64) -> Greeting {
        Greeting { cluster: Some(ClusterId(cluster)), node: Some(NodeId(node)), ..Greeting::default() }
    }

    fn speaking(node: u64, min: u16, max: u16) -> Greeting {
        Greeting { versions: PeerVersions { min, max }, ..member(7, node) }
    }

    /// Returns the peer's greeting after both sides have agreed on the newest version.
    fn agreed(greeting: Greeting) -> Greeting {
        let newest = PEER_VERSIONS.max;
        Greeting { versions: PeerVersions { min: newest, max: newest }, ..greeting }
    }

    #[tokio::test]
    async fn members_of_one_cluster_know_each_other() {
        let (ours, theirs) = shake(member(7, 1), Some(NodeId(2)), Purpose::Append, member(7, 2)).await;
        assert_eq!(ours.unwrap(), agreed(member(7, 2)));
        assert_eq!(
            theirs.unwrap(),
            Caller { who: member(7, 1), to: Some(NodeId(2)), purpose: Purpose::Append, is_join_only: false }
        );
    }

    #[tokio::test]
    async fn another_cluster_is_refused_on_both_sides() {
        let (ours, theirs) = shake(member(7, 1), None, Purpose::Rpc, member(8, 2)).await;
        assert!(matches!(ours, Err(HandshakeError::OtherCluster { theirs: ClusterId(8), .. })));
        assert!(matches!(theirs, Err(HandshakeError::OtherCluster { theirs: ClusterId(7), .. })));
    }

    #[tokio::test]
    async fn a_node_on_anothers_address_is_not_mistaken_for_it() {
        let (ours, _) = shake(member(7, 1), Some(NodeId(3)), Purpose::Append, member(7, 2)).await;
        assert!(matches!(ours, Err(HandshakeError::OtherNode(Some(NodeId(2))))));
    }

    #[tokio::test]
    async fn a_node_that_was_removed_is_told_so() {
        for purpose in [Purpose::Rpc, Purpose::Append] {
            let (ours, theirs) = shake(member(7, 9), Some(NodeId(2)), purpose, member(7, 2)).await;
            assert!(matches!(ours, Err(HandshakeError::Removed(Some(NodeId(9))))));
            assert!(matches!(theirs, Err(HandshakeError::Removed(Some(NodeId(9))))));
        }
    }

    #[tokio::test]
    async fn an_untrusted_peer_gets_no_response_and_a_joining_peer_no_lane() {
        let (mut near, far) = tokio::io::duplex(256);
        let mut far: Stream = Box::new(far);
        let hello = Message { code: Purpose::Rpc as u8, who: member(7, 8), to: None }.encode();
        near.write_all(&hello[4..]).await.unwrap();
        let refused = respond(&mut far, &hello[..4], member(7, 2), authorize).await;
        assert!(matches!(refused, Err(HandshakeError::UnknownKey(_))), "{refused:?}");
        drop(far);
        let mut message = Vec::new();
        near.read_to_end(&mut message).await.unwrap();
        assert!(message.is_empty(), "{message:?}");
        for (purpose, accepted) in [(Purpose::Rpc, true), (Purpose::Append, false)] {
            let (near, far) = tokio::io::duplex(256);
            let mut near: Stream = Box::new(near);
            let mut far: Stream = Box::new(far);
            let join_only = respond(&mut far, &[], member(7, 2), |_| PeerAccess::JoinOnly);
            let greeted = tokio::join!(greet(&mut near, member(7, 1), None, purpose), join_only);
            assert_eq!((greeted.0.is_ok(), greeted.1.is_ok()), (accepted, accepted));
        }
    }

    #[tokio::test]
    async fn an_older_and_a_newer_build_speak_the_highest_version_that_both_know() {
        for (ours, theirs, chosen) in
            [((5, 6), (6, 6), 6), ((6, 7), (5, 6), 6), ((3, 9), (4, 8), 8), ((6, 6), (2, 9), 6)]
        {
            let us = speaking(1, ours.0, ours.1);
            let them = speaking(2, theirs.0, theirs.1);
            let (greeted, answered) = shake(us, Some(NodeId(2)), Purpose::Append, them).await;
            assert_eq!(greeted.unwrap().versions, PeerVersions { min: chosen, max: chosen });
            assert!(answered.is_ok());
        }
    }

    #[tokio::test]
    async fn builds_without_a_common_version_refuse_each_other_and_say_what_they_speak() {
        for (ours, theirs, expected) in
            [((5, 5), (6, 6), "(ours 5, theirs 6)"), ((7, 9), (5, 6), "(ours 7 to 9, theirs 5 to 6)")]
        {
            let us = speaking(1, ours.0, ours.1);
            let them = speaking(2, theirs.0, theirs.1);
            let (greeted, answered) = shake(us, Some(NodeId(2)), Purpose::Append, them).await;
            let message = greeted.unwrap_err().to_string();
            assert!(message.contains(expected) && message.contains("upgrade the older node"), "{message}");
            assert!(matches!(answered, Err(HandshakeError::Version { .. })), "{answered:?}");
        }
    }

    #[tokio::test]
    async fn only_builds_that_know_clients_of_other_nodes_take_them() {
        let (greeted, _) = shake(speaking(1, 7, 11), Some(NodeId(2)), Purpose::Client, speaking(2, 7, 11)).await;
        assert!(greeted.is_ok());
        let (greeted, _) = shake(speaking(1, 7, 11), Some(NodeId(2)), Purpose::Client, speaking(2, 7, 10)).await;
        assert!(matches!(greeted, Err(HandshakeError::Version { .. })), "{greeted:?}");
    }

    #[tokio::test]
    async fn a_corrupted_handshake_is_not_mistaken_for_another_node_or_cluster() {
        let hello = Message { code: Purpose::Rpc as u8, who: member(7, 1), to: Some(NodeId(2)) }.encode();
        for bit in 4 * 8..SIZE * 8 {
            let mut damaged = hello;
            damaged[bit / 8] ^= 1 << (bit % 8);
            let (mut near, far) = tokio::io::duplex(256);
            let mut far: Stream = Box::new(far);
            near.write_all(&damaged).await.unwrap();
            let refused = respond(&mut far, &[], member(7, 2), authorize).await;
            assert!(matches!(refused, Err(HandshakeError::Io(_))), "bit {bit}: {refused:?}");
        }
    }

    #[tokio::test]
    async fn a_pristine_node_serves_rpc_but_no_lane() {
        let (rpc, _) = shake(member(7, 1), None, Purpose::Rpc, Greeting::default()).await;
        assert_eq!(rpc.unwrap(), agreed(Greeting::default()));
        let (lane, _) = shake(member(7, 1), None, Purpose::Append, Greeting::default()).await;
        assert!(matches!(lane, Err(HandshakeError::NotFormed)));
    }
}
