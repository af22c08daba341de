//! Compares the selected topics of both clusters, and changes a mirror to match its source.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
};

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{
    ErrorCode, PartitionId, TopicAlteration, TopicConfig, TopicId, TopicInfo, TopicName, TopicOptionChanges,
    TopicOptions, limits,
    mirror::{MirrorInfo, Mirrors},
    topic_options::MIRROR_SOURCE,
};
use quorate_kafka_client::{Cluster, Topic};

use crate::{
    Mirror, MirrorError, REQUESTS_IN_FLIGHT_MAX, configs::SourceConfigs, error::listed, identity::SourceId,
    time::now_ms,
};

/// A topic in the source.
#[derive(Clone, Debug)]
pub(crate) struct SourceTopic {
    pub(crate) id: SourceId,
    pub(crate) partitions: u32,
    pub(crate) configs: SourceConfigs,
    /// The time at which the configs had been read.
    pub(crate) read_at_ms: i64,
}

/// What the target has under the name of a topic.
#[derive(Clone, Debug)]
pub(crate) enum TargetTopic {
    Missing,
    Mirror(MirrorInfo),
    /// A topic that was a mirror and is writable, and its former source if that is known.
    Promoted(TopicInfo, Option<SourceId>),
    /// Any other topic.
    Ordinary(TopicInfo),
}

/// A selected topic in both clusters.
#[derive(Clone, Debug)]
pub(crate) struct Surveyed {
    pub(crate) name: TopicName,
    /// The topic in the source, or the reason why it cannot be read.
    pub(crate) source: Result<SourceTopic, String>,
    /// True if the topic is not a mirror, and the source says that it has no such topic.
    pub(crate) is_gone_from_source: bool,
    /// True if the topic is or was a mirror of another cluster.
    pub(crate) is_of_other_cluster: bool,
    pub(crate) target: TargetTopic,
}

/// The topics that match the patterns.
pub(crate) struct Survey {
    /// Those that are selected.
    pub(crate) topics: Vec<Surveyed>,
    /// A warning that names the others, if there are any.
    pub(crate) omission: Option<String>,
}

impl Survey {
    /// Fails with the names of the omitted topics if no other topic matches.
    pub(crate) fn check_not_all_omitted(&self) -> Result<(), MirrorError> {
        match &self.omission {
            Some(omission) if self.topics.is_empty() => Err(MirrorError::NoTopics(omission.clone())),
            _ => Ok(()),
        }
    }
}

impl Surveyed {
    fn was_copied(&self) -> bool {
        matches!(self.target, TargetTopic::Mirror(_) | TargetTopic::Promoted(..)) && !self.is_of_other_cluster
    }

    /// Returns the topic in the source, unless it is not the one that the mirror was copied from.
    pub(crate) fn original(&self) -> Result<&SourceTopic, String> {
        let source = self.source.as_ref().map_err(String::clone)?;
        if let TargetTopic::Mirror(mirror) = &self.target {
            SourceId::of(&mirror.options).check(&source.id)?;
        }
        Ok(source)
    }
}

/// The reason why an ordinary topic cannot become a mirror.
pub(crate) const NOT_A_MIRROR: &str = "it exists in this cluster and is not a mirror; only a \
     topic that does not exist here can be copied";

impl Mirror {
    pub(crate) fn mirrors(&self) -> Mirrors {
        Mirrors::of(&self.target)
    }

