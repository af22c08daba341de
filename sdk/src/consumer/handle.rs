//! The public handle of a consumer.

use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use quorate_cluster_config::{PartitionId, PartitionIndex, TopicId, TopicName};
use quorate_protocol::ErrorCode;
use quorate_record::Record;

use super::{builder::OFFSETS_IN_FLIGHT_MAX, chunk::Chunk, engine::Engine, position::Position, unreadable::Unreadable};
use crate::{error::Error, place::Place, time::bounded};

/// A record with its topic, partition and offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumedRecord {
    /// The topic.
    pub topic: Arc<TopicName>,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset.
    pub offset: u64,
    /// The record.
    pub record: Record,
    /// The topic's id and the partition.
    pub(crate) id: PartitionId,
}

impl ConsumedRecord {
    /// Returns the topic id and the partition. A topic that is deleted and re-created with the same name has a
    /// different id.
    #[must_use]
    pub fn id(&self) -> PartitionId {
        self.id
    }
}

/// Complete, undecoded batches of one partition, with verified CRCs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawBatches {
    /// The partition.
    pub partition: PartitionIndex,
    /// The concatenated batches, in the format that [`split_batches`](crate::split_batches) accepts. The first batch
    /// may start before the consumer's position, and the last may extend past its end position. Empty if
    /// the position has only passed a gap that compaction or a transaction left.
    pub batches: Bytes,
    /// The offset at which reading continues.
    pub next_offset: u64,
}

/// A consumer that reads partitions of a topic, each in order. Offsets are consecutive, except where compaction has
/// removed records, and where a transaction has ended or was aborted.
///
/// Records are prefetched. Read them with [`poll`](Self::poll), or use the consumer as a [`Stream`] of records, which
/// ends at the consumer's end position if it has one. An error affects a single partition; the next poll retries that
/// partition at the same offset.
#[derive(Debug)]
pub struct Consumer {
    engine: Engine,
    topic: TopicId,
}

impl Consumer {
    pub(super) fn new(engine: Engine, topic: TopicId) -> Self {
        Self { engine, topic }
    }

    pub(crate) fn into_parts(self) -> (Engine, TopicId) {
        (self.engine, self.topic)
    }

    /// Returns the next records from one of the partitions, in order. The result is empty if no records arrive within
    /// `timeout`, or if the consumer [is done](Self::is_done).
    ///
    /// # Errors
    /// The error of a single partition, such as [`Error::OffsetOutOfRange`] if the next record was deleted before it
    /// was read, or [`Error::TimedOut`] while the partition has no leader. The next poll retries. A partition that is
    /// read from [`Position::First`] does not report deleted records before it has returned any: it starts at the first
    /// remaining record. Records that cannot be decoded fail every poll of their partition until they are
    /// [skipped](Self::skip_unreadable).
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ConsumedRecord>, Error> {
        self.engine.next_records(Instant::now() + bounded(timeout)).await
    }

    /// Like [`poll`](Self::poll), but returns complete, undecoded batches. The result is empty if none arrive within
    /// `timeout`.
    ///
    /// # Errors
    /// Same as [`poll`](Self::poll).
    pub async fn poll_raw(&mut self, timeout: Duration) -> Result<Vec<RawBatches>, Error> {
        let deadline = Instant::now() + bounded(timeout);
        let Some((partition, chunk)) = self.engine.next_chunk(deadline).await? else {
            return Ok(Vec::new());
        };
        let mut polled = vec![self.hand_out_raw(partition, chunk)?];
        let most = self.engine.partitions().count();
        // No awaits from here on: a caller that drops the future at an await would lose the chunks already taken.
        while polled.len() < most
            && let Some(accepted) = self.engine.try_next_chunk()
        {
            match accepted.and_then(|(partition, chunk)| self.hand_out_raw(partition, chunk)) {
                Ok(raw) => polled.push(raw),
                // The partition has stopped, and the next poll tries it again: the error is not lost.
                Err(_) => break,
            }
        }
        Ok(polled)
    }

