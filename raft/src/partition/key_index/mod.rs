//! The indexing of a partition by record key, and the conditions on one key.
//!
//! The index is derived from the committed log, and can be deleted at any time. See `docs/internals/key-index.md`.

mod condition;
mod hold;
mod indexer;
mod merging;
mod turns;

pub use condition::KeyCheck;
pub(super) use hold::IndexHold;
pub use indexer::KeyIndexStatus;
pub(super) use indexer::{for_each_key_of, unusable};
pub(super) use turns::Turns;
pub use turns::{BatchKeys, Turn};
