//! The public handle of a producer.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, Ordering},
};

use futures::future::join_all;
use quorate_cluster_config::{PartitionIndex, ProducerId, TopicId, TopicName, TopicOptions, limits::BATCH_BYTES_MAX};
use quorate_protocol::{ErrorCode, TopicInfo};
use quorate_record::{BatchBuilder, Compression, Record};
use tokio::{sync::Semaphore, task::JoinSet, time::timeout};

use super::{
    accumulator::{Accumulator, BatchChoice, Pushed},
    builder::Settings,
    delivery::{Delivery, RecordMetadata, UnobservedFailures},
    error::ProduceError,
    partition_task::{PartitionTask, RELEASE_TIMEOUT},
    partitioner::Choice,
    partitions::Partitions,
    record_limits::{SizeLimits, check_headers},
    transaction_scope::TransactionScope,
};
use crate::{active_clock, client::Client, place::Place};

/// A record and its target partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerRecord {
    /// The partition. With `None`, the producer chooses one by key, or spreads records evenly if there is no key.
    pub partition: Option<PartitionIndex>,
    /// The record.
    pub record: Record,
}

impl From<Record> for ProducerRecord {
    fn from(record: Record) -> Self {
        Self { partition: None, record }
    }
}

/// A producer that appends records to a topic exactly once and, within each partition, in the order of the calls to
/// [`send`](Self::send). Without [`idempotent`](crate::ProducerBuilder::idempotent), it appends each record at most
/// once.
///
/// It uses partitions that are added to the topic within about 10 seconds. Keys then move to other partitions.
///
/// Cloning is cheap, and clones share the buffer, ordering and producer id. When the last clone is dropped, buffered
/// records are still delivered in the background, but errors are not reported, so call [`close`](Self::close) first.
#[derive(Clone, Debug)]
pub struct Producer {
    handle: Arc<Handle>,
}

/// Shared by the clones of a producer, but not by its partition tasks: dropping the last clone can then stop the tasks.
#[derive(Debug)]
struct Handle {
    shared: Arc<Shared>,
    default_partition: Option<PartitionIndex>,
    topic_options: TopicOptions,
    partitions: Arc<Partitions>,
    /// The task that follows added partitions. It ends with the handle.
    _following: JoinSet<()>,
    closed: AtomicBool,
    /// Always empty. It computes the encoded size of a record.
    empty: BatchBuilder,
}

/// The state shared by a producer and its partition tasks.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) client: Client,
    pub(super) topic: TopicId,
    pub(super) topic_name: TopicName,
    pub(super) settings: Settings,
    pub(super) size_limits: SizeLimits,
    /// The producer id each partition starts with. `None` if the producer is not idempotent.
    pub(super) producer_id: Option<ProducerId>,
    /// The transaction to which all batches belong.
    pub(super) transaction: Option<Arc<TransactionScope>>,
    /// Free bytes of the buffer.
    pub(super) room: Arc<Semaphore>,
    pub(super) failures: Arc<UnobservedFailures>,
    /// The failure that stopped the producer as text.
    stopped: OnceLock<String>,
}

impl Shared {
    /// Notes that records have failed permanently.
    pub(super) fn note_failed(&self, error: &ProduceError) {
        if error.code() == Some(ErrorCode::TooLarge) {
            self.size_limits.note_too_large();
        }
        if let Some(transaction) = &self.transaction {
            transaction.note_failed(error);
        }
        if self.settings.stop_at_failure {
            self.stopped.get_or_init(|| error.to_string());
        }
    }

    /// Returns the reason the producer stopped, if it did.
    pub(super) fn stopped(&self) -> Option<&str> {
        self.stopped.get().map(String::as_str)
    }

    pub(super) fn place(&self, partition: PartitionIndex) -> Box<Place> {
        Place::of_partition(Some(&self.topic_name), partition)
    }
}

