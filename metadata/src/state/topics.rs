//! Creates, alters and deletes topics.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_cluster_config::{
    NodeId, ReplicaId, TopicConfig, TopicId, TopicName, TopicOptionChanges, TopicOptions, limits,
    topic_options::{RETENTION_BYTES, RETENTION_MS, TopicOptionError},
};
use serde::{Deserialize, Serialize};

use super::{Assignment, Counters, MetadataState, Row, TopicRow, levels::SAFER_PLACEMENT, moves::tombstone};
use crate::{
    command::{MetadataRefusal, MetadataReply},
    placement::{NodeLoad, Spread, needs_all_replicas, place},
};

type Applied = Result<(MetadataReply, Vec<Row>), MetadataRefusal>;

/// The level that introduces topic options.
pub(super) const TOPIC_OPTIONS: u32 = 7;

/// A change of a topic's settings. Fields that are `None` stay unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicAlteration {
    /// The new number of partitions, at least the current one.
    pub partitions: Option<u32>,
    /// The new number of replicas of each partition.
    pub replication_factor: Option<u32>,
    /// The retention time; `Some(None)` means unlimited.
    pub retention_time: Option<Option<Duration>>,
    /// The retention size of each partition, in bytes; `Some(None)` means unlimited.
    pub retention_bytes: Option<Option<u64>>,
}

impl TopicAlteration {
    /// Returns the options that stand for the fields that this changes.
    pub(super) fn option_names(&self) -> impl Iterator<Item = &'static str> {
        self.retention_time.map(|_| RETENTION_MS).into_iter().chain(self.retention_bytes.map(|_| RETENTION_BYTES))
    }

    pub(super) fn of(&self, config: &TopicConfig) -> TopicConfig {
        TopicConfig {
            partitions: self.partitions.unwrap_or(config.partitions),
            replication_factor: self.replication_factor.unwrap_or(config.replication_factor),
            retention_time: self.retention_time.unwrap_or(config.retention_time),
            retention_bytes: self.retention_bytes.unwrap_or(config.retention_bytes),
            ..config.clone()
        }
    }
}

fn invalid_option(error: TopicOptionError) -> MetadataRefusal {
    MetadataRefusal::InvalidConfig(error.to_string())
}

impl MetadataState {
    /// The options that are set on a topic; none if the topic does not exist.
    #[must_use]
    pub fn topic_options(&self, id: TopicId) -> &TopicOptions {
        self.options.get(&id).map_or(TopicOptions::EMPTY, |options| options)
    }

    /// The topics on which any option is set, and whose options match.
    pub fn topics_with(&self, matches: impl Fn(&TopicOptions) -> bool) -> impl Iterator<Item = &TopicRow> {
        self.options.iter().filter(move |(_, options)| matches(options)).filter_map(|(id, _)| self.topic(*id))
    }

    /// The options of a topic, in an allocation that each change replaces. It reveals even a change that was undone.
    #[must_use]
    pub fn shared_topic_options(&self, id: TopicId) -> Option<&Arc<TopicOptions>> {
        self.options.get(&id)
    }

    /// Returns the row that gives a topic these options, unless it has them or the cluster cannot store options yet.
    fn options_row(&self, topic: TopicId, options: TopicOptions) -> Option<Row> {
        let is_needed = self.level() >= TOPIC_OPTIONS && options != *self.topic_options(topic);
        is_needed.then_some(Row::TopicOptions { topic, options })
    }

    pub(super) fn known_topic(&self, id: TopicId, name: &TopicName) -> Result<&TopicRow, MetadataRefusal> {
        let topic = self.topic_named(name).filter(|topic| topic.id == id);
        topic.ok_or_else(|| MetadataRefusal::UnknownTopic(name.clone()))
    }

    /// Places new partitions.
    fn place_new_partitions(
        &self,
        partitions: u32,
        replication_factor: u32,
        live: &[NodeId],
        counters: &mut Counters,
    ) -> Result<Vec<Vec<Assignment>>, MetadataRefusal> {
        if self.carried.partitions() + partitions as usize > limits::PARTITIONS_MAX {
            return Err(MetadataRefusal::TooManyPartitions(limits::PARTITIONS_MAX));
        }
        let placed = if self.level() >= SAFER_PLACEMENT {
            place(
                partitions,
                replication_factor,
                &self.loads_for_new_partitions(replication_factor, live),
                Spread::Even,
            )
        } else {
            place(partitions, replication_factor, &self.loads(live), Spread::OnePerRack)
        };
        let placed = placed.ok_or_else(|| self.not_enough_nodes(replication_factor))?;
        let mut assign = |node| {
            counters.replica += 1;
            Assignment { replica: ReplicaId(counters.replica - 1), node }
        };
        Ok(placed.into_iter().map(|nodes| nodes.into_iter().map(&mut assign).collect()).collect())
    }

    /// A partition that needs all its replicas avoids the nodes that may lack their volume, if enough others are live.
    fn loads_for_new_partitions(&self, replication_factor: u32, live: &[NodeId]) -> Vec<NodeLoad> {
        let mut loads = self.loads(live);
        let is_safe = |load: &NodeLoad| load.live && load.takes_replicas && !load.may_lack_its_volume;
        let replicas = replication_factor as usize;
        if needs_all_replicas(replicas) && loads.iter().filter(|load| is_safe(load)).count() >= replicas {
            loads.retain(is_safe);
        }
        loads
    }

