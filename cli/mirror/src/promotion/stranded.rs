//! Finds the records that the source has, but a writable topic has never received.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{PartitionId, TopicId, TopicName, mirror::MirrorPosition};

use super::source_state::{PARTITIONS_IN_FLIGHT_MAX, SourcePartition};
use crate::{Mirror, MirrorError, error::listed, partition::shortened_to};

/// A topic that is not a mirror.
#[derive(Clone, Copy)]
pub(super) struct Writable {
    pub(super) id: TopicId,
    pub(super) partitions: u32,
    pub(super) source_partitions: u32,
}

impl Mirror {
    /// Describes the offsets at which the source may have records that were not copied into these topics, if any.
    pub(super) async fn stranded(&self, topics: &BTreeMap<TopicName, Writable>) -> Result<Option<String>, MirrorError> {
        let mut lookups = Vec::new();
        for (name, topic) in topics {
            let partitions = (0..topic.source_partitions).map(|index| SourcePartition { topic: name.clone(), index });
            lookups.extend(partitions.map(|partition| self.stranded_in(partition, *topic)));
        }
        let found: Vec<Option<String>> = stream::iter(lookups).buffered(PARTITIONS_IN_FLIGHT_MAX).try_collect().await?;
        let stranded: Vec<String> = found.into_iter().flatten().collect();
        Ok((!stranded.is_empty()).then(|| {
            format!(
                "these offsets of the source were not copied: {}; if the topic was promoted, stop the producers of \
                 the source, and produce those records here again",
                listed(stranded)
            )
        }))
    }

    async fn stranded_in(&self, partition: SourcePartition, topic: Writable) -> Result<Option<String>, MirrorError> {
        let position = match partition.index < topic.partitions {
            true => self.mirrors().position(PartitionId { topic: topic.id, index: partition.index }).await?,
            false => MirrorPosition { source_epoch: -1, ..MirrorPosition::default() },
        };
        let leader = self.source.leader(&partition.topic.to_string(), partition.index).await?;
        let bounds = self.source.bounds(&leader).await?;
        let copied_to = position.mirrored_end_offset;
        let is_another_log = bounds.high_watermark < copied_to || (0..position.source_epoch).contains(&leader.epoch);
        let same_to = match shortened_to(&self.source, &leader, &position).await? {
            Some(epoch_end) => epoch_end,
            None if is_another_log => 0,
            None => copied_to,
        };
        let first = same_to.max(bounds.log_start);
        let doubt = if same_to < copied_to { " (whose log has changed since it was copied)" } else { "" };
        Ok((first < bounds.high_watermark)
            .then(|| format!("{first} to {} in {partition}{doubt}", bounds.high_watermark - 1)))
    }
}
