//! The schedule of the archive, the part of the metadata that it holds, and the topics that are being restored from it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use quorate_cluster_config::{
    ANONYMOUS, ClusterId, NodeId, PartitionId, ReplicaId, Timeline, TopicConfig, TopicId, TopicName,
    TopicOptionChanges, TopicOptions, topic_options::ARCHIVE_LEVEL,
};
use serde::{Deserialize, Serialize};

use super::{
    Assignment, BackupRow, Counters, LevelTooLow, MetadataState, Row, TopicRow,
    recoveries::{IDS_SKIPPED, PRODUCER_IDS_SKIPPED},
};
use crate::command::{MetadataRefusal, MetadataReply};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// When points are written and deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveSchedule {
    /// The time between two rounds.
    pub interval: Duration,
    /// How far back a restore can go.
    pub keep: Duration,
}

/// The cluster's use of archives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveRow {
    /// `None` while the archive is disabled.
    pub schedule: Option<ArchiveSchedule>,
    /// The number of restores through which this cluster descends from the first one.
    pub generation: u32,
    /// The number of times that all partitions had to be uploaded again.
    pub repairs: u64,
    /// The schedule before the last change, which may have disabled the archive.
    pub former_schedule: Option<ArchiveSchedule>,
}

/// A point in the archive of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RestoreSource {
    /// The cluster.
    pub cluster: ClusterId,
    /// The round of the point.
    pub round: u64,
}

/// A topic with a partition that has not had a leader yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreRow {
    /// The topic.
    pub topic: TopicId,
    /// The point.
    pub source: RestoreSource,
    /// The topic's id in the point.
    pub archived_as: TopicId,
    /// The first replicas of each partition, which build their logs from the archive.
    pub replicas: Vec<Vec<Assignment>>,
}

/// The metadata in a point. Changing a field changes the format of the archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Catalog {
    /// The topics, by name.
    pub topics: Vec<ArchivedTopic>,
    /// Users, credentials, permissions and quotas. Since level 12, also timelines and ancestors.
    rows: Vec<Row>,
    /// The topics that are left out, because they are still being restored.
    pub restoring: Vec<TopicId>,
    next_topic: u64,
    next_producer: u64,
    generation: u32,
}

/// A topic without its placement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivedTopic {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// Its configuration.
    pub config: TopicConfig,
    /// Its options.
    pub options: TopicOptions,
}

impl MetadataState {
    /// Checks that the cluster may use an archive.
    ///
    /// # Errors
    /// While a node may run an older build.
    pub fn allows_archive(&self) -> Result<(), LevelTooLow> {
        self.require_level(ARCHIVE_LEVEL, "archives")
    }

    /// The cluster's use of archives.
    #[must_use]
    pub fn archive(&self) -> ArchiveRow {
        self.archive
    }

