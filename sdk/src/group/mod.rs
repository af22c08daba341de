//! Consumer groups: members that share the partitions of topics, and their committed offsets.
//!
//! The coordinator assigns partitions to members. Each member sends heartbeats and applies its assignment. Fetching is
//! in `crate::consumer`.

mod admin;
mod builder;
mod commit;
mod coordinator;
mod handle;
mod lag;
mod membership;
mod rebalance;
mod skipped;

pub use builder::GroupConsumerBuilder;
pub use commit::CommitMode;
pub(crate) use coordinator::unexpected;
pub use handle::GroupConsumer;
pub use lag::Lag;
pub use rebalance::RebalanceEvent;
pub use skipped::{SkipCause, SkippedRecords};
