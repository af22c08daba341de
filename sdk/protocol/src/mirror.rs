//! The requests with which a copier writes to mirrored topics, and promotes them.

use std::time::Duration;

use bytes::Bytes;
use quorate_cluster_config::{
    Name, PartitionId, PartitionIndex, TopicConfig, TopicId, TopicName, TopicOptions, limits::COORDINATOR_GROUPS,
};
use serde::{Deserialize, Serialize};

use crate::CommittedOffset;

mod progress;

pub use progress::{MirrorProblem, MirrorProgress, MirrorState, PROBLEM_BYTES_MAX, STALE_AFTER, Severity};

/// The first protocol version with mirrors.
pub const MIRRORS_SINCE: u16 = 18;

/// The maximum number of offsets that one [`MirroredAppend`] covers. A gap takes a log entry for every 2^31 of them.
pub const APPENDED_OFFSETS_MAX: u64 = 1 << 44;

/// Returns the partition of [`TopicName::consumer_groups`] whose leader stores the progress of a mirror.
#[must_use]
pub fn coordinator_of_mirror(topic: TopicId) -> PartitionIndex {
    (topic.0 % u64::from(COORDINATOR_GROUPS)) as PartitionIndex
}

/// A topic that is a mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorInfo {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// Its configuration.
    pub config: TopicConfig,
    /// Its options, which include its source.
    pub options: TopicOptions,
}

/// Continues a partition with the committed records that its source has in a range of offsets. Sent to its leader.
///
/// After an error, any prefix may have been appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirroredAppend {
    /// The partition.
    pub partition: PartitionId,
    /// The offsets. The request fails with `EndOffsetMismatch` unless the partition ends where they begin. Those at
    /// which no batch has a record are skipped for good.
    pub offsets: std::ops::Range<u64>,
    /// The output of [`DenseBatches`](quorate_record::mirror::DenseBatches).
    pub batches: Bytes,
    /// The leader epoch that the last offset has in the source, or -1.
    pub source_epoch: i32,
    /// The first offset that the source retains, at most the end of `offsets`. A topic without its own retention
    /// deletes the earlier records.
    pub log_start_offset: u64,
    /// The time that the node has to respond.
    pub timeout: Duration,
}

/// The committed state of a partition that is, or was, mirrored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorPosition {
    /// The first retained offset.
    pub log_start_offset: u64,
    /// The end offset.
    pub end_offset: u64,
    /// The offset after the last mirrored entry. It is less than the end offset once a producer has written.
    pub mirrored_end_offset: u64,
    /// The leader epoch of that entry in the source, or -1.
    pub source_epoch: i32,
    /// The last record, if one is retained and no producer has written.
    pub last_record: Option<RecordDigest>,
    /// The time at which the first retained record arrived, in milliseconds since the Unix epoch.
    pub first_arrival_ms: Option<i64>,
}

/// The identity of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordDigest {
    /// Its offset.
    pub offset: u64,
    /// Its [`record_digest`](quorate_record::mirror::record_digest).
    pub digest: u32,
}

/// Reports the progress of some partitions of a mirror, and asks for that of all. Sent to the leader of the
/// [coordinator](coordinator_of_mirror).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgressRequest {
    /// The partition of [`TopicName::consumer_groups`].
    pub coordinator: PartitionId,
    /// The mirror.
    pub topic: TopicId,
    /// A copier's view of the partitions. Empty to change nothing.
    pub reports: Vec<(PartitionIndex, MirrorProgress)>,
}

/// The progress of a mirror.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgressResponse {
    /// The coordinator's time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// The progress of each partition, in order. It has the default if nothing was reported.
    pub partitions: Vec<MirrorProgress>,
}

/// Copies offsets that a group has committed in the source. Sent to the group's coordinator, which responds with a
/// [`TargetOffset`] for each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyOffsetsRequest {
    /// The partition of [`TopicName::consumer_groups`].
    pub coordinator: PartitionId,
    /// The group.
    #[serde(deserialize_with = "Name::deserialize_group")]
    pub group: Name,
    /// At most `OFFSETS_PER_COMMIT_MAX`.
    pub offsets: Vec<OffsetCopy>,
}

/// An offset to copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetCopy {
    /// The partition of a mirror.
    pub partition: PartitionId,
    /// The offset that the group had here before the source was read. If it has another one now, the copy may be older
    /// than that, and has no effect.
    pub expected: Option<CommittedOffset>,
    /// The offset, which must not exceed the partition's end offset.
    pub offset: u64,
    /// The metadata that was committed with it.
    pub metadata: String,
}

/// The offset of a group after an attempt to copy it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetOffset {
    /// The committed offset.
    pub committed: Option<CommittedOffset>,
    /// The result of the attempt.
    pub outcome: CopyOutcome,
}

/// The result of an attempt to copy an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum CopyOutcome {
    /// The group has the offset and its metadata.
    Copied,
    /// The group has another offset than the expected one.
    Outdated,
    /// The group reads the topic in this cluster, or has committed an offset here.
    Local,
    /// The topic is not a mirror.
    NotMirrored,
}

/// A mirror to make writable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorPromotion {
    /// Its id.
    pub topic: TopicId,
    /// Its name.
    pub name: TopicName,
    /// If the source may have more records, the end offsets of the partitions. A new history of the topic begins there.
    pub forked_at: Option<Vec<u64>>,
}