    /// Returns true if the cluster has never had a topic or a user, and was not restored.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.counters.topic == 1
            && self.archive.generation == 0
            && self.users().all(|user| user.name.as_str() == ANONYMOUS)
    }

    /// The topics that are being restored.
    pub fn restores(&self) -> impl Iterator<Item = &Arc<RestoreRow>> {
        self.restores.values()
    }

    /// Returns the restore from which a replica must build its log.
    #[must_use]
    pub fn restore_of(&self, replica: ReplicaId, partition: PartitionId) -> Option<&Arc<RestoreRow>> {
        let row = self.restores.get(&partition.topic)?;
        row.replicas.get(partition.index as usize)?.iter().any(|placed| placed.replica == replica).then_some(row)
    }

    /// The metadata for a point. Transactions end with their cluster, and a topic is archived once it is restored.
    #[must_use]
    pub fn catalog(&self) -> Catalog {
        let archived = self
            .topics()
            .filter(|topic| topic.name != TopicName::transactions() && !self.restores.contains_key(&topic.id));
        let topics = archived.map(|topic| ArchivedTopic {
            id: topic.id,
            name: topic.name.clone(),
            config: topic.config.clone(),
            options: self.topic_options(topic.id).clone(),
        });
        Catalog {
            topics: topics.collect(),
            rows: self.users.rows().chain(self.descent_rows()).collect(),
            restoring: self.restores.keys().copied().collect(),
            next_topic: self.counters.topic,
            next_producer: self.counters.producer,
            generation: self.archive.generation,
        }
    }

    /// The topics whose old records may exist only in the archive.
    pub fn tiered_topics(&self) -> impl Iterator<Item = &TopicRow> {
        self.topics_with(TopicOptions::is_tiered)
    }

    pub(super) fn check_tiering(&self, before: &TopicOptions, after: &TopicOptions) -> Result<(), MetadataRefusal> {
        if after.is_tiered() && after.has_key_index() && self.tracks_backup().is_err() {
            return Err(MetadataRefusal::InvalidConfig(
                "a tiered topic cannot have a key index until all nodes are upgraded".to_owned(),
            ));
        }
        if after.is_tiered() && !before.is_tiered() && self.archive.schedule.is_none() {
            return Err(MetadataRefusal::InvalidConfig(
                "a tiered topic needs the archive; run `quorate archive enable` first".to_owned(),
            ));
        }
        Ok(())
    }

    pub(super) fn set_archive(&mut self, schedule: Option<ArchiveSchedule>, is_repair: bool) -> Applied {
        if let Some(topic) =
            self.tiered_topics().next().filter(|_| schedule.is_none() && self.archive.schedule.is_some())
        {
            return Err(MetadataRefusal::Invalid(format!(
                "topic {} is tiered, so its records may exist only in the archive; delete all tiered topics first",
                topic.name
            )));
        }
        if schedule.is_none() && self.archive.schedule.is_some() && self.tracks_backup().is_ok() {
            for topic in self.topics().filter(|topic| self.topic_options(topic.id).is_archived()) {
                self.topic_options(topic.id)
                    .check_unprotected(&topic.name, "stop its backup")
                    .map_err(MetadataRefusal::Invalid)?;
            }
        }
        let mut rows = vec![Row::Archive(ArchiveRow {
            schedule,
            former_schedule: self.archive.schedule.or(self.archive.former_schedule),
            repairs: self.archive.repairs + u64::from(is_repair),
            ..self.archive
        })];
        if is_repair && self.backup.newest.is_some() {
            rows.push(Row::Backup(Arc::new(BackupRow { newest: None, ..self.backup().clone() })));
        }
        self.load(rows.clone());
        Ok((MetadataReply::ArchiveChanged, rows))
    }

    /// Creates a topic with the next id, and with no more replicas than there are nodes.
    pub(super) fn restore_topic(
        &mut self,
        source: RestoreSource,
        archived: &ArchivedTopic,
        live: &[NodeId],
        index: u64,
    ) -> Applied {
        let nodes = u32::try_from(self.staying()).unwrap_or(u32::MAX);
        let config = TopicConfig {
            replication_factor: archived.config.replication_factor.min(nodes),
            ..archived.config.clone()
        };
        let topic = TopicId(self.counters.topic);
        let (reply, mut rows) = self.create_topic(&archived.name, &config, &TopicOptionChanges::new(), live, index)?;
        let mut replicas = Vec::new();
        for row in &mut rows {
            if let Row::Topic(row) = row {
                // No replica may initialize a Raft group with an empty log.
                row.moved = (0..config.partitions).collect();
                replicas.clone_from(&row.partitions);
            }
        }
        rows.push(Row::TopicOptions { topic, options: archived.options.clone() });
        rows.push(Row::Restore(Arc::new(RestoreRow { topic, source, archived_as: archived.id, replicas })));
        self.load(rows.clone());
        Ok((reply, rows))
    }

    /// Gives a blank cluster the topics and users of a point. The topics keep their ids.
    pub(super) fn restore_cluster(
        &mut self,
        source: RestoreSource,
        catalog: &Catalog,
        live: &[NodeId],
        index: u64,
    ) -> Applied {
        if !self.is_blank() {
            return Err(MetadataRefusal::Invalid("the cluster already has topics or users".to_owned()));
        }
        let mut next = self.clone();
        let mut rows = Vec::new();
        for topic in &catalog.topics {
            next.counters.topic = topic.id.0;
            rows.extend(next.restore_topic(source, topic, live, index)?.1);
        }
        // The lost cluster may have given out further ids, which its clients still use.
        let topic = catalog.next_topic + IDS_SKIPPED;
        let producer = catalog.next_producer + PRODUCER_IDS_SKIPPED;
        let mut last = vec![
            Row::Counters(Counters { topic, producer, ..next.counters }),
            Row::Archive(ArchiveRow { generation: catalog.generation + 1, ..ArchiveRow::default() }),
        ];
        last.extend(catalog.rows.iter().filter_map(|row| match row {
            Row::UsersChangedAt(_) => Some(Row::UsersChangedAt(index)),
            // A cluster that was formed with a secret keeps requiring authentication.
            Row::User(user) if user.name.as_str() == ANONYMOUS && !self.is_open() && catalog.is_open() => None,
            Row::User(_) | Row::Quota(_) | Row::ClientKey(_) | Row::RevokedKey { .. } => Some(row.clone()),
            Row::Timeline { .. } | Row::Ancestors(_) => Some(row.clone()),
            _ => None,
        }));
        next.load(last.clone());
        rows.extend(last);
        *self = next;
        Ok((MetadataReply::ArchiveChanged, rows))
    }

    pub(super) fn end_restores(&mut self, topics: &[TopicId]) -> Applied {
        let rows: Vec<_> = topics.iter().flat_map(|topic| self.restore_gone(*topic)).collect();
        self.load(rows.clone());
        Ok((MetadataReply::ArchiveChanged, rows))
    }

    pub(super) fn restore_gone(&self, topic: TopicId) -> Option<Row> {
        self.restores.contains_key(&topic).then_some(Row::RestoreGone(topic))
    }

    pub(super) fn archive_rows(&self) -> impl Iterator<Item = Row> {
        let archive = (self.archive != ArchiveRow::default()).then_some(Row::Archive(self.archive));
        let backup = (*self.backup != BackupRow::default()).then(|| Row::Backup(self.backup.clone()));
        archive
            .into_iter()
            .chain(backup)
            .chain(self.descent_rows())
            .chain(self.restores.values().cloned().map(Row::Restore))
    }
}

