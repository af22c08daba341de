//! The wait for acknowledged records that lie behind an open transaction.

use std::time::Instant;

use futures::{StreamExt, TryStreamExt, stream};
use quorate_cluster_config::{PartitionId, PartitionIndex};
use quorate_protocol::{ErrorCode, Isolation, OpenTransaction, PartitionTransactions, TopicInfo};
use quorate_record::{BatchHeader, split_batches};

use crate::{backoff::Backoff, client::Client, consumer::OFFSETS_IN_FLIGHT_MAX, error::Error, place::Place};

/// The size of each read behind the last stable offset.
const READ_BYTES: usize = 256 << 10;

impl Client {
    /// Waits until readers of committed records can get all records of these partitions that were acknowledged before
    /// the call. It waits for an open transaction only if records of other writers follow its first one, even aborted
    /// ones.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if such a transaction does not end before the timeout, or a partition has no leader.
    pub async fn wait_until_readable(&self, topic: &TopicInfo, partitions: &[PartitionIndex]) -> Result<(), Error> {
        let id = |index| PartitionId { topic: topic.id, index };
        let asked = stream::iter(partitions.to_vec()).map(|index| self.transactions_of(id(index)));
        let all: Vec<_> = asked.buffered(OFFSETS_IN_FLIGHT_MAX).try_collect().await?;
        let began = Instant::now();
        let mut backoff = Backoff::default();
        for (&partition, ends) in partitions.iter().zip(all) {
            let Some(end) = self.held_back_end(topic, partition, ends).await? else { continue };
            loop {
                let stable = self.end_offset(id(partition), Isolation::Committed).await?;
                if stable >= end {
                    break;
                }
                if began.elapsed() >= self.timeout() {
                    return Err(Error::TimedOut {
                        action: format!("read all records of topic {}", topic.name),
                        place: Place::of_partition(Some(&topic.name), partition),
                        waited: self.timeout(),
                        reason: format!(
                            "an open transaction holds back partition {partition} from offset {stable}; try again, or \
                             see `quorate transaction list`"
                        ),
                        code: Some(ErrorCode::NotReady),
                        outcome_unknown: false,
                    });
                }
                tokio::time::sleep(backoff.next()).await;
            }
        }
        Ok(())
    }

    /// Returns the end of the last batch after the last stable offset that is not part of an open transaction.
    async fn held_back_end(
        &self,
        topic: &TopicInfo,
        partition: PartitionIndex,
        ends: PartitionTransactions,
    ) -> Result<Option<u64>, Error> {
        let mut offset = ends.last_stable_offset;
        let mut end = None;
        while offset < ends.end_offset {
            let raw = self.read_raw_isolated(topic, partition, offset, READ_BYTES, Isolation::Uncommitted).await?.raw;
            for batch in split_batches(raw.batches).flatten().filter_map(|batch| BatchHeader::parse(&batch).ok()) {
                let next = batch.next_offset().cast_unsigned();
                let has_it = |open: &OpenTransaction| open.producer.id == batch.producer_id && open.first_offset < next;
                if next <= ends.end_offset && !ends.open.iter().any(has_it) {
                    end = Some(next);
                }
            }
            offset = raw.next_offset.max(offset + 1);
        }
        Ok(end)
    }
}