    /// Returns the selected topics of the source, the selected mirrors of that cluster, and all topics that are named.
    pub(crate) async fn survey(&self) -> Result<Survey, MirrorError> {
        let cluster = self.source.cluster().await?;
        let mirrors = self.mirrors().list().await?;
        let matches = |name: &TopicName| self.selection.matches(name);
        let topics: BTreeMap<_, _> = user_topics(&cluster).filter(|(name, _)| matches(name)).collect();
        let is_of_source = |mirror: &&MirrorInfo| SourceId::of(&mirror.options).check_cluster(&cluster.id).is_ok();
        let mirrored = mirrors.iter().filter(is_of_source).map(|mirror| mirror.name.clone()).filter(matches);
        let names: BTreeSet<TopicName> =
            topics.keys().cloned().chain(mirrored).chain(self.selection.named_topics()).collect();
        let source_names: Vec<String> = topics.values().map(|topic| topic.name.clone()).collect();
        let mut configs = self.source.configs(&source_names).await?;
        let mut mirrors: BTreeMap<_, _> = mirrors.into_iter().map(|mirror| (mirror.name.clone(), mirror)).collect();
        let mut lookups = Vec::new();
        for name in names {
            let source = topics.get(&name).and_then(|topic| {
                let configs = configs.remove(&topic.name)?.map_err(|error| error.to_string());
                let id = SourceId::new(&cluster.id, topic.id);
                Some(configs.map(|configs| SourceTopic {
                    id,
                    partitions: topic.partitions,
                    configs: SourceConfigs::new(&configs),
                    read_at_ms: now_ms(),
                }))
            });
            let mirror = mirrors.remove(&name);
            let other_cluster =
                mirror.as_ref().and_then(|mirror| SourceId::of(&mirror.options).check_cluster(&cluster.id).err());
            let source = other_cluster.map(Err).or(source);
            lookups.push(self.complete(&cluster.id, name, source, mirror));
        }
        let surveyed: Vec<Surveyed> = stream::iter(lookups).buffered(REQUESTS_IN_FLIGHT_MAX).try_collect().await?;
        let is_omitted =
            |topic: &Surveyed| matches(&topic.name) && !self.selection.has_topic(&topic.name) && !topic.was_copied();
        let (omitted, topics): (Vec<_>, Vec<_>) = surveyed.into_iter().partition(is_omitted);
        let omission = describe_omitted(&omitted);
        Ok(Survey { topics, omission })
    }

    /// Looks up a topic in each cluster whose listing does not have it.
    async fn complete(
        &self,
        cluster_id: &str,
        name: TopicName,
        source: Option<Result<SourceTopic, String>>,
        mirror: Option<MirrorInfo>,
    ) -> Result<Surveyed, MirrorError> {
        let mut is_gone_from_source = false;
        let source = match source {
            Some(source) => source,
            None => Err(match self.source.topic(&name.to_string()).await {
                Ok(topic) if topic.is_internal || name.is_system() => {
                    "it is internal to the source, and is never copied".to_owned()
                }
                Ok(_) => "the source has only just created it".to_owned(),
                Err(error) if error.is_unknown_topic() && mirror.is_none() => {
                    is_gone_from_source = true;
                    error.to_string()
                }
                Err(error) if error.is_unknown_topic() => {
                    "it does not exist in the source any more, or the user may no longer see it; check the permissions \
                     first, and otherwise promote the mirror with --force or delete it"
                        .to_owned()
                }
                Err(error) => error.to_string(),
            }),
        };
        let target = match mirror {
            Some(mirror) => TargetTopic::Mirror(mirror),
            None => self.look_up(&name).await?,
        };
        let copied_from = match &target {
            TargetTopic::Mirror(mirror) => Some(SourceId::of(&mirror.options)),
            TargetTopic::Promoted(_, former) => former.clone(),
            TargetTopic::Missing | TargetTopic::Ordinary(_) => None,
        };
        let is_of_other_cluster = copied_from.is_some_and(|source| source.check_cluster(cluster_id).is_err());
        Ok(Surveyed { name, source, is_gone_from_source, is_of_other_cluster, target })
    }

    /// Returns a topic that has just been created. A lookup may reach a node that does not know it yet.
    pub(crate) async fn look_up_created(&self, name: &TopicName) -> Result<TargetTopic, quorate::Error> {
        let found = self.look_up(name).await?;
        if matches!(found, TargetTopic::Mirror(_)) {
            return Ok(found);
        }
        let listed = self.mirrors().list().await?.into_iter().find(|mirror| mirror.name == *name);
        Ok(listed.map_or(found, TargetTopic::Mirror))
    }

    /// Returns what the target has under a name.
    pub(crate) async fn look_up(&self, name: &TopicName) -> Result<TargetTopic, quorate::Error> {
        let topic = match self.target.topic(name).await {
            // Without the permission, the creation fails and says which one is missing.
            Err(error) if matches!(error.code(), Some(ErrorCode::UnknownTopic | ErrorCode::NotAuthorized)) => {
                return Ok(TargetTopic::Missing);
            }
            found => found?,
        };
        let options = self.target.topic_options(&topic).await?;
        if options.is_mirror() {
            return Ok(TargetTopic::Mirror(MirrorInfo {
                id: topic.id,
                name: topic.name,
                config: topic.config,
                options,
            }));
        }
        if let Ok(former @ Some(_)) = self.former_source(topic.id).await {
            return Ok(TargetTopic::Promoted(topic, former));
        }
        // A restored topic has no progress.
        let id = topic.id;
        let position = |index| async move { self.mirrors().position(PartitionId { topic: id, index }).await };
        let positions = stream::iter(0..topic.config.partitions).map(position).buffer_unordered(REQUESTS_IN_FLIGHT_MAX);
        let was_mirrored = positions.try_any(|position| ready(position.mirrored_end_offset > 0)).await;
        // A failure must not hold back the other topics.
        Ok(match was_mirrored.unwrap_or(false) {
            true => TargetTopic::Promoted(topic, None),
            false => TargetTopic::Ordinary(topic),
        })
    }

