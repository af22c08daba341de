//! Consumer lag.

use std::time::Duration;

use quorate_cluster_config::PartitionId;
use quorate_protocol::{FetchRequest, OffsetQuery, ServeFrom};
use quorate_record::{BatchHeader, split_batches};

use crate::{client::Client, connection::NodeApi, error::Error, time::unix_time_ms};

/// The distance between a consumer's position and the end of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lag {
    /// The number of unread records.
    pub records: u64,
    /// The age of the batch that contains the first unread record, measured from its newest timestamp with the local
    /// clock. Zero if there are no unread records.
    pub time: Duration,
}

impl Client {
    /// Returns the lag of a consumer whose next offset is `offset`. If that record was deleted, the first retained
    /// offset is used.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if the partition has no leader before the timeout; [`Error::Refused`] if the topic was
    /// deleted.
    pub async fn lag(&self, partition: PartitionId, offset: u64) -> Result<Lag, Error> {
        let end = self.partition_offset(partition, OffsetQuery::Last).await?;
        let offset = offset.max(self.partition_offset(partition, OffsetQuery::First).await?);
        if offset >= end {
            return Ok(Lag { records: 0, time: Duration::ZERO });
        }
        let newest_ms = self.newest_time_at(partition, offset).await?;
        let age_ms = newest_ms.map_or(0, |newest_ms| unix_time_ms().saturating_sub(newest_ms).max(0));
        Ok(Lag { records: end - offset, time: Duration::from_millis(age_ms.unsigned_abs()) })
    }

    /// The newest timestamp in the batch that holds an offset.
    async fn newest_time_at(&self, partition: PartitionId, offset: u64) -> Result<Option<i64>, Error> {
        Ok(self.batch_at(partition, offset).await?.map(|batch| batch.max_timestamp))
    }

    /// The leader epoch of the batch that holds an offset. `None` if there is no such batch.
    pub(crate) async fn epoch_at(&self, partition: PartitionId, offset: u64) -> Result<Option<i32>, Error> {
        Ok(self.batch_at(partition, offset).await?.map(|batch| batch.leader_epoch))
    }

    async fn batch_at(&self, partition: PartitionId, offset: u64) -> Result<Option<BatchHeader>, Error> {
        let call = self.call(format!("read {} at offset {offset}", self.router().topology().place(partition)));
        let PartitionId { topic, index: partition } = partition;
        let request = FetchRequest {
            topic,
            partition,
            offset,
            max_bytes: 1,
            min_bytes: 0,
            max_wait: Duration::ZERO,
            serve_from: ServeFrom::Leader,
        };
        let fetch = |api: NodeApi, context| {
            let request = request.clone();
            async move { api.fetch(context, request).await }
        };
        let fetched = self.router().call_leader(topic, partition, call, fetch).await?;
        let first = split_batches(fetched.batches.into_bytes()).next();
        Ok(first.and_then(Result::ok).and_then(|batch| BatchHeader::parse(&batch).ok()))
    }
}
