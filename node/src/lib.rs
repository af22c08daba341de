//! A Quorate node: startup, listeners, the native protocol and metrics.
//!
//! [`Node::start`] runs a node. [`Seams`] are the interfaces through which tests inject faults. This crate is the top
//! of four layers; below it are `quorate-node-kafka`, `quorate-node-broker` and `quorate-node-cluster`.

mod admin_socket;
mod client_services;
mod error;
mod http;
mod journal;
mod listener;
mod logging;
mod metrics;
mod native;
mod node;
mod recover_metadata;
#[cfg(test)]
mod reference;
mod rejoin;
mod runtime;
mod seams;
mod service_manager;
mod shutdown_deadline;
mod store_format;

pub use error::NodeError;
pub use logging::{LOG_FILTER_DEFAULT, NodeLog};
pub use node::Node;
pub use quorate_log_engine::Vfs;
pub use quorate_metadata::Levels;
pub use quorate_node_cluster::{
    Build, FormError, SecretFileError,
    certificates::CertificatesError,
    data_dir::{DataDir, DataDirError},
    identity::{Formation, Identity, Origin},
    net::{ByteStream, Listener, Net, Stream, TcpNet},
    node_key::NodeKeyError,
    open_files::raise_open_files_limit,
    peers::{Expulsion, PEER_VERSIONS, PeerVersions},
};
pub use quorate_raft::{BoxFuture, MemoryStore, SystemClock, WallClock};
pub use recover_metadata::{MetadataRescue, RescueError, recover_metadata};
pub use runtime::runtime_builder;
pub use seams::{OpenArchive, OpenStore, Seams};
pub use service_manager::tell_service_manager;
pub use shutdown_deadline::end_process_after;
