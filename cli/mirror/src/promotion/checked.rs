//! The promotion that checks that nothing is missing.
//!
//! The source cannot be fenced. So this requires that it is unused and stays unchanged, and looks at it once more
//! afterward. Only one step changes what the topics accept, so it can be interrupted and repeated at any point.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{
    Name, PartitionId, TopicId, TopicName,
    mirror::{MirrorInfo, MirrorPromotion, MirrorState},
};
use tokio::time::sleep;

use super::{
    UncopiedGroups,
    source_state::{PARTITIONS_IN_FLIGHT_MAX, SourcePartition, SourceState},
    stranded::Writable,
};
use crate::{
    Mirror, MirrorError, REQUESTS_IN_FLIGHT_MAX,
    error::listed,
    identity::SourceId,
    partition::check_continuity,
    survey::{SourceTopic, Survey, TargetTopic},
};

/// The result of a promotion.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Promoted {
    /// The topics that it has made writable.
    pub topics: Vec<TopicName>,
    /// The topics that were writable before.
    pub promoted_earlier: Vec<TopicName>,
    /// The groups that continue where they stopped in the source.
    pub groups: Vec<Name>,
    /// The groups with an offset beyond the end of a partition. They continue at that end.
    pub groups_beyond_end: Vec<Name>,
    /// The groups that keep offsets which they have committed in this cluster.
    pub local_groups: Vec<Name>,
}

/// The selected topics.
#[derive(Default)]
pub(super) struct Candidates {
    pub(super) mirrors: BTreeMap<TopicName, (MirrorInfo, SourceTopic)>,
    /// The topics that are not mirrors, including those that the target lacks.
    writable: BTreeMap<TopicName, Writable>,
    omission: Option<String>,
}

impl Candidates {
    fn of(survey: Survey) -> Result<Self, MirrorError> {
        let mut candidates = Self { omission: survey.omission, ..Self::default() };
        for topic in survey.topics {
            let source = match (topic.original(), &topic.target) {
                (Ok(source), _) => source.clone(),
                // Nothing can be stranded in a source that has deleted the topic.
                (Err(_), TargetTopic::Promoted(info, _)) if topic.is_gone_from_source => {
                    let writable = Writable { id: info.id, partitions: info.config.partitions, source_partitions: 0 };
                    candidates.writable.insert(topic.name, writable);
                    continue;
                }
                (Err(reason), _) => return Err(not_ready(&topic.name, reason)),
            };
            match topic.target {
                TargetTopic::Missing => {
                    // A topic without partitions has no ID to look up.
                    let writable = Writable { id: TopicId(0), partitions: 0, source_partitions: source.partitions };
                    candidates.writable.insert(topic.name, writable);
                }
                TargetTopic::Mirror(mirror) if mirror.config.partitions != source.partitions => {
                    let reason = format!(
                        "it has {} partitions, but {} in the source; keep `quorate mirror run TOPIC` running",
                        mirror.config.partitions, source.partitions
                    );
                    return Err(not_ready(&topic.name, reason));
                }
                TargetTopic::Mirror(mirror) => drop(candidates.mirrors.insert(topic.name, (mirror, source))),
                TargetTopic::Promoted(info, _) | TargetTopic::Ordinary(info) => {
                    let writable = Writable {
                        id: info.id,
                        partitions: info.config.partitions,
                        source_partitions: source.partitions,
                    };
                    candidates.writable.insert(topic.name, writable);
                }
            }
        }
        if candidates.mirrors.is_empty() && candidates.writable.is_empty() {
            return Err(MirrorError::NoTopics(
                "no topic of the source matches; see `quorate mirror status`".to_owned(),
            ));
        }
        Ok(candidates)
    }

    pub(super) fn partition_counts(&self) -> BTreeMap<TopicName, u32> {
        self.mirrors.iter().map(|(name, (_, source))| (name.clone(), source.partitions)).collect()
    }
}

fn not_ready(topic: &TopicName, reason: impl std::fmt::Display) -> MirrorError {
    MirrorError::NotReady(format!("topic {topic}: {reason}"))
}

