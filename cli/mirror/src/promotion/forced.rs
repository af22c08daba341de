//! The promotion without the source.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{
    Client, PartitionId, PartitionIndex, TopicName,
    mirror::{MirrorInfo, MirrorPromotion, Mirrors},
};

use crate::{MirrorError, REQUESTS_IN_FLIGHT_MAX, Selection};

/// The number of topics whose partitions are read at once.
const TOPICS_IN_FLIGHT_MAX: usize = 16;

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
/// If no topic matches, a named one does not exist, or a partition has no leader. It is safe to retry.
pub async fn force_promotion(target: &Client, selection: &Selection) -> Result<Vec<Forced>, MirrorError> {
    let mirrors = Mirrors::of(target);
    let mut selected = mirrors.list().await?;
    selected.retain(|mirror| selection.matches(&mirror.name));
    for name in selection.named_topics() {
        target.topic(&name).await?;
    }
    if selected.is_empty() && !target.topics().await?.iter().any(|topic| selection.matches(&topic.name)) {
        return Err(MirrorError::NoTopics(
            "no topic matches; list the mirrors with `quorate mirror status`".to_owned(),
        ));
    }
    let reads: Vec<_> = selected.iter().map(|mirror| end_offsets(&mirrors, mirror)).collect();
    let ends: Vec<Vec<u64>> = stream::iter(reads).buffered(TOPICS_IN_FLIGHT_MAX).try_collect().await?;
    let promotion = |(mirror, ends): (&MirrorInfo, &Vec<u64>)| MirrorPromotion {
        topic: mirror.id,
        name: mirror.name.clone(),
        forked_at: Some(ends.clone()),
    };
    let promotions: Vec<_> = selected.iter().zip(&ends).map(promotion).collect();
    if !promotions.is_empty() {
        mirrors.promote(promotions).await?;
    }
    let reports: Vec<_> = selected.iter().zip(ends).map(|(mirror, ends)| report(&mirrors, mirror, ends)).collect();
    Ok(stream::iter(reports).buffered(TOPICS_IN_FLIGHT_MAX).collect().await)
}

/// Says what a topic may lack. It is promoted, so this does not fail.
async fn report(mirrors: &Mirrors, mirror: &MirrorInfo, ends_before: Vec<u64>) -> Forced {
    // A running copier may have appended meanwhile.
    let ends = end_offsets(mirrors, mirror).await.unwrap_or(ends_before);
    let stored = mirrors.progress(mirror.id, Vec::new()).await.unwrap_or_default();
    let mut partitions = Vec::new();
    for (partition, end_offset) in (0..).zip(ends) {
        let progress = stored.partitions.get(partition as usize).cloned().unwrap_or_default();
        partitions.push(ForcedPartition {
            partition,
            end_offset,
            missing_offsets: progress.source_end_offset.saturating_sub(end_offset),
            delay: progress.delay(stored.now_ms).filter(|_| end_offset >= progress.end_offset),
            problem: progress.problem.map(|problem| problem.message),
        });
    }
    Forced { name: mirror.name.clone(), is_compacted: mirror.options.is_compacted(), partitions }
}

/// Returns the offsets up to which the partitions of a mirror are copied.
async fn end_offsets(mirrors: &Mirrors, mirror: &MirrorInfo) -> Result<Vec<u64>, quorate::Error> {
    let topic = mirror.id;
    let positions =
        stream::iter(0..mirror.config.partitions).map(|index| mirrors.position(PartitionId { topic, index }));
    positions.buffered(REQUESTS_IN_FLIGHT_MAX).map_ok(|position| position.mirrored_end_offset).try_collect().await
}
