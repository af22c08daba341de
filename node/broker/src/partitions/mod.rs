//! Client operations on a single partition, served by the replica on this node.

pub mod append;
pub mod append_order;
pub mod compaction;
pub mod count;
pub(crate) mod keys;
pub mod lookups;
pub mod racks;
pub mod read;
pub mod read_many;
pub mod release_producer;
pub mod trim;
pub(crate) mod validation;