    fn hand_out_raw(&mut self, partition: PartitionId, chunk: Chunk) -> Result<RawBatches, Error> {
        let verified = chunk.verified();
        self.engine.hand_out(partition, verified.as_ref().ok().map(|(_, next_offset)| *next_offset));
        let partition = partition.index;
        verified.map(|(batches, next_offset)| RawBatches { partition, batches, next_offset })
    }

    /// Returns the records that cannot be decoded, if the last poll failed because of them.
    #[must_use]
    pub fn unreadable(&self) -> Option<&Unreadable> {
        self.engine.unreadable()
    }

    /// Skips and returns the records that cannot be decoded, if the last poll failed because of them. All records
    /// before them have been returned. After any other result, it does nothing and returns `None`.
    pub fn skip_unreadable(&mut self) -> Option<Unreadable> {
        self.engine.skip_unreadable()
    }

    /// Returns true if all partitions have been read up to their end positions.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.engine.is_done()
    }

    /// Returns the offset from which the next records of the partition will be polled, or `None` if the consumer does
    /// not read it. Polls also move it across gaps, so it reaches the end offset even if compaction has removed the
    /// last records.
    #[must_use]
    pub fn position(&self, partition: PartitionIndex) -> Option<u64> {
        self.engine.position(self.id(partition))
    }

    /// Moves the read position in a partition.
    ///
    /// # Errors
    /// [`ErrorCode::UnknownPartition`] if the consumer does not read the partition, or any error from looking up the
    /// first or last offset.
    pub async fn seek(&mut self, partition: PartitionIndex, position: Position) -> Result<(), Error> {
        let id = self.id(partition);
        if !self.engine.reads(id) {
            return Err(not_read("seek in", id));
        }
        let offset = position.resolve(self.engine.client(), id, self.engine.settings()).await?;
        self.engine.seek(id, offset, position == Position::First);
        Ok(())
    }

    /// Stops fetching a partition until [`resume`](Self::resume) is called. Other partitions are not affected.
    ///
    /// # Errors
    /// [`ErrorCode::UnknownPartition`] if the consumer does not read it.
    pub fn pause(&mut self, partition: PartitionIndex) -> Result<(), Error> {
        self.set_paused(partition, true)
    }

    /// Resumes a paused partition at the same offset.
    ///
    /// # Errors
    /// [`ErrorCode::UnknownPartition`] if the consumer does not read it.
    pub fn resume(&mut self, partition: PartitionIndex) -> Result<(), Error> {
        self.set_paused(partition, false)
    }

    fn set_paused(&mut self, partition: PartitionIndex, paused: bool) -> Result<(), Error> {
        let id = self.id(partition);
        if self.engine.set_paused(id, paused) { Ok(()) } else { Err(not_read("pause or resume", id)) }
    }

    /// Returns the end offset of each partition that the consumer reads. Linearizable: each is greater than the offset
    /// of every record acknowledged before the call. While a transaction is open, a reader of committed records gets
    /// the last stable offset instead.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if one of the partitions has no leader before the timeout.
    pub async fn end_offsets(&self) -> Result<BTreeMap<PartitionIndex, u64>, Error> {
        let client = self.engine.client();
        let isolation = self.engine.settings().isolation;
        stream::iter(self.engine.partitions())
            .map(|id| async move { Ok((id.index, client.end_offset(id, isolation).await?)) })
            .buffer_unordered(OFFSETS_IN_FLIGHT_MAX)
            .try_collect()
            .await
    }

    fn id(&self, partition: PartitionIndex) -> PartitionId {
        PartitionId { topic: self.topic, index: partition }
    }
}

impl Stream for Consumer {
    type Item = Result<ConsumedRecord, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.engine.poll_record(context)
    }
}

/// The error for a partition that the consumer does not read.
pub(crate) fn not_read(action: &str, partition: PartitionId) -> Error {
    Error::Refused {
        action: format!("{action} partition {}", partition.index),
        place: Place::of_partition(None, partition.index),
        code: ErrorCode::UnknownPartition,
        message: "it is not assigned to this consumer".into(),
        outcome_unknown: false,
    }
}
