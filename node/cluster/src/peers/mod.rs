//! The peer protocol: a handshake, followed by either tarpc (`rpc`) or an ordered lane of frames (`lane`).
//!
//! Connections may use TLS (`link`). `trust` decides which peers may connect, based on the known keys (`keyring`).
//! An `announcement` tells the processes of one node apart, and gives their addresses.

pub(crate) mod announcement;
pub(crate) mod api;
mod backoff;
mod client_calls;
#[cfg(test)]
pub(crate) mod counting_stream;
pub(crate) mod delays;
mod directory;
mod duplicates;
mod follower_reads;
pub(crate) mod frame;
pub(crate) mod handshake;
pub(crate) mod keyring;
mod lane;
pub(crate) mod link;
pub(crate) mod outbox;
mod removal_reports;
mod rpc;
pub(crate) mod status;
mod transport;
pub(crate) mod trust;
pub(crate) mod vitals;

pub use announcement::Announcement;
pub use api::{Admission, Joined, KeyPlacement, Machine, PeerFailure};
pub(crate) use api::{Findings, Hello, LeaderHint, Listeners, NodeReport, PeerApiClient, StepRequest, Survey};
pub use delays::Delays;
pub use directory::{Directory, Expulsion};
pub(crate) use handshake::ConnectError;
pub use handshake::{Greeting, HandshakeError, PEER_VERSIONS, PeerVersions, Purpose};
pub use keyring::Keyring;
pub use link::{Dialer, connect};
pub(crate) use link::{Secured, connect_with_tls};
pub(crate) use rpc::{PeerCalls, RpcPool, client, within};
pub(crate) use status::{Removed, StatusChanges, StatusMessage, StatusRequest, VersionedStatus};
pub use status::{ReplicaStatus, shortened};
pub use transport::NodeTransport;
pub use vitals::Fitness;
pub(crate) use vitals::{Rejoin, Vitals};