impl Mirror {
    /// Makes the selected mirrors writable, if they have everything that the source has, and the source does not change
    /// for `quiet_time`. `waiting` is called before that wait, with the groups that will keep other offsets than
    /// those of the source. `omitting` gets a warning that names the topics which match a wildcard, but are
    /// [not selected](crate::Selection::has_topic): at the start, and before the promotion if they have changed.
    ///
    /// # Errors
    /// [`MirrorError::NotReady`] if a check fails, and [`MirrorError::Stranded`] or [`MirrorError::Incomplete`] if the
    /// source has records or offsets that writable topics lack. After any other error, a repetition tells whether the
    /// topics were promoted.
    pub async fn promote(
        &self,
        quiet_time: Duration,
        mut omitting: impl FnMut(&str),
        waiting: impl FnOnce(&UncopiedGroups),
    ) -> Result<Promoted, MirrorError> {
        let survey = self.survey().await?;
        survey.check_not_all_omitted()?;
        let omission = survey.omission.clone();
        omission.iter().for_each(|warning| omitting(warning));
        let candidates = Candidates::of(survey)?;
        self.check_writable(&candidates).await?;
        let mut promoted =
            Promoted { promoted_earlier: candidates.writable.keys().cloned().collect(), ..Promoted::default() };
        if candidates.mirrors.is_empty() {
            return Ok(promoted);
        }
        let counts = candidates.partition_counts();
        let before = SourceState::read(self, &counts).await?;
        before.groups.check_patterns().map_err(MirrorError::NotReady)?;
        before.check_unused(self).await?;
        self.check_not_stopped(&candidates).await?;
        let topics = candidates.mirrors.iter().map(|(name, (mirror, _))| (mirror.id, name.to_string())).collect();
        let uncopied = self.uncopied_groups(&topics, &before.groups).await?;
        uncopied.check_originals().map_err(MirrorError::NotReady)?;
        waiting(&uncopied);
        sleep(quiet_time).await;
        let state = SourceState::read(self, &counts).await?;
        state.check_unchanged_since(&before).map_err(MirrorError::NotReady)?;
        state.check_unused(self).await?;
        let candidates = self.with_final_configs(&counts).await?;
        if candidates.omission != omission {
            candidates.omission.iter().for_each(|warning| omitting(warning));
        }
        self.check_writable(&candidates).await?;
        self.check_complete(&candidates, &state).await?;
        let mut local_groups = self.copy_final_offsets(&candidates, &before).await?;
        local_groups.extend(uncopied.local);
        promoted.local_groups = local_groups.into_iter().collect();
        let copied = before.groups.offsets.keys().filter(|group| !promoted.local_groups.contains(group)).cloned();
        (promoted.groups_beyond_end, promoted.groups) = copied.partition(|group| before.is_beyond_end(group));

        let promotion = |(mirror, _): &(MirrorInfo, _)| MirrorPromotion {
            topic: mirror.id,
            name: mirror.name.clone(),
            forked_at: None,
        };
        self.mirrors().promote(candidates.mirrors.values().map(promotion).collect()).await?;
        promoted.topics = counts.into_keys().collect();
        self.check_afterward(&candidates, &before).await?;
        Ok(promoted)
    }

    /// Checks that the selected topics that are not mirrors exist here, and have all records of the source.
    async fn check_writable(&self, candidates: &Candidates) -> Result<(), MirrorError> {
        let mut missing = candidates.writable.iter().filter(|(_, topic)| topic.partitions == 0);
        let missing = missing.next().map(|(name, _)| {
            not_ready(name, "it has not been copied; run `quorate mirror run --from HOST:PORT TOPIC`")
        });
        let has_promoted = candidates.writable.values().any(|topic| topic.partitions > 0);
        // After a failover, the topics that were not copied are among the losses to list.
        let missing = match missing {
            Some(missing) if !candidates.mirrors.is_empty() || !has_promoted => return Err(missing),
            missing => missing,
        };
        let ranges = self.stranded(&candidates.writable).await?;
        if ranges.is_empty() {
            return missing.map_or(Ok(()), Err);
        }
        let situation = match candidates.mirrors.is_empty() {
            true => "no selected topic is a mirror, and",
            false => "nothing was promoted: select only mirrors: for other topics,",
        };
        Err(MirrorError::Stranded { situation, ranges })
    }

    async fn check_not_stopped(&self, candidates: &Candidates) -> Result<(), MirrorError> {
        let checks: Vec<_> =
            candidates.mirrors.values().map(|(mirror, _)| self.check_topic_not_stopped(mirror)).collect();
        stream::iter(checks).buffered(REQUESTS_IN_FLIGHT_MAX).try_collect().await
    }

