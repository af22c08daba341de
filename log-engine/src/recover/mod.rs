//! Log recovery: finds the chain of segments, checks the writes that a crash may have interrupted, and decides whether
//! an invalid end is a torn tail or corruption. Files are changed only after that.
//!
//! The scan starts at the newest checkpoint that the caller can use. This is the checkpoint of the newest segment,
//! unless a crash immediately followed a roll. Earlier segments are described by the checkpoint and are not read.
//! Damage in them is a [`crate::Hole`], which a read or the scrubber finds later.

mod chain;
mod dry_run;
mod open;
mod rewrite_tail;
mod scan;

pub(crate) use chain::{Listing, check_format, decode_header, read_checkpoint};
pub(crate) use dry_run::{DryRun, dry_run};
pub use open::Opened;
pub(crate) use open::open;
pub(crate) use rewrite_tail::{nonzero_end, torn_bytes};
pub(crate) use scan::was_durable;
pub use scan::{RecoveredEntry, Recovery};
