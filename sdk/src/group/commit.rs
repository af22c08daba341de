//! Offset commit modes for group consumers.

use std::time::Duration;

/// The policy by which a [`GroupConsumer`](super::GroupConsumer) commits offsets. A record counts as processed once the
/// application requests the next record or polls again.
///
/// Before a member releases partitions or leaves the group, it commits the offsets of processed records, except with
/// [`CommitMode::Manual`]. If a group starts at the end or at a time, the start offset is committed immediately in all
/// modes, so that a later member does not start at a higher offset.
///
/// All modes deliver records *at least once*: if a member crashes, another member receives the records that were
/// processed but not committed. For *exactly-once* processing, store the offsets and the results in the same
/// transaction; see [`GroupConsumerBuilder::transactional`](super::GroupConsumerBuilder::transactional) for results in
/// topics, and [`GroupConsumer::seek`](super::GroupConsumer::seek) for results in a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitMode {
    /// Commits during polls, at most once per interval. This is the default, with an interval of one second.
    Interval(Duration),
    /// Commits at the start of each poll, before more records are returned. After a crash, at most the records of one
    /// poll are redelivered.
    AfterProcessing,
    /// Commits only when [`GroupConsumer::commit`](super::GroupConsumer::commit) or
    /// [`commit_offsets`](super::GroupConsumer::commit_offsets) is called.
    Manual,
}

impl Default for CommitMode {
    fn default() -> Self {
        Self::Interval(Duration::from_secs(1))
    }
}
