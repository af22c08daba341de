//! The administration of the archive.

use std::time::Duration;

use quorate_cluster_config::{Name, PartitionIndex, TopicName};
use serde::{Deserialize, Serialize};

/// The first protocol version with the requests of this module.
pub const ARCHIVE_SINCE: u16 = 16;

/// A request about the archive. Any node serves it, and the response is the status afterward.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ArchiveRequest {
    /// Changes nothing.
    Status,
    /// Starts the backup, or changes its schedule.
    Enable {
        /// The time between two points.
        interval: Duration,
        /// How far back a restore can go.
        keep: Duration,
    },
    /// Stops the backup. The objects stay.
    Disable,
    /// Starts a round at once.
    Now,
    /// Uploads all partitions again, so that later points need no earlier object.
    Repair,
    /// Starts to check all objects, unless that is in progress.
    Verify {
        /// The hash that one of the points must have.
        expected: Option<String>,
    },
}

/// The state of the archive, as the metadata leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveStatus {
    /// The URL of the cluster's objects.
    pub location: Option<String>,
    /// The interval and the keep time; `None` if the archive is disabled.
    pub schedule: Option<(Duration, Duration)>,
    /// The schedule that a disabled archive had.
    pub former_schedule: Option<(Duration, Duration)>,
    /// The newest whole point, once this leader has written or confirmed one.
    pub point: Option<ArchivePoint>,
    /// A round that has not begun. A point with this or a later `round` has all that is acknowledged now.
    pub next_round: u64,
    /// The number of committed log entries that the last round left for the next one.
    pub backlog_entries: u64,
    /// The reason why the last round gave no whole point.
    pub error: Option<String>,
    /// A missing or damaged object that this leader has found.
    pub damage: Option<String>,
    /// The topics that are being restored, each with the number of its available partitions and of all its partitions.
    pub restores: Vec<(TopicName, u32, u32)>,
    /// The number of partitions of restored tiered topics that still read old records from the source of their restore.
    pub inheriting_partitions: u32,
    /// The last verification that this leader has started.
    pub verification: Option<ArchiveVerification>,
}

/// A whole point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivePoint {
    /// Its SHA-256 hash, in hexadecimal.
    pub hash: String,
    /// Its time, in milliseconds since 1970.
    pub time_ms: i64,
    /// The last round that found it current. An idle cluster writes no points.
    pub round: u64,
    /// The time since that round began.
    pub age: Duration,
}

/// The progress and the findings of a verification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveVerification {
    /// False while it is in progress.
    pub is_done: bool,
    /// The number of checked points.
    pub points: u64,
    /// The number of kept points.
    pub points_total: u64,
    /// The bytes of checked log entries.
    pub bytes: u64,
    /// The hash of the last checked point.
    pub hash: Option<String>,
    /// The first problems. Each names its object.
    pub problems: Vec<String>,
}

/// Creates a topic from the archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreTopicRequest {
    /// The name that the topic had.
    pub name: TopicName,
    /// The name of the new topic.
    pub new_name: TopicName,
    /// The time up to which it is restored, in milliseconds since 1970. Default: the newest point that has the topic.
    pub time_ms: Option<i64>,
    /// True if a partial point may be used, in which a transaction may be incomplete.
    pub allows_partial: bool,
}

impl RestoreTopicRequest {
    /// Restores the topic under its own name, from the newest whole point that has it.
    #[must_use]
    pub fn new(name: TopicName) -> Self {
        Self { new_name: name.clone(), name, time_ms: None, allows_partial: false }
    }
}

/// A topic that is being restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredTopic {
    /// The metadata index of its creation.
    pub metadata_index: u64,
    /// The time of the point, in milliseconds since 1970.
    pub time_ms: i64,
    /// True if a newer point would have been used, had partial ones been allowed.
    pub has_newer_partial: bool,
    /// The offsets that groups had committed in the topic.
    pub offsets: Vec<RestoredOffsets>,
}

/// The offsets of one group in a restored topic. They are not committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredOffsets {
    /// The group.
    #[serde(deserialize_with = "Name::deserialize_group")]
    pub group: Name,
    /// Its offsets, by partition.
    pub offsets: Vec<(PartitionIndex, u64)>,
}