impl Catalog {
    /// Returns true if a topic was deleted earlier.
    #[must_use]
    pub fn has_deleted(&self, id: TopicId) -> bool {
        id.0 < self.next_topic && !self.restoring.contains(&id) && self.topics.iter().all(|topic| topic.id != id)
    }

    /// Returns true if no topic was created between the two.
    #[must_use]
    pub fn knows_all_of(&self, later: &Self) -> bool {
        self.next_topic == later.next_topic
    }

    /// The timelines of the topics that were restored or recovered.
    #[must_use]
    pub fn timelines(&self) -> BTreeMap<TopicId, Timeline> {
        let of = |row: &Row| match row {
            Row::Timeline { topic, timeline } => Some((*topic, timeline.as_deref()?.clone())),
            _ => None,
        };
        self.rows.iter().filter_map(of).collect()
    }

    /// Prepares it for a new cluster, which has this parent and these timelines. Pass `None` below level 12.
    pub fn descend(&mut self, descent: Option<(ClusterId, BTreeMap<TopicId, Timeline>)>) {
        let earlier =
            self.rows.iter().find_map(|row| if let Row::Ancestors(all) = row { Some(all.clone()) } else { None });
        self.rows.retain(|row| !matches!(row, Row::Timeline { .. } | Row::Ancestors(_)));
        let Some((parent, timelines)) = descent else { return };
        self.rows.push(Row::Ancestors(Arc::new([&[parent], &earlier.unwrap_or_default()[..]].concat())));
        self.rows.extend(
            timelines.into_iter().map(|(topic, timeline)| Row::Timeline { topic, timeline: Some(timeline.into()) }),
        );
    }

    /// Skips topic IDs, so that two restores of one point give their new topics different ones.
    pub fn skip_topic_ids(&mut self, count: u32) {
        self.next_topic += u64::from(count);
    }

    /// Returns true if the cluster required no authentication.
    #[must_use]
    pub fn is_open(&self) -> bool {
        let mut state = MetadataState::default();
        state.load(self.rows.clone());
        state.is_open()
    }
}
