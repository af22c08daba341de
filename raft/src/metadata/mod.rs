//! The Raft group that replicates the cluster's metadata. The metadata and its commands are in `quorate-metadata`.

mod machine;
mod replica;

pub(crate) use machine::MetadataMachine;
pub use machine::{stored_nodes, unsupported_level};
pub(crate) use replica::catch_up;
pub use replica::{MetadataError, MetadataReplica};
