//! The replicated state of a partition: offsets, producers, idempotency keys, transactions, compaction and archived
//! chunks.
//!
//! *Architecture invariant:* this state is a pure function of the log prefix. The crate is `no_std`, so it cannot name
//! files, sockets, clocks, threads or the environment. `quorate-raft` passes it the entries.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod compaction;
pub mod decode;
pub mod entries;
#[cfg(test)]
mod formats;
mod idempotency;
mod producers;
mod state;
mod state_codec;
mod tracker;
pub mod transactions;

pub use entries::IdleProducer;
pub use idempotency::{KeyTable, KeyedBatch};
pub use producers::{ProducerEntry, ProducerTable, Written};
pub use state::{Append, Mirrored, Outcome, PartitionState, Undo, moves_log_start};
pub use tracker::Tracker;

/// The only part of `std` in use: clients choose producer IDs, so their hashes must be keyed. No outcome may depend on
/// the iteration order.
mod hash_tables {
    extern crate std;

    pub(crate) use std::collections::{HashMap, HashSet};
}
