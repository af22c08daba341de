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

pub(super) use fetch::RunTables;
pub use fetch::{CompactedRange, Fetched};
pub(super) use keys::{Found, KeyView};
pub use keys::{KeyQuery, KeyRecords};
pub use lookups::EpochEnd;
pub(super) use record_end::LastGap;
pub(super) use replay::ReplayPause;
pub(super) use survivors::{ENTRY_BYTES_MAX, StoredBatch};
pub(super) use tiered::{Archived, STORE_WAIT_MAX};
