//! The transport between replicas: the interface between Raft and the network.
//!
//! Messages are opaque bytes at this level. The transport delivers them in order within a session, and reports
//! failures.

use std::{fmt::Debug, future::Future, pin::Pin, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::{GroupKind, NodeId, ReplicaId};

use crate::runtime::mpsc::Receiver;

/// A boxed future, as object-safe traits need it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Sender and receiver of a message between two replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Route {
    /// The kind of their Raft group.
    pub kind: GroupKind,
    /// The sending replica.
    pub from: ReplicaId,
    /// The receiving replica.
    pub to: ReplicaId,
    /// The node of the receiving replica.
    pub node: NodeId,
}

/// The ordered stream between two nodes that a session uses. Heartbeats have their own, so that they never wait behind
/// entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// One small request and its response.
    Heartbeat,
    /// Entries.
    Append,
    /// Old entries for lagging replicas, so that new appends never wait behind them.
    Bulk,
}

/// The peer cannot be reached, or the stream to it broke.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct PeerUnreachable(pub String);

/// An ordered stream of requests to one replica. The transport numbers sessions, so that responses to an earlier
/// session of the same route never arrive here. Dropping a session ends it on the other side, too.
pub struct Session {
    /// Sends requests.
    pub requests: Box<dyn SessionSender>,
    /// Responses, in the order of the requests. Closed when the stream broke.
    pub answers: Receiver<Bytes>,
}

/// The sending half of a [`Session`].
pub trait SessionSender: Send + Sync {
    /// Hands one request, given in parts, to the stream. Waits while the stream's bound of unsent bytes is reached.
    fn send(&self, parts: Vec<Bytes>) -> BoxFuture<'_, Result<(), PeerUnreachable>>;
}

/// The network between replicas.
pub trait PeerTransport: Debug + Send + Sync + 'static {
    /// Opens a session.
    fn open_session(&self, route: Route, lane: Lane) -> BoxFuture<'_, Result<Session, PeerUnreachable>>;

    /// Sends one request and waits for the response, at most for `deadline`.
    fn call(&self, route: Route, request: Bytes, deadline: Duration) -> BoxFuture<'_, Result<Bytes, PeerUnreachable>>;

    /// Extends the timeout of a wait for other nodes by the delays that the transport has measured.
    fn extended(&self, timeout: Duration) -> Duration {
        timeout
    }

    /// Returns false if it is known that no client reads from the followers on a node.
    fn has_follower_reads(&self, _node: NodeId) -> bool {
        true
    }
}
