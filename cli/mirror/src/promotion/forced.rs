//! The promotion without the source.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{
    Client, PartitionId, PartitionIndex, TopicName,
    mirror::{MirrorInfo, MirrorPromotion, Mirrors},
};

use crate::{MirrorError, REQUESTS_IN_FLIGHT_MAX, Selection};

/// A topic that was promoted by force.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Forced {
    /// Its name.
    pub name: TopicName,
    /// True if it is compacted, so that an incomplete copy may lack whole keys.
    pub is_compacted: bool,
    /// Its partitions, in order.
    pub partitions: Vec<ForcedPartition>,
}

/// What a partition may lack after a promotion by force.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ForcedPartition {
    /// Its index.
    pub partition: PartitionIndex,
    /// The first offset that was not copied.
    pub end_offset: u64,
    /// The number of further offsets that the source is known to have had.
    pub missing_offsets: u64,
    /// The time for which the source may have accepted records that were not copied. `None` if the copy is not known to
    /// have ever been complete.
    pub delay: Option<Duration>,
    /// The problem that its copier has reported last.
    pub problem: Option<String>,
}

/// Makes the selected mirrors writable as they are. Returns those that were not promoted before.
///
/// # Errors
/// If a named topic does not exist, or a partition has no leader. It is safe to retry.
pub async fn force_promotion(target: &Client, selection: &Selection) -> Result<Vec<Forced>, MirrorError> {
    let mirrors = Mirrors::of(target);
    let mut selected = mirrors.list().await?;
    selected.retain(|mirror| selection.has_topic(&mirror.name));
    for name in selection.named_topics() {
        target.topic(&name).await?;
    }
    let mut promotions = Vec::new();
    for mirror in &selected {
        let forked_at = Some(end_offsets(&mirrors, mirror).await?);
        promotions.push(MirrorPromotion { topic: mirror.id, name: mirror.name.clone(), forked_at });
    }
    if !promotions.is_empty() {
        mirrors.promote(promotions.clone()).await?;
    }
    let mut forced = Vec::new();
    for (mirror, promotion) in selected.iter().zip(promotions) {
        // The topics are promoted, so nothing fails from here on. A running copier may have appended meanwhile.
        let ends = end_offsets(&mirrors, mirror).await.ok().or(promotion.forked_at).unwrap_or_default();
        let stored = mirrors.progress(mirror.id, Vec::new()).await.unwrap_or_default();
        let partition = |(partition, end_offset): (PartitionIndex, u64)| {
            let progress = stored.partitions.get(partition as usize).cloned().unwrap_or_default();
            ForcedPartition {
                partition,
                end_offset,
                missing_offsets: progress.source_end_offset.saturating_sub(end_offset),
                delay: progress.delay(stored.now_ms).filter(|_| end_offset >= progress.end_offset),
                problem: progress.problem.map(|problem| problem.message),
            }
        };
        let partitions = (0..).zip(ends).map(partition).collect();
        forced.push(Forced { name: mirror.name.clone(), is_compacted: mirror.options.is_compacted(), partitions });
    }
    Ok(forced)
}

/// Returns the offsets up to which the partitions of a mirror are copied.
async fn end_offsets(mirrors: &Mirrors, mirror: &MirrorInfo) -> Result<Vec<u64>, quorate::Error> {
    let topic = mirror.id;
    let positions =
        stream::iter(0..mirror.config.partitions).map(|index| mirrors.position(PartitionId { topic, index }));
    positions.buffered(REQUESTS_IN_FLIGHT_MAX).map_ok(|position| position.mirrored_end_offset).try_collect().await
}
