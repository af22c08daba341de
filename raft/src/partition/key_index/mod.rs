//! The indexing of a partition by record key, and the conditions on one key.
//!
//! The index is derived from the committed log, and can be deleted at any time. See `docs/internals/key-index.md`.

mod condition;
mod indexer;
mod key_locks;
mod merging;

pub use condition::KeyCheck;
pub use indexer::{KeyIndexStatus, RecordKey};
pub(super) use indexer::{KeyIndexer, for_each_key_of, unusable};
pub(super) use key_locks::KeyLocks;
pub use key_locks::{BatchKeys, KeyLock};
