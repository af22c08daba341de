//! Detection of an unsafe recovery of a partition while it is being read.
//!
//! Records that only the lost replicas had are gone, so the partition may end before the consumer's offset, and new
//! records may reuse the offsets of lost ones. The leader epochs of the batches reveal this, because a recovery skips
//! many epochs.

use quorate_cluster_config::limits::RECOVERY_TERMS_SKIPPED;
use quorate_protocol::{ErrorCode, OffsetQuery, TopicSelector, TopicsRequest};

use super::{chunk::Chunk, fetch_task::FetchTask, position::OnTruncated};
use crate::{connection::NodeApi, error::Error};

/// Returns true if the partition was recovered between a batch of epoch `before` and a later one of epoch `after`. Half
/// of the skipped epochs is enough: the lost replicas may have had elections that the survivor missed.
fn is_recovered_between(before: i32, after: i32) -> bool {
    after < before || i64::from(after) - i64::from(before) >= RECOVERY_TERMS_SKIPPED as i64 / 2
}

impl FetchTask {
    /// Checks that `chunk` continues the records read before it. If not, returns what to do instead of handing it out.
    pub(super) async fn check_what_it_follows(&self, chunk: &Chunk) -> Option<Result<Chunk, Error>> {
        let before = self.read_epoch?;
        let (next, _) = chunk.epochs()?;
        if !is_recovered_between(before, next) {
            return None;
        }
        match self.has_last_record(before).await {
            Ok(true) => None,
            Ok(false) => Some(self.handle_lost_records().await),
            // The earlier record is deleted: nothing to compare with, and nothing that could be skipped.
            Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => None,
            Err(error) => Some(Err(error)),
        }
    }

    /// Returns true unless a recovery has lost the last record that was read, whose leader epoch was `epoch`.
    async fn has_last_record(&self, epoch: i32) -> Result<bool, Error> {
        let batch =
            self.client.batch_at(self.partition, self.offset.saturating_sub(1), self.settings.isolation).await?;
        match batch.filter(|batch| batch.base_offset < self.offset.cast_signed()) {
            // An epoch has one leader, which assigns each offset once: the same epoch means the same record.
            Some(batch) => Ok(batch.leader_epoch == epoch),
            // The offset is in a gap, so only the list of recoveries can tell.
            None => {
                Ok(self.recoveries().await?.last().is_none_or(|(log_end_offset, _)| *log_end_offset >= self.offset))
            }
        }
    }

    /// Applies the `on_truncated` policy after the partition has lost records that were already read.
    pub(super) async fn handle_lost_records(&self) -> Result<Chunk, Error> {
        let offset = self.offset;
        let end = self.client.partition_offset(self.partition, OffsetQuery::Last).await?;
        let first = self.client.partition_offset(self.partition, OffsetQuery::First).await?;
        let same_until = self.same_until(first, end.min(offset)).await?;
        let place = self.place();
        tracing::warn!(partition = %self.partition, offset, same_until, end, "an unsafe recovery of the partition \
            lost records that were already read");
        match self.settings.on_truncated {
            OnTruncated::First => Ok(Chunk::moved(place, same_until)),
            OnTruncated::Last => {
                let end = self.client.end_offset(self.partition, self.settings.isolation).await?;
                Ok(Chunk::moved(place, end.max(first)))
            }
            // Another member of the group has read the earlier records.
            OnTruncated::Error if self.read_epoch.is_none() => {
                Err(Error::OffsetOutOfRange { place, offset, log_start_offset: first, end_offset: end })
            }
            OnTruncated::Error => Err(Error::Refused {
                action: format!("read {place} at offset {offset}"),
                message: format!(
                    "an unsafe recovery lost records that were already read; records from offset {same_until} onward \
                     may differ; resume at that offset to avoid missing any"
                ),
                place,
                code: ErrorCode::OffsetOutOfRange,
                outcome_unknown: false,
            }),
        }
    }

    /// The offset up to which the partition certainly still has the records that were read, from `first` to `end`.
    async fn same_until(&self, first: u64, end: u64) -> Result<u64, Error> {
        let recoveries = self.recoveries().await?;
        // By the leader epochs, if they are known; otherwise at the last recovery.
        let recovered_at = match self.read_epoch {
            Some(before) => self.first_after_recovery(before, first, end).await?,
            None => recoveries.last().map_or(end, |(log_end_offset, _)| end.min(*log_end_offset)),
        };
        // Records that the surviving replica did not know to be committed may differ from the committed ones.
        // Compaction may have left a gap between `recovered_at` and the end of that replica.
        let ended_at =
            recoveries.iter().map(|(log_end_offset, _)| *log_end_offset).filter(|end| *end >= recovered_at).min();
        let known = recoveries.iter().filter(|(log_end_offset, _)| Some(*log_end_offset) == ended_at);
        let committed = known.map(|(_, high_watermark)| *high_watermark).min().unwrap_or(recovered_at);
        Ok(committed.min(recovered_at).max(first))
    }

    /// The first offset in `low..high` from which on all records were appended after a recovery, or `high`.
    async fn first_after_recovery(&self, before: i32, mut low: u64, mut high: u64) -> Result<u64, Error> {
        while low < high {
            let middle = low + (high - low) / 2;
            match self
                .client
                .batch_at(self.partition, middle, self.settings.isolation)
                .await?
                .map(|batch| batch.leader_epoch)
            {
                Some(epoch) if epoch <= before || !is_recovered_between(before, epoch) => low = middle + 1,
                _ => high = middle,
            }
        }
        Ok(high)
    }

    /// The end offset and the high watermark of the surviving replica at each recovery, oldest first.
    async fn recoveries(&self) -> Result<Vec<(u64, u64)>, Error> {
        let topic = self.partition.topic;
        let partition = self.partition.index;
        let call = self.client.call(format!("list the recoveries of {}", self.place()));
        let ask = |api: NodeApi, context| async move {
            api.topics(context, TopicsRequest { selector: TopicSelector::Id(topic), min_metadata_index: 0 }).await
        };
        // The partition's leader knows of its recoveries.
        let found = self.client.router().call_leader(topic, partition, call, ask).await?;
        let recoveries = found.topics.iter().flat_map(|topic| &topic.recoveries);
        let of_partition = recoveries.filter(|recovery| recovery.partition == partition);
        Ok(of_partition.map(|recovery| (recovery.log_end_offset, recovery.high_watermark)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recovery_shows_in_the_epochs_and_an_election_does_not() {
        let skipped = RECOVERY_TERMS_SKIPPED as i32;
        assert!(!is_recovered_between(3, 3) && !is_recovered_between(3, 900));
        assert!(is_recovered_between(3, 3 + skipped));
        assert!(is_recovered_between(60, 3 + skipped), "the lost replicas went on without the one that is left");
        assert!(is_recovered_between(skipped + 7, 2 * skipped + 1));
        assert!(is_recovered_between(7, 6), "what only a deposed leader had has come to stay");
    }
}