    fn not_enough_nodes(&self, wanted: u32) -> MetadataRefusal {
        let nodes = self.staying();
        MetadataRefusal::NotEnoughNodes { wanted, nodes: u32::try_from(nodes).unwrap_or(u32::MAX) }
    }

    pub(super) fn create_topic(
        &mut self,
        name: &TopicName,
        config: &TopicConfig,
        changes: &TopicOptionChanges,
        live: &[NodeId],
        index: u64,
    ) -> Applied {
        if self.names.contains_key(name) {
            return Err(MetadataRefusal::TopicExists(name.clone()));
        }
        if self.topics.size() >= limits::TOPICS_MAX {
            return Err(MetadataRefusal::TooManyTopics(limits::TOPICS_MAX));
        }
        let mut config = config.clone();
        let mut options = TopicOptions::default();
        options.apply(changes, &mut config).map_err(invalid_option)?;
        self.check_tiering(TopicOptions::EMPTY, &options)?;
        config.validate().map_err(|error| MetadataRefusal::InvalidConfig(error.to_string()))?;
        let mut counters = Counters { topic: self.counters.topic + 1, ..self.counters };
        let partitions =
            self.place_new_partitions(config.partitions, config.replication_factor, live, &mut counters)?;
        let topic = TopicId(self.counters.topic);
        let row =
            TopicRow { id: topic, name: name.clone(), config, created_at: index, partitions, moved: BTreeSet::new() };
        let mut rows = vec![Row::Counters(counters), Row::Stream(name.stream.clone()), Row::Topic(row)];
        rows.extend(self.options_row(topic, options).into_iter().chain(self.first_timeline(topic)));
        self.load(rows.clone());
        Ok((MetadataReply::TopicCreated { topic }, rows))
    }

    pub(super) fn delete_topic(&mut self, id: TopicId, name: &TopicName) -> Applied {
        let topic = self.known_topic(id, name)?;
        self.topic_options(id).check_unprotected(name, "delete it").map_err(MetadataRefusal::Invalid)?;
        let placed = topic.partitions.iter().flatten().copied();
        let replicas = placed.chain(self.outdated_survivors(id)).map(tombstone);
        let mut rows: Vec<Row> = replicas.chain(self.end_moves(topic)).chain([Row::TopicGone(id)]).collect();
        rows.extend(self.options_row(id, TopicOptions::default()));
        rows.extend(self.restore_gone(id));
        rows.extend(self.timeline(id).map(|_| Row::Timeline { topic: id, timeline: None }));
        self.load(rows.clone());
        Ok((MetadataReply::TopicDeleted { topic: id }, rows))
    }

    /// Changes a topic. Partitions are added here; replicas are added and dropped by moves.
    pub(super) fn alter_topic(
        &mut self,
        id: TopicId,
        name: &TopicName,
        alteration: &TopicAlteration,
        changes: &TopicOptionChanges,
        live: &[NodeId],
    ) -> Applied {
        let mut topic = self.known_topic(id, name)?.clone();
        let mut config = alteration.of(&topic.config);
        let mut options = self.topic_options(id).clone();
        let effective = options.effective_changes(changes, alteration.option_names().map(|name| name as &str));
        options.apply(&effective.map_err(invalid_option)?, &mut config).map_err(invalid_option)?;
        // A reset of all options does not affect what the same command sets.
        let config = alteration.of(&config);
        alteration.option_names().for_each(|name| options.record(name, &config));
        config.validate().map_err(|error| MetadataRefusal::InvalidConfig(error.to_string()))?;
        let Some(added) = config.partitions.checked_sub(topic.config.partitions) else {
            let now = topic.config.partitions;
            return Err(MetadataRefusal::FewerPartitions { topic: name.clone(), now, wanted: config.partitions });
        };
        let before = self.topic_options(id);
        self.check_tiering(before, &options)?;
        let fewer_copies = (before.is_archived() && !options.is_archived())
            .then_some("stop its backup")
            .or((config.replication_factor < topic.config.replication_factor).then_some("lower its replication factor"))
            .filter(|_| self.tracks_backup().is_ok());
        if let Some(action) =
            options.loss_since(&config, (before, &topic.config)).or(fewer_copies).filter(|_| options.is_protected())
        {
            before.check_unprotected(name, action).map_err(MetadataRefusal::Invalid)?;
        }
        if added > 0 && !changes.are_copied() {
            before.check_not_mirror(name, "add partitions").map_err(MetadataRefusal::Invalid)?;
        }
        if added > 0 && (options.has_key_index() || before.has_key_index()) {
            return Err(MetadataRefusal::Invalid(format!(
                "topic {name} has a key index, and more partitions would move its keys; copy its records to a new \
                 topic instead"
            )));
        }
        if added > 0 && options.is_protected() {
            before.check_unprotected(name, "add partitions, which moves its keys").map_err(MetadataRefusal::Invalid)?;
        }
        let factor = config.replication_factor;
        let stay = self.staying();
        if factor > topic.config.replication_factor && factor as usize > stay {
            return Err(self.not_enough_nodes(factor));
        }
        let mut counters = self.counters;
        topic.partitions.extend(self.place_new_partitions(added, factor, live, &mut counters)?);
        let mut rows = if factor == topic.config.replication_factor { Vec::new() } else { self.unpin_topic(id) };
        topic.config = config;
        rows.extend([Row::Counters(counters), Row::Topic(topic)]);
        rows.extend(self.options_row(id, options));
        self.load(rows.clone());
        Ok((MetadataReply::TopicAltered { topic: id }, rows))
    }
}
