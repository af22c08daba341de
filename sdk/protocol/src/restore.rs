//! The points that can be restored, and the plans and the progress of restores.

use std::fmt;

use quorate_cluster_config::{ClusterId, TopicId, TopicName, moment};
use serde::{Deserialize, Serialize};

use crate::{RestoreTopicRequest, RestoredOffsets};

/// The first protocol version with the requests of this module, and with timelines.
pub const RESTORE_PLANS_SINCE: u16 = 17;

/// Plans the restore of a topic, and starts it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestoreRequest {
    /// The topic and the time.
    pub topic: RestoreTopicRequest,
    /// True if consumer groups get the offsets that they had in the topic, before it can be read. They must have no
    /// members.
    pub with_groups: bool,
    /// True if nothing is changed.
    pub is_dry_run: bool,
    /// The [`RestorePlan::point`] of a dry run, instead of a new search.
    pub point: Option<(ClusterId, u64)>,
}

impl From<RestoreTopicRequest> for RestoreRequest {
    fn from(topic: RestoreTopicRequest) -> Self {
        Self { topic, with_groups: false, is_dry_run: false, point: None }
    }
}

/// What a restore brings back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestorePlan {
    /// The URL of the archive.
    pub location: String,
    /// The cluster that wrote the point, and its round.
    pub point: Option<(ClusterId, u64)>,
    /// The hash of the point.
    pub hash: String,
    /// Its time, in milliseconds since 1970.
    pub time_ms: i64,
    /// False if it is partial.
    pub is_whole: bool,
    /// True if a newer point would have been used, had partial ones been allowed.
    pub has_newer_partial: bool,
    /// The topics, each with the end offsets of its partitions.
    pub topics: Vec<(TopicName, Vec<u64>)>,
    /// The bytes that one replica of each partition downloads.
    pub bytes: u64,
    /// For the restore of one topic, the offsets that groups had in it.
    pub offsets: Vec<RestoredOffsets>,
    /// The ways in which the result may be less than what was asked for.
    pub warnings: Vec<String>,
    /// The metadata index of the creation of the topic; 0 in a dry run.
    pub metadata_index: u64,
}

/// The report of a dry run, without the warnings.
impl fmt::Display for RestorePlan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_whole { "whole" } else { "partial" };
        let time = moment::format(self.time_ms);
        writeln!(formatter, "would restore the {kind} point of {time} from {}", self.location)?;
        writeln!(formatter, "hash {}, {} bytes per replica", self.hash, self.bytes)?;
        for (name, ends) in self.topics.iter().filter(|(name, _)| !name.is_system()) {
            let ends: Vec<_> = ends.iter().map(u64::to_string).collect();
            writeln!(formatter, "topic {name}, end offsets: {}", ends.join(", "))?;
        }
        write!(formatter, "nothing was changed")
    }
}

/// Consecutive points of one kind. Any time from the first one on selects the last point up to that time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RestorePeriod {
    /// The URL of their archive.
    pub location: String,
    /// Their topic; `None` for the whole cluster.
    pub topic: Option<(TopicName, TopicId)>,
    /// True if later points lack the topic, because it was deleted or has opted out.
    pub has_ended: bool,
    /// False if they are partial.
    pub is_whole: bool,
    /// The time of the first one, in milliseconds since 1970.
    pub first_ms: i64,
    /// The time of the last one.
    pub last_ms: i64,
    /// Their number. With 0, `damage` says why the archive of an earlier cluster cannot be read.
    pub points: u64,
    /// The reason why the first or the last one cannot be restored. Only the newest whole periods are checked.
    pub damage: Option<String>,
}
