//! The index of a partition by record key, the reads of one key, and the conditions on one key.
//!
//! The index is derived from the committed log, and can be deleted at any time. See `docs/internals/key-index.md`.

mod condition;
mod indexer;
mod read;
mod turns;

pub use condition::KeyCheck;
pub use indexer::KeyIndexStatus;
pub use read::{KeyQuery, KeyRecords};
pub(super) use turns::Turns;
pub use turns::{BatchKeys, Turn};