impl Producer {
    pub(super) fn new(
        client: Client,
        topic: &TopicInfo,
        options: &TopicOptions,
        default_partition: Option<PartitionIndex>,
        producer_id: Option<ProducerId>,
        settings: Settings,
        transaction: Option<Arc<TransactionScope>>,
    ) -> Self {
        let room = match &transaction {
            Some(transaction) => Arc::clone(&transaction.room),
            None => Arc::new(Semaphore::new(settings.buffer_bytes)),
        };
        let partitions = Arc::new(Partitions::new(topic.config.partitions));
        let mut following = JoinSet::new();
        // A transactional producer looks for added partitions between its transactions.
        if transaction.is_none() && default_partition.is_none() {
            following.spawn(partitions.clone().follow(client.clone(), topic.id));
        }
        let shared = Shared {
            client,
            topic: topic.id,
            topic_name: topic.name.clone(),
            settings,
            size_limits: SizeLimits::default(),
            producer_id,
            transaction,
            room,
            failures: Arc::default(),
            stopped: OnceLock::new(),
        };
        shared.size_limits.follow(options, settings.batching.compression);
        let handle = Handle {
            shared: Arc::new(shared),
            default_partition,
            topic_options: options.clone(),
            partitions,
            _following: following,
            closed: AtomicBool::new(false),
            empty: BatchBuilder::new(Compression::None),
        };
        Self { handle: Arc::new(handle) }
    }

    /// Creates a producer for the records of one transaction.
    pub(crate) fn in_transaction(
        client: Client,
        topic: &TopicInfo,
        options: &TopicOptions,
        scope: Arc<TransactionScope>,
        settings: Settings,
    ) -> Self {
        let producer_id = ProducerId(scope.producer.id.cast_unsigned());
        Self::new(client, topic, options, None, Some(producer_id), settings, Some(scope))
    }

    /// Adds a record to the buffer, waiting for space if necessary, and returns a future for its delivery.
    ///
    /// # Errors
    /// [`ProduceError::RecordTooLarge`], [`ProduceError::BatchTooLarge`], [`ProduceError::UnknownPartition`] or, for
    /// more than 65,536 headers, [`ProduceError::Encode`] before anything is sent;
    /// [`ProduceError::BufferFull`] if no buffer space became available within the delivery timeout;
    /// [`ProduceError::Closed`].
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, ProduceError> {
        let shared = &self.handle.shared;
        let partitioner = &self.handle.partitions.partitioner;
        let ProducerRecord { partition, record } = record;
        let partition = partition.or(self.handle.default_partition);
        if let Some(partition) = partition {
            self.require_partition(partition).await?;
        }
        let reserved = self.checked_size(&record).await? + RECORD_OVERHEAD;
        if reserved > shared.settings.buffer_bytes {
            return Err(ProduceError::BatchTooLarge { size: reserved, size_max: shared.settings.buffer_bytes });
        }
        self.reserve(reserved).await?;
        let choice = match partition {
            Some(partition) => Choice::Exactly(partition),
            None => partitioner.choose(record.key.as_deref()),
        };
        let pushed = match choice {
            Choice::Exactly(partition) => self.push(partition, &record, reserved, BatchChoice::Any),
            Choice::Sticky(partition) => match self.push(partition, &record, reserved, BatchChoice::InOpenBatch) {
                Ok(Pushed::NoRoom) => {
                    self.push(partitioner.next_sticky(partition), &record, reserved, BatchChoice::Any)
                }
                pushed => pushed,
            },
        };
        match pushed {
            Ok(Pushed::Taken(delivery)) => Ok(delivery),
            Ok(Pushed::NoRoom) | Err(_) => {
                shared.room.add_permits(reserved);
                Err(ProduceError::Closed)
            }
        }
    }

