//! Client operations on a single partition, served by the replica on this node.

pub mod append;
pub mod append_order;
pub mod compaction;
pub mod count;
pub mod fetch_memory;
pub mod fetch_scope;
pub(crate) mod keys;
pub mod lookups;
pub mod racks;
pub mod read;
pub mod release_producer;
pub mod trim;
pub(crate) mod validation;
