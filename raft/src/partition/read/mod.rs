//! Reads and lookups of committed records, wherever they are: in their original entries, in compacted runs or in the
//! archive.
//!
//! Compaction and retention call this module, never the reverse.

mod fetch;
mod keys;
mod lookups;
mod record_end;
mod replay;
mod run_lookups;
mod survivors;
mod tiered;
mod transactions;

use parking_lot::Mutex;

use crate::environment::Environment;

pub use fetch::{CompactedRange, Fetched};
pub(super) use keys::{Found, KeyView};
pub use keys::{KeyQuery, KeyRecords};
pub use lookups::EpochEnd;
pub(super) use survivors::{ENTRY_BYTES_MAX, StoredBatch};
pub(super) use tiered::STORE_WAIT_MAX;

/// The state that the reads of one replica share.
///
/// Invariant: the caches describe only committed entries, which never change, so nothing has to invalidate them. No
/// result of a read depends on what they contain.
///
/// Lock order: each lock is held alone, and never across a wait.
#[derive(Debug)]
pub(super) struct ReadState {
    run_tables: fetch::RunTables,
    last_gap: Mutex<record_end::LastGap>,
    replay_pauses: replay::ReplayPauses,
    archived: tiered::Archived,
}

impl ReadState {
    pub(super) fn new(environment: &Environment) -> Self {
        Self {
            run_tables: fetch::RunTables::default(),
            last_gap: Mutex::default(),
            replay_pauses: replay::ReplayPauses::default(),
            archived: tiered::Archived::new(environment),
        }
    }
}
