//! A Quorate node: startup, listeners, the native protocol and metrics.
//!
//! [`Node::start`] runs a node. [`Seams`] are the interfaces through which tests inject faults. This crate is the top of four layers;
//! below it are `quorate-node-kafka`, `quorate-node-broker` and `quorate-node-cluster`.

mod admin_socket;
mod client_services;
mod error;
mod http;
mod journal;
mod metrics;
mod native;
mod node;
mod recover_metadata;
#[cfg(test)]
mod reference;
mod seams;
mod service_manager;
mod shutdown_deadline;
mod store_format;

pub use error::NodeError;
pub use node::Node;
pub use quorate_log_engine::Vfs;
pub use quorate_metadata::Levels;
pub use quorate_node_cluster::Build;
pub use quorate_node_cluster::FormError;
pub use quorate_node_cluster::SecretFileError;
pub use quorate_node_cluster::certificates::CertificatesError;
pub use quorate_node_cluster::data_dir::DataDir;
pub use quorate_node_cluster::data_dir::DataDirError;
pub use quorate_node_cluster::identity::Formation;
pub use quorate_node_cluster::identity::Identity;
pub use quorate_node_cluster::identity::Origin;
pub use quorate_node_cluster::net::ByteStream;
pub use quorate_node_cluster::net::Listener;
pub use quorate_node_cluster::net::Net;
pub use quorate_node_cluster::net::Stream;
pub use quorate_node_cluster::net::TcpNet;
pub use quorate_node_cluster::node_key::NodeKeyError;
pub use quorate_node_cluster::open_files::raise_open_files_limit;
pub use quorate_node_cluster::peers::Expulsion;
pub use quorate_node_cluster::peers::PEER_VERSIONS;
pub use quorate_node_cluster::peers::PeerVersions;
pub use quorate_raft::{BoxFuture, MemoryStore, SystemClock, WallClock};
pub use recover_metadata::MetadataRescue;
pub use recover_metadata::RescueError;
pub use recover_metadata::recover_metadata;
pub use seams::OpenStore;
pub use seams::Seams;
pub use service_manager::tell_service_manager;
pub use shutdown_deadline::end_process_after;
