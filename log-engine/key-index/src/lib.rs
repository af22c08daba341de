//! The storage of the index by record key: rows in memory, immutable sorted files, and their merges.
//!
//! This crate is synchronous, and knows nothing of the log. `quorate-raft` adds the rows of committed records. See
//! `docs/internals/key-index.md`.

mod directory;
mod index;
mod index_file;
mod merge;
#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;

pub use directory::KeyIndexes;
pub use index::{Addition, KeyIndex, Search};
pub use index_file::{IndexFile, KeyHash, Owner, Row};
pub use merge::{Deleted, Survivors, plan};
