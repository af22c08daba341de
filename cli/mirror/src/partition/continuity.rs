//! Checks that a partition in the source continues the log that was copied.
//!
//! The checks hold for one leader epoch. Fetches name that epoch, so every change of leader leads back here.

use std::time::Duration;

use quorate::mirror::{MirrorPosition, RecordDigest, Severity};
use quorate_kafka_client::{Bounds, KafkaClient, Leader};
use quorate_record::mirror::{SourceBatch, record_digest};
use tokio::time::timeout;

use super::{Interruption, ranges::unreadable};
use crate::identity::SourceId;

/// The time that the source has to return the last copied record. Other partitions may have their turns first.
const LAST_RECORD_TIMEOUT: Duration = Duration::from_secs(600);

/// Returns the offsets of the source, if it continues a copy at `position`. That must have been read first.
pub(crate) async fn check_continuity(
    source: &KafkaClient,
    leader: &Leader,
    id: &SourceId,
    position: &MirrorPosition,
) -> Result<Bounds, Interruption> {
    let found = SourceId::new(&leader.cluster_id, leader.topic_id);
    id.check(&found).map_err(|message| Interruption::new(Severity::Stopped, message))?;
    let bounds = source.bounds(leader).await?;
    let end = position.mirrored_end_offset;
    let epoch = position.source_epoch;
    if let Some(epoch_end) = shortened_to(source, leader, position).await? {
        return Err(Interruption::diverged(&format!(
            "leader epoch {epoch} ends at offset {epoch_end} in the source, but was copied up to offset {end}"
        )));
    }
    if bounds.high_watermark < end {
        let source_end = bounds.high_watermark;
        return Err(Interruption::Behind(format!(
            "the source ends at offset {source_end}, but the copy at offset {end}"
        )));
    }
    if (0..epoch).contains(&leader.epoch) {
        let current = leader.epoch;
        return Err(Interruption::Behind(format!(
            "the source is at leader epoch {current}, but the copy at epoch {epoch}"
        )));
    }
    if let Some(last) = position.last_record.filter(|last| last.offset >= bounds.log_start) {
        let late = |_| {
            Interruption::new(Severity::Transient, format!("the source returns nothing for offset {}", last.offset))
        };
        timeout(LAST_RECORD_TIMEOUT, compare_record(source, leader, last)).await.map_err(late)??;
    }
    Ok(bounds)
}

/// Returns the end of the last copied leader epoch in the source, if that is before the end of the copy.
pub(crate) async fn shortened_to(
    source: &KafkaClient,
    leader: &Leader,
    position: &MirrorPosition,
) -> Result<Option<u64>, quorate_kafka_client::Error> {
    if !(0..leader.epoch).contains(&position.source_epoch) {
        return Ok(None);
    }
    let epoch_end = source.epoch_end(leader, position.source_epoch).await?;
    Ok(epoch_end.filter(|epoch_end| *epoch_end < position.mirrored_end_offset))
}

/// Checks that the source has the same record, or has removed it by compaction. This finds a source that was restored,
/// or a new topic of the same name, even if no ID and no epoch has changed.
async fn compare_record(source: &KafkaClient, leader: &Leader, copied: RecordDigest) -> Result<(), Interruption> {
    let offset = copied.offset;
    let mut subscription = source.probe(leader, offset);
    loop {
        let mut fetched = subscription.next().await?;
        if fetched.last_stable <= offset {
            return Err(Interruption::Behind(format!(
                "offset {offset} was copied, but is not committed in the source"
            )));
        }
        while !fetched.batches.is_empty() {
            let batch = SourceBatch::take(&mut fetched.batches).map_err(|error| unreadable(offset, &error))?;
            if batch.offsets().end <= offset {
                continue;
            }
            let is_same = match record_digest(&batch, offset).map_err(|error| unreadable(offset, &error))? {
                Some(digest) => digest == copied.digest,
                None => batch.offsets().start > offset || batch.may_lack_records(),
            };
            let differs = || Interruption::diverged(&format!("the record at offset {offset} differs in the source"));
            return is_same.then_some(()).ok_or_else(differs);
        }
    }
}