    async fn check_topic_not_stopped(&self, mirror: &MirrorInfo) -> Result<(), MirrorError> {
        let stored = self.mirrors().progress(mirror.id, Vec::new()).await?;
        let mut partitions = stored.partitions.iter().enumerate();
        let stopped = partitions.find(|(_, progress)| progress.state(stored.now_ms) == MirrorState::Stopped);
        let Some((index, progress)) = stopped else { return Ok(()) };
        let reason = progress.problem.as_ref().map_or("", |problem| &problem.message);
        Err(not_ready(&mirror.name, format!("partition {index} is stopped: {reason}")))
    }

    /// Copies the configs once more, and reads them back.
    async fn with_final_configs(&self, counts: &BTreeMap<TopicName, u32>) -> Result<Candidates, MirrorError> {
        for is_read_back in [false, true] {
            let candidates = Candidates::of(self.survey().await?)?;
            if candidates.partition_counts() != *counts {
                break;
            }
            let mut has_changed = false;
            for (name, (mirror, source)) in &candidates.mirrors {
                let advice = format!("to keep an option as it is, set it with `quorate topic alter {name}`");
                let copied = self.copy_configs(mirror, source).await;
                has_changed |= copied.map_err(|error| not_ready(name, format!("{error}; {advice}")))?;
            }
            if !has_changed {
                return Ok(candidates);
            }
            if is_read_back {
                break;
            }
        }
        Err(MirrorError::NotReady("the topics or their configs have changed meanwhile; try again".to_owned()))
    }

    /// Checks that each partition has the same log as the source, up to its end.
    async fn check_complete(&self, candidates: &Candidates, state: &SourceState) -> Result<(), MirrorError> {
        self.check_not_stopped(candidates).await?;
        let mut checks = Vec::new();
        for (partition, bounds) in &state.ends {
            let Some((mirror, _)) = candidates.mirrors.get(&partition.topic) else { continue };
            checks.push(self.lag(mirror, partition, bounds.high_watermark));
        }
        let lags: Vec<Option<String>> = stream::iter(checks).buffered(PARTITIONS_IN_FLIGHT_MAX).try_collect().await?;
        let behind: Vec<String> = lags.into_iter().flatten().collect();
        if behind.is_empty() {
            return Ok(());
        }
        Err(MirrorError::NotReady(format!(
            "the copy is behind in {}; keep `quorate mirror run TOPIC` running until `quorate mirror status` shows no lag",
            listed(behind)
        )))
    }

    /// Describes how far a partition is behind the end of the source, if it is.
    async fn lag(
        &self,
        mirror: &MirrorInfo,
        partition: &SourcePartition,
        source_end: u64,
    ) -> Result<Option<String>, MirrorError> {
        let position = self.mirrors().position(PartitionId { topic: mirror.id, index: partition.index }).await?;
        if position.end_offset < source_end {
            return Ok(Some(format!("{partition} (at offset {} of {source_end})", position.end_offset)));
        }
        let leader = self.source.leader(&partition.topic.to_string(), partition.index).await?;
        let continuity = check_continuity(&self.source, &leader, &SourceId::of(&mirror.options), &position).await;
        continuity.map(|_| None).map_err(|reason| MirrorError::NotReady(format!("{partition}: {reason}")))
    }

    /// Checks that the source has not changed between the last look at it and the promotion.
    async fn check_afterward(&self, candidates: &Candidates, before: &SourceState) -> Result<(), MirrorError> {
        let unknown = |error| {
            MirrorError::Incomplete(format!("the last check of the source has failed: {error}; run the command again"))
        };
        let state = SourceState::read(self, &candidates.partition_counts()).await.map_err(unknown)?;
        let Err(change) = state.check_unchanged_since(before) else { return Ok(()) };
        let writable = |(name, (mirror, source)): (&TopicName, &(MirrorInfo, SourceTopic))| {
            (
                name.clone(),
                Writable { id: mirror.id, partitions: source.partitions, source_partitions: source.partitions },
            )
        };
        let ranges = self.stranded(&candidates.mirrors.iter().map(writable).collect()).await.map_err(unknown)?;
        Err(match ranges.is_empty() {
            true => MirrorError::Incomplete(change),
            false => MirrorError::Stranded { situation: "the topics are promoted, but", ranges },
        })
    }
}
