//! The dry run: what a copier would do, and what stands in its way. It changes neither cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{ArchiveRequest, Grant, Name, NamePattern, TopicName, TopicOptions};

use crate::{
    Mirror, MirrorError, REQUESTS_IN_FLIGHT_MAX,
    error::listed,
    survey::{NOT_A_MIRROR, SourceTopic, Survey, Surveyed, TargetTopic, check_partition_count},
};

/// A `delete.retention.ms` below this is likely to stop a copy.
const SHORT_TOMBSTONE_RETENTION: Duration = Duration::from_secs(3_600);

/// The result of a dry run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Preview {
    /// The selected topics, by name.
    pub topics: Vec<TopicPreview>,
    /// The selected groups that have offsets in them.
    pub groups: Vec<Name>,
    /// What would not be copied, or may stop the copy later.
    pub warnings: Vec<String>,
}

/// One topic of a dry run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TopicPreview {
    /// Its name.
    pub name: TopicName,
    /// `create`, `continue`, `skip` for a promoted topic, or `blocked`.
    pub action: &'static str,
    /// Its number of partitions in the source.
    pub partitions: Option<u32>,
    /// The number of offsets that the source retains.
    pub offset_count: Option<u64>,
    /// The reason why it is blocked.
    pub obstacle: Option<String>,
}

impl SourceTopic {
    /// Returns what a user should know before a topic is copied.
    pub(crate) fn warnings(&self, name: &TopicName) -> Vec<String> {
        let omitted = &self.configs.omitted;
        let omitted = (!omitted.is_empty()).then(|| {
            format!(
                "topic {name}: these configs are not copied, because Quorate lacks them or rejects their values: {}",
                listed(omitted)
            )
        });
        let is_short = |time: &Duration| *time < SHORT_TOMBSTONE_RETENTION;
        let tombstones = self.configs.tombstone_retention().filter(is_short).map(|time| {
            format!(
                "topic {name}: the source removes tombstones after {} ms, so the copy stops if it is ever further \
                 behind; raise delete.retention.ms in the source",
                time.as_millis()
            )
        });
        omitted.into_iter().chain(tombstones).collect()
    }
}

impl Mirror {
    /// Finds out what [`run`](Self::run) would do.
    ///
    /// # Errors
    /// If a cluster cannot be reached, or all matching topics are omitted.
    pub async fn preview(&self) -> Result<Preview, MirrorError> {
        let survey = self.survey().await?;
        survey.check_not_all_omitted()?;
        let Survey { topics: surveyed, omission } = survey;
        let nodes = self.target.cluster_info().await?.nodes.len();
        let mut preview = Preview { topics: Vec::new(), groups: Vec::new(), warnings: omission.into_iter().collect() };
        let rights = self.target.own_rights().await?;
        let lacks = |grant: String| {
            let is_held = Grant::parse(&grant).is_ok_and(|wanted| rights.hold(&wanted));
            (!is_held).then(|| format!("it needs the permission `{grant}` in this cluster"))
        };
        for topic in &surveyed {
            let permitted = lacks(format!("manage {}", topic.name)).map_or(Ok(()), Err);
            let mut action = permitted.and(self.action(topic, nodes).await);
            let mut offset_count = None;
            if let Ok(source) = &topic.source {
                preview.warnings.extend(source.warnings(&topic.name));
                match self.offset_count(&topic.name, source.partitions).await {
                    Ok(count) => offset_count = Some(count),
                    Err(error) => action = action.and(Err(error.to_string())),
                }
            }
            preview.topics.push(TopicPreview {
                name: topic.name.clone(),
                action: action.as_ref().map_or("blocked", |action| action),
                partitions: topic.source.as_ref().ok().map(|source| source.partitions),
                offset_count,
                obstacle: action.err(),
            });
        }
        let names: BTreeSet<String> = surveyed.iter().map(|topic| topic.name.to_string()).collect();
        let groups = self.read_groups(&names).await?;
        preview.warnings.extend(groups.warnings());
        let mirror_of = |topic: &Surveyed| match &topic.target {
            TargetTopic::Mirror(mirror) => Some((mirror.id, topic.name.to_string())),
            _ => None,
        };
        let mirrors: BTreeMap<_, _> = surveyed.iter().filter_map(mirror_of).collect();
        // A missing permission is reported below.
        if !mirrors.is_empty()
            && groups.check_complete().is_ok()
            && !self.lacks_coordinators().await
            && let Ok(uncopied) = self.uncopied_groups(&mirrors, &groups).await
        {
            preview.warnings.extend(uncopied.check_originals().err());
        }
        preview.groups = groups.offsets.into_keys().collect();
        for group in &preview.groups {
            let lacking = lacks(format!("manage group:{}", NamePattern::Exactly(group.clone())));
            preview.warnings.extend(lacking.map(|reason| format!("group {group} cannot be copied: {reason}")));
        }
        preview.warnings.extend(groups.failures.iter().map(ToString::to_string));
        Ok(preview)
    }

    async fn action(&self, topic: &Surveyed, nodes: usize) -> Result<&'static str, String> {
        match &topic.target {
            TargetTopic::Promoted(..) => Ok("skip"),
            TargetTopic::Ordinary(_) => Err(NOT_A_MIRROR.to_owned()),
            TargetTopic::Mirror(mirror) => {
                check_partition_count(topic.original()?)?;
                if self.lacks_coordinators().await {
                    return Ok("continue");
                }
                let progress = self.mirrors().progress(mirror.id, Vec::new()).await.unwrap_or_default();
                let ended = progress.partitions.iter().find_map(|progress| progress.final_problem());
                ended.map_or(Ok("continue"), |problem| Err(problem.message.clone()))
            }
            TargetTopic::Missing => {
                let (mut config, changes) = self.creation(topic.original()?)?;
                if config.replication_factor as usize > nodes {
                    let factor = config.replication_factor;
                    return Err(format!("it needs {factor} nodes; add nodes, or lower --replication-factor"));
                }
                let mut options = TopicOptions::default();
                options.apply(&changes, &mut config).map_err(|error| error.to_string())?;
                if options.is_tiered() && self.lacks_archive().await {
                    return Err(
                        "it is tiered, which needs the archive; run `quorate archive enable`, or add --config \
                         remote.storage.enable=false"
                            .to_owned(),
                    );
                }
                Ok("create")
            }
        }
    }

    /// A user may be allowed to create topics, but not to see the archive.
    async fn lacks_archive(&self) -> bool {
        self.target.archive(ArchiveRequest::Status).await.is_ok_and(|status| status.schedule.is_none())
    }

    /// Counts the retained offsets. It also fetches, because that needs another permission.
    async fn offset_count(&self, name: &TopicName, partitions: u32) -> Result<u64, quorate_kafka_client::Error> {
        let count = |index| async move {
            let leader = self.source.leader(&name.to_string(), index).await?;
            let bounds = self.source.bounds(&leader).await?;
            if index == 0 {
                self.source.probe(&leader, bounds.high_watermark).next().await?;
            }
            Ok(bounds.high_watermark.saturating_sub(bounds.log_start))
        };
        let counts = stream::iter(0..partitions).map(count).buffer_unordered(REQUESTS_IN_FLIGHT_MAX);
        counts.try_fold(0_u64, |sum, count| async move { Ok(sum.saturating_add(count)) }).await
    }
}
