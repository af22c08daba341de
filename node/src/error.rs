//! Why a node does not start.

use std::{io, path::PathBuf};

use quorate_cluster_config::Address;
use quorate_node_cluster::{
    FormError, certificates::CertificatesError, data_dir::DataDirError, node_key::NodeKeyError,
};
use quorate_raft::{KvError, ReplicaOpenError};

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// See [`DataDirError`].
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The keyed store could not be opened or read.
    #[error("{0}; the store may be damaged: restore the data directory, or start this node anew with an empty one")]
    Store(#[from] KvError),
    /// The keyed store was written by another build.
    #[error("the keyed store {0}")]
    StoreFormat(String),
    /// There are replicas, but no identity.
    #[error("{path}: holds replicas, but the store with the identity of the node is gone; restore the whole data directory, or start with an empty one as a new node", path = path.display())]
    IdentityLost {
        /// The data directory.
        path: PathBuf,
    },
    /// A port could not be listened on.
    #[error("cannot listen on {address}: {source}; stop what uses it or choose another {flag}")]
    Listen {
        /// The address.
        address: Address,
        /// The flag that sets it.
        flag: &'static str,
        /// What the operating system said.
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
    /// The node's replica of the metadata group is damaged or in doubt.
    #[error("the metadata replica is not started: {0}; its files are left as they are")]
    Metadata(#[from] ReplicaOpenError),
    /// The operating system refused threads, or the journal of the logs is missing, damaged or cannot be written.
    #[error("cannot start the log engine: {0}")]
    Engine(io::Error),
}

impl NodeError {
    /// Whether the others say that this node was removed from its cluster. It would hear the same at each further start.
    #[must_use]
    pub fn is_removal(&self) -> bool {
        matches!(self, Self::Form(FormError::Removed { .. }))
    }
}
