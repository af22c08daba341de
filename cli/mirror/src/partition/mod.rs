//! The copy of one partition.
//!
//! * `task.rs` fetches and appends, and begins again after every interruption.
//! * `continuity.rs` checks first that the source still has the log that was copied.
//! * `ranges.rs` turns a fetch into appends, and decides which offsets are skipped.
//! * `progress.rs` tracks how far the copy is.
//! * `lookup.rs` shares lookups between the partitions of a topic.

mod continuity;
mod interruption;
mod lookup;
mod progress;
mod ranges;
mod task;

pub(crate) use continuity::{check_continuity, shortened_to};
pub(crate) use interruption::Interruption;
pub(crate) use lookup::Lookups;
pub(crate) use progress::{Progress, TombstoneRetention};
pub(crate) use task::{PartitionTask, Shared, TopicRules};
