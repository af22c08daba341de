//! Startup errors.

use std::{io, path::PathBuf};

use quorate_cluster_config::Address;
use quorate_node_cluster::{
    FormError,
    advice::{self, REPLACE_NODE},
    certificates::CertificatesError,
    data_dir::{DataDirError, StampError},
    node_key::NodeKeyError,
};
use quorate_raft::{KvError, ReplicaOpenError};

/// An error that prevented a node from starting.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// See [`DataDirError`].
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The key-value store could not be opened or read.
    #[error("{0}; {advice}", advice = advice::for_store(.0))]
    Store(#[from] KvError),
    /// The key-value store has a format that this build does not support.
    #[error("the key-value store {0}")]
    StoreFormat(String),
    /// The data directory contains replicas, but no node identity.
    #[error(
        "{path}: contains replicas, but the key-value store with the node's identity is missing; if store/ is on \
         another disk, mount it and start the node again; if the store is lost, {REPLACE_NODE}",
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
    #[error(
        "the metadata replica is not started: {0}; {advice}",
        advice = advice::for_shortage(.0, "its files were left unchanged; if replicas/ is on another disk, check that \
             it is mounted")
    )]
    Metadata(#[from] ReplicaOpenError),
    /// Threads could not be created, or the journal is missing, damaged or not writable.
    #[error(
        "cannot start the log engine: {0}{advice}",
        advice = advice::for_access(.0).map(|advice| format!("; {advice}")).unwrap_or_default()
    )]
    Engine(io::Error),
    /// The archive has no usable point for the restore of a new cluster.
    #[error("cannot restore the cluster: {0}")]
    Restore(String),
    /// The settings name a bucket, but the build lacks the feature for it.
    #[error("this build does not support s3:// archives; build quorate-node with its feature s3, or use a directory")]
    WithoutS3,
}

impl From<StampError> for NodeError {
    fn from(error: StampError) -> Self {
        match error {
            StampError::Store(error) => error.into(),
            StampError::Directory(error) => error.into(),
        }
    }
}

impl NodeError {
    /// Returns true if other nodes report that this node was removed from the cluster. A restart would fail in the same
    /// way.
    #[must_use]
    pub fn is_removal(&self) -> bool {
        matches!(self, Self::Form(FormError::Removed { .. }))
    }

    /// Returns true if another process is or was running as this node. A restart could take its place with stale data.
    #[must_use]
    pub fn is_duplicate(&self) -> bool {
        matches!(self, Self::Form(FormError::Duplicate { .. }) | Self::DataDir(DataDirError::RejectedCopy { .. }))
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    fn messages(errno: Errno) -> [String; 4] {
        // RocksDB reports the text of the operating system, without its number.
        let text = io::Error::from(errno).to_string();
        let store = || {
            KvError(format!(
                "IO error: While appending to file: 000009.sst: {}",
                text.split(" (").next().unwrap_or_default()
            ))
        };
        let errors: [NodeError; 4] = [
            store().into(),
            FormError::Store(store()).into(),
            DataDirError::Io { path: "data".into(), source: errno.into() }.into(),
            NodeKeyError::Io { path: "data/node.key".into(), source: errno.into() }.into(),
        ];
        errors.map(|error| error.to_string())
    }

    #[test]
    fn a_shortage_is_not_reported_as_damage() {
        for (errno, remedy) in [
            (Errno::NOSPC, "free some space"),
            (Errno::DQUOT, "quota"),
            (Errno::MFILE, "open-file limit"),
            (Errno::ROFS, "read-write"),
            (Errno::ACCESS, "write access"),
        ] {
            for message in messages(errno) {
                assert!(message.contains(remedy) && message.ends_with("start the node again"), "{message}");
                assert!(!message.contains("empty data directory"), "{message}");
            }
        }
        assert!(messages(Errno::IO)[0].ends_with(REPLACE_NODE));
    }
}
