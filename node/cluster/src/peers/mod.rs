//! How nodes talk to each other: a handshake, then either tarpc (`rpc`) or an ordered lane of frames (`lane`).
//!
//! Below all of it there may be TLS (`link`). `trust` decides who may speak, by the keys that the node knows (`keyring`).

mod api;
mod arrival;
mod backoff;
#[cfg(test)]
mod counted;
mod directory;
mod frame;
mod handshake;
mod hearsay;
mod incoming;
mod keyring;
mod lane;
mod link;
mod moving;
mod newcomers;
mod outbox;
mod rpc;
mod transport;
mod trust;

pub(crate) use api::{
    Admission, Findings, Hello, Joined, LeaderHint, Listeners, Machine, NodeReport, NodeStatus, PeerApiClient,
    PeerFailure, ReplicaStatus, StepRequest, Survey, VersionedStatus, shortened,
};
pub(crate) use directory::Directory;
pub use directory::Expulsion;
pub(crate) use handshake::{ConnectError, Greeting, HandshakeError, Purpose};
pub use handshake::{PEER_VERSIONS, PeerVersions};
pub(crate) use incoming::PeerServer;
pub(crate) use keyring::Keyring;
pub(crate) use link::{Dialer, Secured, connect, connect_with_tls};
pub(crate) use moving::{move_links, obstacles};
pub(crate) use newcomers::{Asked, adopt, register};
pub(crate) use rpc::{PeerCalls, RpcPool, client, within};
pub(crate) use transport::NodeTransport;
