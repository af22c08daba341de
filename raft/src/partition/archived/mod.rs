//! A partition's use of the archive.
//!
//! * `export.rs`: the reads and changes with which the leader uploads entries and releases them.
//! * `read.rs`: reads, lookups and retention of the entries that have left the disks.
//! * `restore.rs`: builds the log of a new replica.

mod export;
mod read;
mod restore;

pub use export::Cut;
pub(super) use read::Archived;
pub use restore::LogRestore;
