//! A partition's use of the archive.
//!
//! * `export.rs`: the reads and changes with which the leader uploads entries and releases them.
//! * `hold.rs`: keeps the entries that an upload needs.
//! * `restore.rs`: builds the log of a new replica.

mod export;
mod hold;
mod restore;

pub use export::Cut;
pub(super) use hold::UploadHold;
pub use restore::LogRestore;