    /// Appends the records as one batch, but only if the partition's end offset is `expected_end_offset`, which becomes
    /// the offset of the first record. If several writers expect the same end offset, only one succeeds. Waits until
    /// the batch is durable on a majority of replicas, and returns the metadata of its first record.
    ///
    /// The batch is ordered after records sent earlier to the partition, and before those sent later. If the response
    /// is lost, the batch is retried with the same sequence, so a batch that was already appended is recognized as a
    /// duplicate instead of reported as a mismatch. A producer that is not idempotent does not retry it. Dropping the
    /// future does not cancel the batch.
    ///
    /// # Errors
    /// [`ProduceError::EndOffsetMismatch`] if the partition has a different end offset; [`ProduceError::EmptyBatch`],
    /// [`ProduceError::RecordTooLarge`], [`ProduceError::BatchTooLarge`] or [`ProduceError::UnknownPartition`] before
    /// anything is sent; otherwise the same as [`send`](Self::send) and its [`Delivery`].
    pub async fn send_batch_at(
        &self,
        partition: PartitionIndex,
        expected_end_offset: u64,
        records: &[Record],
    ) -> Result<RecordMetadata, ProduceError> {
        let settings = &self.handle.shared.settings;
        self.require_partition(partition).await?;
        if records.is_empty() {
            return Err(ProduceError::EmptyBatch);
        }
        let size_max = BATCH_BYTES_MAX.min(settings.buffer_bytes);
        let mut builder = BatchBuilder::new(settings.batching.compression);
        for record in records {
            self.checked_size(record).await?;
            builder.push(record);
            let size = builder.estimated_size() + RECORD_OVERHEAD;
            if size > size_max {
                return Err(ProduceError::BatchTooLarge { size, size_max });
            }
        }
        let reserved = builder.estimated_size() + RECORD_OVERHEAD;
        self.reserve(reserved).await?;
        let pushed = self.with_accumulator(partition, |accumulator| {
            accumulator.push_conditional(builder, reserved, expected_end_offset)
        });
        match pushed {
            Ok(delivery) => delivery.await,
            Err(error) => {
                self.handle.shared.room.add_permits(reserved);
                Err(error)
            }
        }
    }

    pub(crate) fn partition_count(&self) -> u32 {
        self.handle.partitions.partitioner.partition_count()
    }

    async fn require_partition(&self, partition: PartitionIndex) -> Result<(), ProduceError> {
        let Handle { shared, partitions, .. } = &*self.handle;
        if partition >= partitions.partitioner.partition_count() {
            // Boxed, so that the future of every `send` stays small.
            Box::pin(partitions.look_up(&shared.client, shared.topic)).await;
        }
        let partition_count = partitions.partitioner.partition_count();
        if partition < partition_count {
            return Ok(());
        }
        Err(ProduceError::UnknownPartition { place: self.handle.shared.place(partition), partition_count })
    }

    /// The encoded size of a record, or an error if the record is too large.
    async fn checked_size(&self, record: &Record) -> Result<usize, ProduceError> {
        check_headers(record).map_err(ProduceError::Encode)?;
        let empty = &self.handle.empty;
        let size = empty.size_after(record) - empty.estimated_size();
        let limits = &self.handle.shared.size_limits;
        if limits.needs_lookup(size) {
            // Boxed, so that the future of every `send` stays small.
            Box::pin(limits.refresh(size, self.look_up_limits())).await;
        }
        match self.record_bytes_max() {
            size_max if size > size_max => Err(ProduceError::RecordTooLarge { size, size_max }),
            _ => Ok(size),
        }
    }

    /// Returns the options that the topic had when this producer was built.
    #[must_use]
    pub fn topic_options(&self) -> &TopicOptions {
        &self.handle.topic_options
    }

    /// Returns the size of the largest record that this producer sends, in bytes as encoded. It is 1 MiB unless the
    /// topic sets `max.message.bytes`. The producer looks up that option again when a record or a batch is too large.
    #[must_use]
    pub fn record_bytes_max(&self) -> usize {
        self.handle.shared.size_limits.record_bytes_max()
    }

    async fn look_up_limits(&self) {
        let Shared { client, topic_name, size_limits, settings, .. } = &*self.handle.shared;
        match async { client.topic_options(&client.topic(topic_name).await?).await }.await {
            Ok(options) => size_limits.follow(&options, settings.batching.compression),
            Err(error) => tracing::debug!(%error, "failed to look up the topic's size limit"),
        }
    }

