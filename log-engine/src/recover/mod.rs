//! Opening a log: find the chain of segments, check what a crash may have left unfinished, and decide whether a bad end is a torn
//! tail or damage. Only then change any file.
//!
//! The scan starts at the newest checkpoint that the caller can use. That is the newest segment's, except after a crash right after
//! a roll. Earlier segments are known from the checkpoint and not read. Damage there is a [`crate::Hole`], which a read or the
//! scrubber finds later.

mod chain;
mod dry_run;
mod open;
mod scan;
mod rewrite_tail;

pub(crate) use chain::{Listing, decode_header, read_checkpoint};
pub(crate) use dry_run::{Foreseen, foresee};
pub use open::Opened;
pub(crate) use open::open;
pub(crate) use scan::was_durable;
pub use scan::{RecoveredEntry, Recovery};
pub(crate) use rewrite_tail::nonzero_end;
