//! Startup errors.

use std::{io, path::PathBuf};

use quorate_cluster_config::Address;
use quorate_node_cluster::{
    FormError, certificates::CertificatesError, data_dir::DataDirError, node_key::NodeKeyError,
};
use quorate_raft::{KvError, ReplicaOpenError};

/// The remedy for a lost key-value store. A node restored from a backup would have forgotten its votes.
const REPLACE_NODE: &str = "do not restore a backup: if the other nodes have a majority, start this node with an empty \
    data directory and --join, then run `quorate node remove OLD_ID --dead`";

/// An error that prevented a node from starting.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// See [`DataDirError`].
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The key-value store could not be opened or read.
    #[error(
        "{0}; check for a full disk, wrong file permissions and the open-file limit; if the store is damaged, \
         {REPLACE_NODE}"
    )]
    Store(#[from] KvError),
    /// The key-value store has a format that this build does not support.
    #[error("the key-value store {0}")]
    StoreFormat(String),
    /// The data directory contains replicas, but no node identity.
    #[error(
        "{path}: contains replicas, but the key-value store with the node's identity is missing; {REPLACE_NODE}",
        path = path.display()
    )]
    IdentityLost {
        /// The data directory.
        path: PathBuf,
    },
    /// A listen address could not be bound.
    #[error("cannot listen on {address}: {source}; stop the process that uses it, or choose another {flag}")]
    Listen {
        /// The address.
        address: Address,
        /// The flag that sets it.
        flag: &'static str,
        /// The operating system error.
        source: io::Error,
    },
    /// See [`CertificatesError`].
    #[error(transparent)]
    Certificates(#[from] CertificatesError),
    /// See [`NodeKeyError`].
    #[error(transparent)]
    NodeKey(#[from] NodeKeyError),
    /// See [`FormError`].
    #[error(transparent)]
    Form(#[from] FormError),
    /// The node's metadata replica is damaged, or may have lost data.
    #[error("the metadata replica is not started: {0}; its files were left unchanged")]
    Metadata(#[from] ReplicaOpenError),
    /// Threads could not be created, or the journal is missing, damaged or not writable.
    #[error("cannot start the log engine: {0}")]
    Engine(io::Error),
}

impl NodeError {
    /// Returns true if other nodes report that this node was removed from the cluster. A restart would fail in the same
    /// way.
    #[must_use]
    pub fn is_removal(&self) -> bool {
        matches!(self, Self::Form(FormError::Removed { .. }))
    }
}
