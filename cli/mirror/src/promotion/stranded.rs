//! Finds the records that the source has, but a writable topic has never received.

use std::{collections::BTreeMap, fmt, ops::Range};

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{PartitionId, PartitionIndex, TopicId, TopicName, mirror::MirrorPosition};

use super::source_state::{PARTITIONS_IN_FLIGHT_MAX, SourcePartition};
use crate::{Mirror, MirrorError, REQUESTS_IN_FLIGHT_MAX, identity::SourceId, partition::shortened_to};

/// The offsets at which a partition of the source may have records that were not copied.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StrandedRange {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offsets. There is at least one.
    pub offsets: Range<u64>,
    /// True if the source has lost or replaced copied records, so that the range may include some that were copied.
    pub has_diverged: bool,
    /// True if the earlier offsets were copied from an unknown cluster. A restore loses that information.
    is_source_unknown: bool,
}

impl fmt::Display for StrandedRange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, partition, offsets, has_diverged, is_source_unknown } = self;
        let doubt = match (has_diverged, is_source_unknown) {
            (true, _) => " (whose log has changed since it was copied)",
            (false, true) => " (and all earlier ones if it was copied from another cluster, which is not recorded)",
            (false, false) => "",
        };
        write!(formatter, "{} to {} in partition {partition} of {topic}{doubt}", offsets.start, offsets.end - 1)
    }
}

/// A topic that is not a mirror.
#[derive(Clone, Copy)]
pub(super) struct Writable {
    pub(super) id: TopicId,
    pub(super) partitions: u32,
    pub(super) source_partitions: u32,
}

impl Mirror {
    /// Returns the offsets that were not copied into these topics.
    pub(super) async fn stranded(
        &self,
        topics: &BTreeMap<TopicName, Writable>,
    ) -> Result<Vec<StrandedRange>, MirrorError> {
        let sources: Vec<_> = topics.values().map(|topic| self.source_of(*topic)).collect();
        let sources: Vec<_> = stream::iter(sources).buffered(REQUESTS_IN_FLIGHT_MAX).try_collect().await?;
        let mut lookups = Vec::new();
        for ((name, topic), source) in topics.iter().zip(&sources) {
            let partitions = (0..topic.source_partitions).map(|index| SourcePartition { topic: name.clone(), index });
            lookups.extend(partitions.map(|partition| self.stranded_in(partition, *topic, source.as_ref())));
        }
        let found: Vec<Option<StrandedRange>> =
            stream::iter(lookups).buffered(PARTITIONS_IN_FLIGHT_MAX).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    async fn source_of(&self, topic: Writable) -> Result<Option<SourceId>, quorate::Error> {
        if topic.partitions == 0 { Ok(None) } else { self.former_source(topic.id).await }
    }

    async fn stranded_in(
        &self,
        partition: SourcePartition,
        topic: Writable,
        source: Option<&SourceId>,
    ) -> Result<Option<StrandedRange>, MirrorError> {
        let position = match partition.index < topic.partitions {
            true => self.mirrors().position(PartitionId { topic: topic.id, index: partition.index }).await?,
            false => MirrorPosition { source_epoch: -1, ..MirrorPosition::default() },
        };
        let leader = self.source.leader(&partition.topic.to_string(), partition.index).await?;
        if source.is_some_and(|source| source.check_cluster(&leader.cluster_id).is_err()) {
            return Err(MirrorError::NoTopics(format!(
                "topic {} is promoted, and was copied from another cluster; correct --from, or leave the topic out",
                partition.topic
            )));
        }
        let found = SourceId::new(&leader.cluster_id, leader.topic_id);
        let is_recreated = source.is_some_and(|source| source.check(&found).is_err());
        let bounds = self.source.bounds(&leader).await?;
        let copied_to = position.mirrored_end_offset;
        let is_another_log = bounds.high_watermark < copied_to || (0..position.source_epoch).contains(&leader.epoch);
        let same_to = match shortened_to(&self.source, &leader, &position).await? {
            _ if is_recreated => 0,
            Some(epoch_end) => epoch_end,
            None if is_another_log => 0,
            None => copied_to,
        };
        let offsets = same_to.max(bounds.log_start)..bounds.high_watermark;
        let has_diverged = same_to < copied_to;
        let is_source_unknown = source.is_none() && same_to > 0;
        let range = StrandedRange {
            topic: partition.topic,
            partition: partition.index,
            offsets,
            has_diverged,
            is_source_unknown,
        };
        Ok((!range.offsets.is_empty()).then_some(range))
    }
}
