//! The views for `quorate archive status` and `quorate archive points`.

use quorate::{ArchiveStatus, RestorePeriod, TopicName};
use serde::Serialize;
use utoipa::ToSchema;

use crate::milliseconds;

/// The state of the backup.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct ArchiveView {
    /// True if the cluster is backed up.
    pub enabled: bool,
    /// The URL of its objects.
    pub location: Option<String>,
    /// The time between points.
    pub interval_ms: Option<u64>,
    /// The time for which points are kept.
    pub keep_ms: Option<u64>,
    /// The newest whole point.
    pub point: Option<ArchivePointView>,
    /// The committed log entries that the last round did not upload.
    pub backlog_entries: u64,
    /// The reason why the last round gave no whole point.
    pub error: Option<String>,
    /// A missing or damaged object.
    pub damage: Option<String>,
    /// The topics that are being restored.
    pub restores: Vec<RestoreProgressView>,
    /// The restored partitions that still read old records from the source of their restore.
    pub partitions_reading_source: u32,
}

/// A point to which the cluster can be restored.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct ArchivePointView {
    /// Its SHA-256 hash.
    pub hash: String,
    /// Its time, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The time since it had all acknowledged records.
    pub age_ms: u64,
}

/// A topic that is being restored.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct RestoreProgressView {
    /// Its name.
    pub topic: String,
    /// The number of partitions that are done.
    pub partitions_available: u32,
    /// The number of all partitions.
    pub partitions: u32,
}

/// The times to which the cluster and its deleted topics can be restored.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct PointsView {
    /// The periods.
    pub periods: Vec<PeriodView>,
}

/// Consecutive points of one kind.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct PeriodView {
    /// The URL of their archive.
    pub location: String,
    /// Their topic, or `null` for the whole cluster.
    pub topic: Option<String>,
    /// Its ID.
    pub topic_id: Option<u64>,
    /// True if later points lack the topic.
    pub ended: bool,
    /// False if they are partial.
    pub whole: bool,
    /// The time of the first one, in milliseconds since the Unix epoch.
    pub first_ms: i64,
    /// The time of the last one.
    pub last_ms: i64,
    /// Their number; 0 if their archive cannot be read.
    pub points: u64,
    /// The reason why the first or the last one cannot be restored.
    pub damage: Option<String>,
}

impl From<ArchiveStatus> for ArchiveView {
    fn from(status: ArchiveStatus) -> Self {
        let restore = |(topic, partitions_available, partitions): (TopicName, _, _)| RestoreProgressView {
            topic: topic.to_string(),
            partitions_available,
            partitions,
        };
        Self {
            enabled: status.schedule.is_some(),
            location: status.location,
            interval_ms: status.schedule.map(|(interval, _)| milliseconds(interval)),
            keep_ms: status.schedule.map(|(_, keep)| milliseconds(keep)),
            point: status.point.map(|point| ArchivePointView {
                hash: point.hash,
                time_ms: point.time_ms,
                age_ms: milliseconds(point.age),
            }),
            backlog_entries: status.backlog_entries,
            error: status.error,
            damage: status.damage,
            restores: status.restores.into_iter().map(restore).collect(),
            partitions_reading_source: status.inheriting_partitions,
        }
    }
}

impl From<Vec<RestorePeriod>> for PointsView {
    fn from(periods: Vec<RestorePeriod>) -> Self {
        let view =
            |RestorePeriod { location, topic, has_ended, is_whole, first_ms, last_ms, points, damage, .. }| {
                let (topic, topic_id) = topic.map(|(name, id)| (name.to_string(), id.0)).unzip();
                PeriodView {
                    location,
                    topic,
                    topic_id,
                    ended: has_ended,
                    whole: is_whole,
                    first_ms,
                    last_ms,
                    points,
                    damage,
                }
            };
        Self { periods: periods.into_iter().map(view).collect() }
    }
}
