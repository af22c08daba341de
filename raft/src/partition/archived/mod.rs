//! A partition's use of the archive.
//!
//! * `export.rs`: the reads and changes with which the leader uploads entries and releases them.
//! * `restore.rs`: builds the log of a new replica.

mod export;
mod restore;

pub use export::Cut;
pub use restore::LogRestore;
