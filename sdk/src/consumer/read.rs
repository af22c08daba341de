//! One-off reads from a partition, for applications that do not keep a consumer.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use quorate_cluster_config::{PartitionId, PartitionIndex};
use quorate_protocol::{ErrorCode, FetchRequest, Isolation, OffsetQuery, ServeFrom, SparseFetchResponse, TopicInfo};

use super::{
    builder::FetchSettings,
    chunk::{Chunk, Stop},
    handle::{ConsumedRecord, RawBatches},
};
use crate::{
    admin::require_partition, backoff::Backoff, client::Client, connection::NodeApi, error::Error, place::Place,
};

/// The result of [`Client::read`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadRecords {
    /// The first records at or after the requested offset. Their offsets are consecutive, except for the gaps of
    /// compaction and transactions. Empty only if no record follows; `next_offset` is then the end offset.
    pub records: Vec<ConsumedRecord>,
    /// The offset at which the next read starts.
    pub next_offset: u64,
    /// A lower bound on the partition's end offset. If `next_offset` has reached it, it is the actual end offset,
    /// greater than the offset of every record acknowledged before the call. While a transaction is open, the end of
    /// committed records is the last stable offset.
    pub end_offset: u64,
}

/// The result of [`Client::read_raw`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadBatches {
    /// The batches. Empty only if no record follows the requested offset; `next_offset` is then the end offset.
    pub raw: RawBatches,
    /// Same as [`ReadRecords::end_offset`].
    pub end_offset: u64,
}

impl Client {
    /// Reads records from a partition starting at `offset`: about `bytes` bytes, but at least one batch. Never waits
    /// for new records, and of transactions reads only committed ones. For a stream of records, a
    /// [`consumer`](Self::consumer) is faster and can wait.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] if the record was deleted or the partition ends before the offset;
    /// [`Error::InvalidArgument`] if `bytes` is not between 1 and `FETCH_BYTES_MAX`; [`Error::Refused`] with
    /// [`ErrorCode::UnknownPartition`]; [`Error::TimedOut`] if the partition has no leader before the timeout.
    /// For [`Unreadable`](crate::Unreadable) records, the message gives the offset at which to continue. To obtain it
    /// as a number, pass the result of [`read_raw`](Self::read_raw) to a [`RecordReader`](crate::RecordReader).
    pub async fn read(
        &self,
        topic: &TopicInfo,
        partition: PartitionIndex,
        offset: u64,
        bytes: usize,
    ) -> Result<ReadRecords, Error> {
        self.read_isolated(topic, partition, offset, bytes, Isolation::Committed).await
    }

    /// Like [`read`](Self::read), with a choice of the records of transactions.
    ///
    /// # Errors
    /// Same as [`read`](Self::read).
    pub async fn read_isolated(
        &self,
        topic: &TopicInfo,
        partition: PartitionIndex,
        offset: u64,
        bytes: usize,
        isolation: Isolation,
    ) -> Result<ReadRecords, Error> {
        let (chunk, end_offset) = self.read_chunk(topic, partition, offset, bytes, isolation).await?;
        let id = PartitionId { topic: topic.id, index: partition };
        let decoded = chunk.decode(id, &Arc::new(topic.name.clone()));
        // Return the records before a failure first; the next read reports it.
        match decoded.stop.filter(|_| decoded.records.is_empty()) {
            Some(Stop::Corrupt(error)) => Err(error),
            Some(Stop::Unreadable(found)) => Err(found.error(&format!("continue at offset {}", found.offsets.end))),
            _ => Ok(ReadRecords { records: decoded.records, next_offset: decoded.next_offset, end_offset }),
        }
    }

    /// Like [`read`](Self::read), but returns complete, undecoded batches.
    ///
    /// # Errors
    /// Same as [`read`](Self::read).
    pub async fn read_raw(
        &self,
        topic: &TopicInfo,
        partition: PartitionIndex,
        offset: u64,
        bytes: usize,
    ) -> Result<ReadBatches, Error> {
        self.read_raw_isolated(topic, partition, offset, bytes, Isolation::Committed).await
    }

    /// Like [`read_raw`](Self::read_raw), with a choice of the records of transactions.
    ///
    /// # Errors
    /// Same as [`read`](Self::read).
    pub async fn read_raw_isolated(
        &self,
        topic: &TopicInfo,
        partition: PartitionIndex,
        offset: u64,
        bytes: usize,
        isolation: Isolation,
    ) -> Result<ReadBatches, Error> {
        let (chunk, end_offset) = self.read_chunk(topic, partition, offset, bytes, isolation).await?;
        let (batches, next_offset) = chunk.verified()?;
        Ok(ReadBatches { raw: RawBatches { partition, batches, next_offset }, end_offset })
    }

    /// Returns the batches with an offset up to which there are records.
    async fn read_chunk(
        &self,
        topic: &TopicInfo,
        partition: PartitionIndex,
        mut offset: u64,
        bytes: usize,
        isolation: Isolation,
    ) -> Result<(Chunk, u64), Error> {
        FetchSettings { bytes, max_wait: Duration::ZERO, ..FetchSettings::default() }.check()?;
        require_partition(topic, partition)?;
        let id = PartitionId { topic: topic.id, index: partition };
        let place = Place::of_partition(Some(&topic.name), partition);
        let request = FetchRequest {
            topic: id.topic,
            partition,
            offset,
            max_bytes: bytes as u32,
            min_bytes: 1,
            max_wait: Duration::ZERO,
            serve_from: ServeFrom::Leader,
        };
        let mut backoff = Backoff::default();
        let deadline = Instant::now() + self.timeout();
        loop {
            let fetch =
                |api: NodeApi, context| api.fetch_across_gaps(context, FetchRequest { offset, ..request }, isolation);
            let call = self.call(format!("read {place} at offset {offset}")).about(place.clone());
            let was_refused = match self.router().call_leader(id.topic, partition, call, fetch).await {
                Ok(SparseFetchResponse { response, compacted }) => {
                    let chunk = Chunk::check(place.clone(), offset, response.batches.into_bytes(), compacted)?;
                    if chunk.has_batches() {
                        let next = chunk.next_offset();
                        let high_watermark = response.high_watermark;
                        let end_offset = match high_watermark > next {
                            true => high_watermark,
                            false => self.end_offset(id, isolation).await?.max(next),
                        };
                        return Ok((chunk, end_offset));
                    }
                    offset = chunk.next_offset();
                    if !chunk.is_empty() && offset < response.high_watermark {
                        continue;
                    }
                    false
                }
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => true,
                Err(error) => return Err(error),
            };
            // A leader that was elected just now may not know yet what is committed. These responses are linearizable.
            let ends = self.transactions_of(id).await?;
            let end_offset = ends.end_offset;
            let readable_end = if isolation == Isolation::Committed { ends.last_stable_offset } else { end_offset };
            if !was_refused && (readable_end..=end_offset).contains(&offset) {
                return Ok((Chunk::moved(place, offset), offset));
            }
            let log_start_offset = self.partition_offset(id, OffsetQuery::First).await?;
            if !(log_start_offset..=end_offset).contains(&offset) {
                return Err(Error::OffsetOutOfRange { place, offset, log_start_offset, end_offset });
            }
            let pause = backoff.next();
            if Instant::now() + pause >= deadline {
                return Err(Error::TimedOut {
                    action: format!("read {place} at offset {offset}"),
                    place,
                    waited: self.timeout(),
                    reason: "the leader is not serving the record yet".to_owned(),
                    code: None,
                    outcome_unknown: false,
                });
            }
            tokio::time::sleep(pause).await;
        }
    }
}