    async fn reserve(&self, bytes: usize) -> Result<(), ProduceError> {
        let Shared { room, settings, .. } = &*self.handle.shared;
        // Sizes fit 32 bits: the largest record and its overhead do.
        let permits = bytes as u32;
        let permit = match room.try_acquire_many(permits) {
            Ok(permit) => permit,
            Err(_) => {
                let deadline = active_clock::now() + settings.delivery_timeout;
                match active_clock::until(deadline, room.acquire_many(permits)).await {
                    Some(Ok(permit)) => permit,
                    Some(Err(_)) => return Err(ProduceError::Closed),
                    None => {
                        let place = Place::of_topic(&self.handle.shared.topic_name);
                        return Err(ProduceError::BufferFull { place, waited: settings.delivery_timeout });
                    }
                }
            }
        };
        // The partition task gives the permits back when the batch has ended.
        permit.forget();
        Ok(())
    }

    fn push(
        &self,
        partition: PartitionIndex,
        record: &Record,
        reserved: usize,
        room: BatchChoice,
    ) -> Result<Pushed, ProduceError> {
        let bytes_max = self.handle.shared.size_limits.batch_bytes_max();
        self.with_accumulator(partition, |accumulator| accumulator.push(record, reserved, room, bytes_max))
    }

    /// Calls `apply` with the accumulator of a partition, which is made with its first record.
    fn with_accumulator<T>(
        &self,
        partition: PartitionIndex,
        apply: impl FnOnce(&Accumulator) -> Result<T, ProduceError>,
    ) -> Result<T, ProduceError> {
        if self.handle.closed.load(Ordering::Acquire) {
            return Err(ProduceError::Closed);
        }
        let start = || PartitionTask::spawn(partition, &self.handle.shared);
        self.handle
            .partitions
            .with_slot(partition, |slot| apply(slot.get_or_init(start)))
            .ok_or(ProduceError::Closed)?
    }

    /// Sends buffered records without lingering, and waits until every record sent before this call is acknowledged or
    /// has failed.
    ///
    /// # Errors
    /// The first error since the last flush that was not reported because its [`Delivery`] was dropped.
    pub async fn flush(&self) -> Result<(), ProduceError> {
        let unfinished: Vec<_> =
            self.handle.partitions.started().iter().flat_map(|accumulator| accumulator.flush()).collect();
        for completion in unfinished {
            completion.ended().await;
        }
        self.handle.shared.failures.take().map_or(Ok(()), Err)
    }

    /// Stops accepting records, from this handle and all clones, and flushes. Then releases the producer id on each
    /// partition, because partitions track a limited number of producers. The release takes at most one second, and its
    /// errors are ignored.
    ///
    /// # Errors
    /// Same as [`flush`](Self::flush).
    pub async fn close(&self) -> Result<(), ProduceError> {
        self.handle.close();
        let flushed = self.flush().await;
        // The process may exit after this call, and would cut off the tasks' last messages.
        let started = self.handle.partitions.started();
        let ended = join_all(started.iter().map(|accumulator| accumulator.ended()));
        _ = timeout(2 * RELEASE_TIMEOUT, ended).await;
        flushed
    }
}

/// Bytes the buffer counts for a record besides its encoding: its delivery, its share of the batch.
const RECORD_OVERHEAD: usize = 64;

impl Handle {
    fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.partitions.started().iter().for_each(|accumulator| accumulator.close());
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.close();
        let started = self.partitions.started();
        let undelivered = started.iter().flat_map(|accumulator| accumulator.unfinished());
        let records: usize = undelivered.map(|batch| batch.records()).sum();
        if records > 0 && self.shared.transaction.is_none() {
            let bytes = self.shared.settings.buffer_bytes.saturating_sub(self.shared.room.available_permits());
            tracing::warn!(
                records,
                bytes,
                topic = %self.shared.topic_name,
                "a producer was dropped with undelivered records; they are still sent until the runtime shuts down, \
                 but errors are not reported: close the producer first"
            );
        }
    }
}
