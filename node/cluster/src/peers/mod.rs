//! The peer protocol: a handshake, followed by either tarpc (`rpc`) or an ordered lane of frames (`lane`).
//!
//! Connections may use TLS (`link`). `trust` decides which peers may connect, based on the known keys (`keyring`).

pub(crate) mod api;
mod backoff;
mod client_calls;
#[cfg(test)]
pub(crate) mod counting_stream;
mod directory;
pub(crate) mod frame;
pub(crate) mod handshake;
pub(crate) mod keyring;
mod lane;
pub(crate) mod link;
pub(crate) mod outbox;
mod removal_reports;
mod rpc;
mod transport;
pub(crate) mod trust;

pub use api::Admission;
pub(crate) use api::Findings;
pub(crate) use api::Hello;
pub use api::Joined;
pub(crate) use api::LeaderHint;
pub(crate) use api::Listeners;
pub use api::Machine;
pub(crate) use api::NodeReport;
pub use api::NodeStatus;
pub(crate) use api::PeerApiClient;
pub use api::PeerFailure;
pub use api::ReplicaStatus;
pub(crate) use api::StepRequest;
pub(crate) use api::Survey;
pub(crate) use api::VersionedStatus;
pub use api::shortened;
pub use directory::Directory;
pub use directory::Expulsion;
pub(crate) use handshake::ConnectError;
pub use handshake::Greeting;
pub use handshake::HandshakeError;
pub use handshake::PEER_VERSIONS;
pub use handshake::PeerVersions;
pub use handshake::Purpose;
pub use keyring::Keyring;
pub use link::Dialer;
pub(crate) use link::Secured;
pub use link::connect;
pub(crate) use link::connect_with_tls;
pub(crate) use rpc::PeerCalls;
pub(crate) use rpc::RpcPool;
pub(crate) use rpc::client;
pub(crate) use rpc::within;
pub use transport::NodeTransport;
