//! Log compaction. The leader appends the live records again, with their original offsets, and a small entry switches
//! readers to the copy. The old segments then leave by the purge that follows a trim.
//!
//! `docs/internals/compaction.md` explains the design. The node decides when a partition gets a cleaner.

mod copy;
mod key_map;
mod mark;
mod pass;
mod plan;
mod scan;
mod seal;
mod sizes;
mod status;

pub use pass::{CleanerLimits, PassError, PassSummary};
pub use plan::PassReason;
pub(super) use sizes::share;
pub(super) use status::CleanerState;
pub use status::CompactionStatus;