    /// Returns true if the target has no topic of the coordinators yet. Any request to one would create it.
    pub(crate) async fn lacks_coordinators(&self) -> bool {
        let found = self.target.topic(&TopicName::consumer_groups()).await;
        found.is_err_and(|error| error.code() == Some(ErrorCode::UnknownTopic))
    }

    /// Returns the source of a topic that was a mirror, if it is known.
    pub(crate) async fn former_source(&self, topic: TopicId) -> Result<Option<SourceId>, quorate::Error> {
        if self.lacks_coordinators().await {
            return Ok(None);
        }
        let stored = self.mirrors().progress(topic, Vec::new()).await?.partitions;
        Ok(stored.first().and_then(|first| first.source.as_deref()).map(SourceId::parse))
    }

    /// Returns the settings of a new mirror, or the reason why there can be none.
    pub(crate) fn creation(&self, source: &SourceTopic) -> Result<(TopicConfig, TopicOptionChanges), String> {
        check_partition_count(source)?;
        let config = TopicConfig {
            partitions: source.partitions,
            replication_factor: self.replication_factor,
            ..TopicConfig::default()
        };
        let options = source.configs.for_creation(&source.id, &config, &self.overrides);
        let applied =
            options.checked().and_then(|options| TopicOptions::default().apply(&options, &mut config.clone()));
        applied.map_err(|error| format!("{error}; override the option with --config"))?;
        Ok((config, options))
    }

    /// Gives a mirror the configs of its source. Returns true if any has changed.
    pub(crate) async fn copy_configs(&self, mirror: &MirrorInfo, source: &SourceTopic) -> Result<bool, quorate::Error> {
        let changes = source.configs.changes(&mirror.options, &mirror.config);
        if changes.is_empty() {
            return Ok(false);
        }
        self.alter(mirror, TopicAlteration::default().options(&changes)).await.map(|()| true)
    }

    /// Changes a topic, unless it has been promoted.
    pub(crate) async fn alter(&self, mirror: &MirrorInfo, alteration: TopicAlteration) -> Result<(), quorate::Error> {
        let source = mirror.options.get(MIRROR_SOURCE).unwrap_or_default();
        self.target.alter_topic(&mirror.name, &alteration.option(MIRROR_SOURCE, source)).await
    }
}

/// Returns a warning that names these topics, if there are any.
fn describe_omitted(omitted: &[Surveyed]) -> Option<String> {
    const OMITTED: &str = "these topics are omitted, because their names begin with two underscores";
    let (taken, free): (Vec<_>, Vec<_>) = omitted.iter().partition(|topic| topic.is_of_other_cluster);
    let names = |topics: &[&Surveyed]| listed(topics.iter().map(|topic| &topic.name));
    let mut parts = Vec::new();
    if !free.is_empty() {
        parts.push(format!("{OMITTED}: {}; to include them, give their names", names(&free)));
    }
    if !taken.is_empty() {
        parts.push(format!("{OMITTED} and are used here by copies from another cluster: {}", names(&taken)));
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// Returns the topics of the source that it does not mark as internal.
pub(crate) fn user_topics(source: &Cluster) -> impl Iterator<Item = (TopicName, &Topic)> {
    let topics = source.topics.iter().filter(|topic| !topic.is_internal);
    topics.filter_map(|topic| Some((topic.name.parse().ok()?, topic)))
}

/// Checks that a mirror can have as many partitions as its source.
pub(crate) fn check_partition_count(source: &SourceTopic) -> Result<(), String> {
    if source.partitions <= limits::PARTITIONS_PER_TOPIC_MAX {
        return Ok(());
    }
    Err(format!(
        "it has {} partitions, but a topic can have at most {}; copy it to a smaller topic in the source first",
        source.partitions,
        limits::PARTITIONS_PER_TOPIC_MAX
    ))
}
