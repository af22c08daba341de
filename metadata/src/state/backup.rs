//! What the cluster remembers of its archive and of its restores, since level 12.

use std::{collections::BTreeSet, sync::Arc};

use quorate_cluster_config::{ClusterId, NodeId, Timeline, TopicId};
use serde::{Deserialize, Serialize};

use super::{ArchivedTopic, LevelTooLow, MetadataState, RestoreSource, Row};
use crate::command::{MetadataRefusal, MetadataReply};

const LEVEL: u32 = 12;

/// The progress of the backup and of restores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRow {
    /// The name of the newest point. A store without it is out of date.
    pub newest: Option<String>,
    /// The time until which no point expires, in milliseconds since 1970.
    pub expiry_paused_until_ms: i64,
    /// The restored topics that get their records only after their groups have their offsets.
    pub awaiting_offsets: BTreeSet<TopicId>,
}

/// A change of the [`BackupRow`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupChange {
    /// Records the name of a point that has been written.
    Point(String),
    /// Keeps all points until this time.
    PauseExpiry(i64),
    /// Creates a topic from one in a point.
    RestoreTopic {
        /// The point.
        source: RestoreSource,
        /// The archived topic, with its new name and settings.
        topic: ArchivedTopic,
        /// The nodes that are preferred as leaders.
        live: Vec<NodeId>,
        /// Its timeline, including this restore.
        timeline: Timeline,
        /// True if the offsets of its groups are restored, too.
        with_groups: bool,
    },
    /// Records that the groups of a restored topic have their offsets.
    OffsetsRestored(TopicId),
}

impl MetadataState {
    /// Checks that all nodes support [`BackupChange`] and timelines.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn tracks_backup(&self) -> Result<(), LevelTooLow> {
        self.require_level(LEVEL, "planned restores")
    }

    /// The progress of the backup and of restores.
    #[must_use]
    pub fn backup(&self) -> &BackupRow {
        &self.backup
    }

    /// The clusters whose archives may have a topic of the cluster `own`, newest first. A restored one has none until
    /// it is enabled.
    #[must_use]
    pub fn archived_clusters(&self, own: ClusterId) -> Vec<ClusterId> {
        let has_own = self.ancestors.is_empty() || self.archive.schedule.or(self.archive.former_schedule).is_some();
        has_own.then_some(own).into_iter().chain(self.ancestors.iter().copied()).collect()
    }

    /// The timeline of a topic that was restored or recovered.
    #[must_use]
    pub fn timeline(&self, topic: TopicId) -> Option<&Arc<Timeline>> {
        self.timelines.get(&topic)
    }

    /// In a restored cluster, a new topic has a history of its own, because the lost cluster may have had one with its
    /// name.
    pub(super) fn first_timeline(&self, topic: TopicId) -> Option<Row> {
        let timeline = || Some(Arc::new(Timeline::default().restored(topic.0, &[])));
        (!self.ancestors.is_empty()).then(|| Row::Timeline { topic, timeline: timeline() })
    }

    pub(super) fn change_backup(
        &mut self,
        change: &BackupChange,
        index: u64,
    ) -> Result<(MetadataReply, Vec<Row>), MetadataRefusal> {
        let mut row = self.backup().clone();
        let mut reply = MetadataReply::ArchiveChanged;
        let mut rows = Vec::new();
        match change {
            BackupChange::Point(name) => row.newest = row.newest.max(Some(name.clone())),
            BackupChange::PauseExpiry(until_ms) => {
                row.expiry_paused_until_ms = row.expiry_paused_until_ms.max(*until_ms)
            }
            BackupChange::RestoreTopic { source, topic, live, timeline, with_groups } => {
                let id = TopicId(self.counters.topic);
                (reply, rows) = self.restore_topic(*source, topic, live, index)?;
                rows.push(Row::Timeline { topic: id, timeline: Some(Arc::new(timeline.clone())) });
                row.awaiting_offsets.extend(with_groups.then_some(id));
            }
            BackupChange::OffsetsRestored(topic) => _ = row.awaiting_offsets.remove(topic),
        }
        row.awaiting_offsets.retain(|topic| self.restores.contains_key(topic));
        rows.push(Row::Backup(Arc::new(row)));
        self.load(rows.clone());
        Ok((reply, rows))
    }

    /// The ancestors and the timelines, which points contain too.
    pub(super) fn descent_rows(&self) -> impl Iterator<Item = Row> {
        let timelines = self
            .timelines
            .iter()
            .map(|(topic, timeline)| Row::Timeline { topic: *topic, timeline: Some(timeline.clone()) });
        timelines.chain((!self.ancestors.is_empty()).then(|| Row::Ancestors(self.ancestors.clone())))
    }
}
