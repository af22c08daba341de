//! One-off appends: a single batch to a single partition, without a producer.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant, SystemTime},
};

use bytes::Bytes;
use quorate_cluster_config::{
    PartitionId, PartitionIndex, TopicName, TopicOptions, Version,
    limits::{BATCH_BYTES_MAX, RECORD_BYTES_MAX},
};
use quorate_protocol::{
    ApiError, ConditionalProduce, ErrorCode, KEYS_SINCE, ProduceRequest, ProduceResponse, TopicInfo, stamp_of_key,
};
use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record};

use super::{
    partitioner::{partition_of_all, partition_of_key},
    producer_state::ProducerState,
    record_limits::{check_headers, large_record_advice, record_bytes_max},
    sent_batch::may_be_forgotten,
};
use crate::{
    active_clock,
    admin::require_partition,
    client::Client,
    connection::NodeApi,
    error::Error,
    key_stream::if_supported,
    place::Place,
    routing::{Call, attempt_timeout},
};

/// An append of records to one partition of a topic, created by [`Client::append`]. Await it to send the records.
///
/// The records form a single batch, so they are appended atomically and contiguously. The client's timeout covers all
/// attempts. If a response is lost, the append is retried without duplicating the records. With an idempotency key,
/// this is guaranteed as long as the partition [retains the key](Append::idempotency_key).
#[derive(Clone, Debug)]
#[must_use = "nothing is appended until this is awaited"]
pub struct Append {
    client: Client,
    topic: TopicName,
    /// The description that saves a lookup.
    known_topic: Option<Arc<TopicInfo>>,
    records: Vec<Record>,
    partition: Option<PartitionIndex>,
    expected_end_offset: Option<u64>,
    idempotency_key: Option<Vec<u8>>,
    /// True if the idempotency key is random, so that no earlier append has it.
    is_unique: bool,
    /// The key that all records must have.
    key: Option<Bytes>,
    /// The expected offset of the key's last record, if the append has a condition on its key.
    expected_last_offset: Option<Option<u64>>,
    /// The history to which that offset must belong.
    expected_history: Option<u64>,
}

/// The result of a successful append. The records are durable on a majority of replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset of the first record. The others have consecutive offsets.
    pub first_offset: u64,
    /// The number of records.
    pub count: u64,
    /// True if the records had already been appended, either by an earlier attempt whose response was lost or by an
    /// earlier append with the same idempotency key. They are in the log only once.
    pub duplicate: bool,
}

impl Append {
    pub(crate) fn new(client: Client, topic: TopicName) -> Self {
        let records = Vec::new();
        let partition = None;
        let expected_end_offset = None;
        let idempotency_key = None;
        Self {
            client,
            topic,
            known_topic: None,
            records,
            partition,
            expected_end_offset,
            idempotency_key,
            is_unique: false,
            key: None,
            expected_last_offset: None,
            expected_history: None,
        }
    }

    pub(crate) fn of_key(self, key: Bytes) -> Self {
        Self { key: Some(key), ..self }
    }

    /// Adds records after any that were added before.
    pub fn records(mut self, records: impl IntoIterator<Item = Record>) -> Self {
        self.records
            .extend(records.into_iter().map(|record| Record { key: record.key.or(self.key.clone()), ..record }));
        self
    }

    /// Sets the partition. By default, it is derived from the record key, as for a producer. Without a record key, it
    /// is derived from the idempotency key, so that a retry reaches the same partition. Without either, any partition
    /// is used.
    ///
    /// Adding partitions to the topic can change which partition a key maps to. Set the partition explicitly if a retry
    /// may happen after that.
    pub fn partition(mut self, partition: PartitionIndex) -> Self {
        self.partition = Some(partition);
        self
    }

    /// Uses this description of the topic instead of looking it up, which is worthwhile for appends to many partitions.
    /// If that topic has been deleted since, the append fails. The description of a topic with another name is ignored.
    pub fn known_topic(mut self, topic: Arc<TopicInfo>) -> Self {
        self.known_topic = Some(topic).filter(|topic| topic.name == self.topic);
        self
    }

    /// Makes the append conditional: it succeeds only if the partition's end offset is `offset`, which becomes the
    /// offset of the first record. If several writers expect the same end offset, only one succeeds.
    pub fn expect_end(mut self, offset: u64) -> Self {
        self.expected_end_offset = Some(offset);
        self
    }

    /// Makes the append conditional: it succeeds only if the last record of its key is at `offset`, or, for `None`, if
    /// the key has no retained record. All records must have the same key, and the topic needs `index.keys`.
    ///
    /// If several writers expect the same offset, only one succeeds. The others fail with
    /// [`ErrorCode::EndOffsetMismatch`], and have appended nothing. A retry after a lost response is never such a
    /// conflict.
    pub fn if_last(mut self, offset: impl Into<Option<u64>>) -> Self {
        self.expected_last_offset = Some(offset.into());
        self.expected_history = None;
        self
    }

    /// Like [`if_last`](Self::if_last), but it is also a conflict if a restore or an unsafe recovery has lost the
    /// record with this version. Another record of the key may then have its offset.
    pub fn if_version(self, version: impl Into<Option<Version>>) -> Self {
        let (offset, expected_history) = version.into().map(|version| (version.offset, version.history)).unzip();
        Self { expected_history, ..self.if_last(offset) }
    }

    /// The same as [`if_last(None)`](Self::if_last): the key must have no retained record.
    pub fn if_new(self) -> Self {
        self.if_last(None)
    }

    /// Sets an idempotency key, so that the records are appended only once, even if the append is retried by another
    /// process or through another node.
    ///
    /// A key is retained as long as the partition has received fewer than
    /// [10,000](crate::limits::KEYS_PER_PARTITION_MAX) newer keys, which is 17 minutes at ten keys per second. A retry
    /// after that appends the records again.
    ///
    /// A retry must contain the same records in the same order, and returns the offset of the original append. The
    /// timestamps and the expected end offset may differ.
    pub fn idempotency_key(mut self, key: impl Into<Vec<u8>>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Validates the records without sending them. Use this before appending to several partitions, so that no append
    /// starts if one of them is invalid.
    ///
    /// # Errors
    /// Fails if there are no records, a record is too large or has too many headers, or the records exceed the batch
    /// size limit.
    pub fn check(&self) -> Result<(), Error> {
        self.check_for(TopicOptions::EMPTY)
    }

    /// Like [`check`](Self::check), for a topic with these options, which may set `max.message.bytes`.
    ///
    /// # Errors
    /// As [`check`](Self::check).
    pub fn check_for(&self, options: &TopicOptions) -> Result<(), Error> {
        let size = self.gather(record_bytes_max(options))?.estimated_size();
        // With an idempotency key, the records may have been appended while the limit was higher.
        match options.max_message_bytes().filter(|_| self.idempotency_key.is_none()) {
            Some(size_max) if size > size_max as usize => {
                let message = format!(
                    "the records have {size} bytes, but the topic's max.message.bytes is {size_max}; split them across \
                     several appends, or raise that option"
                );
                Err(self.refused(ErrorCode::TooLarge, message))
            }
            _ => Ok(()),
        }
    }
}

impl IntoFuture for Append {
    type Output = Result<Appended, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.run())
    }
}

impl Append {
    async fn run(mut self) -> Result<Appended, Error> {
        if self.expected_last_offset.is_some() {
            self.is_unique = self.idempotency_key.is_none();
            self.idempotency_key.get_or_insert_with(|| rand::random::<[u8; 16]>().into());
        }
        let deadline = active_clock::now() + self.client.timeout();
        let batch = match self.gather(RECORD_BYTES_MAX) {
            // The topic may allow larger records.
            Err(error) if error.code() == Some(ErrorCode::TooLarge) && self.gather(BATCH_BYTES_MAX).is_ok() => {
                let options = self.client.topic_options(&self.client.topic(&self.topic).await?).await?;
                self.gather(record_bytes_max(&options))?
            }
            gathered => gathered?,
        };
        if self.idempotency_key.as_ref().is_some_and(Vec::is_empty) {
            return Err(self.invalid("the idempotency key is empty: use a value that uniquely identifies this append"));
        }
        if let Some(topic) = &self.known_topic {
            return self.send_to(topic, batch, deadline).await;
        }
        if self.key.is_none() {
            return self.send_to(&self.client.topic(&self.topic).await?, batch, deadline).await;
        }
        // The appends of a key are small, so a lookup for each would halve their rate.
        let router = self.client.router();
        let fetch = self.client.topic(&self.topic);
        let metadata_index = router.topology().metadata_index();
        let recent = router.recent_topics.get_or_fetch(&self.topic, metadata_index, fetch).await?;
        match self.send_to(&recent, batch, deadline).await {
            Err(error) if error.code() == Some(ErrorCode::TopicDeleted) && error.has_no_side_effects() => {
                self.send_to(&self.client.topic(&self.topic).await?, self.gather(BATCH_BYTES_MAX)?, deadline).await
            }
            sent => sent,
        }
    }

    async fn send_to(&self, topic: &TopicInfo, batch: BatchBuilder, deadline: Instant) -> Result<Appended, Error> {
        let partition = self.choose_partition(topic)?;
        if let Some((offset, history)) = self.expected_last_offset.flatten().zip(self.expected_history)
            && !self.client.timeline(topic).await?.contains(history, partition, offset.saturating_add(1))
        {
            let version = Version { offset, history };
            let message = format!(
                "version {version} is from a history that a restore or a recovery has lost; read the key again"
            );
            return Err(self.refused(ErrorCode::EndOffsetMismatch, message));
        }
        let place = PartitionId { topic: topic.id, index: partition };
        let answer = match &self.idempotency_key {
            Some(key) => {
                let bytes = self.build(batch, stamp_of_key(key, &self.records))?;
                self.send(place, bytes, None, deadline).await?
            }
            None => self.send_as_producer(place, batch, deadline).await?,
        };
        let ProduceResponse { base_offset: first_offset, duplicate, .. } = answer;
        Ok(Appended { partition, first_offset, count: self.records.len() as u64, duplicate })
    }

    /// Puts all records into one batch.
    fn gather(&self, record_bytes_max: usize) -> Result<BatchBuilder, Error> {
        self.check_keys()?;
        let mut batch = BatchBuilder::new(Compression::None);
        for record in &self.records {
            check_headers(record).map_err(|message| self.refused(ErrorCode::TooLarge, message))?;
            let before = batch.estimated_size();
            let size = batch.push(record);
            if size - before > record_bytes_max {
                let message = format!(
                    "a record is too large: {} bytes encoded, the limit is {record_bytes_max}; {}",
                    size - before,
                    large_record_advice(record_bytes_max)
                );
                return Err(self.refused(ErrorCode::TooLarge, message));
            }
            if size > BATCH_BYTES_MAX {
                let message = format!(
                    "the {} records exceed the batch size limit of {BATCH_BYTES_MAX} bytes; split them across \
                     several appends",
                    self.records.len()
                );
                return Err(self.refused(ErrorCode::TooLarge, message));
            }
        }
        if batch.is_empty() {
            return Err(self.invalid("no records specified: add at least one record"));
        }
        Ok(batch)
    }

    fn check_keys(&self) -> Result<(), Error> {
        let is_conditional = self.expected_last_offset.is_some();
        let key = self.key.as_ref().or_else(|| self.records.first()?.key.as_ref());
        if (is_conditional || self.key.is_some())
            && self.records.iter().any(|record| key.is_none() || record.key.as_ref() != key)
        {
            return Err(self.invalid(
                "the append is for one key, but the records have several keys or none: give all the same key",
            ));
        }
        if is_conditional && self.expected_end_offset.is_some() {
            return Err(self.invalid("the append has a condition on its key and an expected end offset: use only one"));
        }
        Ok(())
    }

    fn choose_partition(&self, topic: &TopicInfo) -> Result<PartitionIndex, Error> {
        if let Some(partition) = self.partition {
            require_partition(topic, partition)?;
            return Ok(partition);
        }
        let count = topic.config.partitions;
        let of_keys = partition_of_all(&self.records, count).map_err(|[one, other]| {
            let why = format!("the record keys map to different partitions, including {one} and {other}");
            self.invalid(&format!("{why}; use a separate append for each partition, or specify the partition"))
        })?;
        let of_keys = of_keys.or_else(|| self.idempotency_key.as_deref().map(|key| partition_of_key(key, count)));
        match of_keys {
            Some(partition) => Ok(partition),
            None if self.expected_end_offset.is_some() && count > 1 => {
                Err(self.invalid("an expected end offset requires a partition: specify the partition"))
            }
            None => Ok(rand::random_range(0..count.max(1))),
        }
    }

    /// Sends the batch as a producer would, so that the partition deduplicates retries by producer id and sequence.
    async fn send_as_producer(
        &self,
        place: PartitionId,
        mut batch: BatchBuilder,
        deadline: Instant,
    ) -> Result<ProduceResponse, Error> {
        let spare = self.client.spare_producers();
        let mut is_spare_refused = false;
        loop {
            // If the partition does not know one of them, it rarely knows the others.
            let known = if is_spare_refused { None } else { spare.take(place) };
            let mut producer = match known {
                Some(producer) => producer,
                None => ProducerState::new(Some(self.client.allocate_producer_id(left_until(deadline)).await?)),
            };
            // A batch has at most its bytes in records.
            let record_count = batch.len() as i32;
            let bytes = self.build(batch, producer.stamp())?;
            let sent = self.send(place, bytes, Some(SystemTime::now()), deadline).await;
            match &sent {
                Ok(_) => {
                    producer.advance(record_count);
                    spare.keep(place, producer);
                }
                // A copy of the batch may still arrive, so its sequence must not be used again.
                Err(error) if !error.has_no_side_effects() => {}
                // Only a definite response guarantees that the sequence is unused.
                Err(Error::TimedOut { .. } | Error::Unreachable { .. }) => {}
                Err(error) => match error.code() {
                    // Partitions forget producers that were idle for too long, and what a recovery without a majority
                    // has lost.
                    Some(ErrorCode::UnknownProducer | ErrorCode::OutOfOrderSequence) if producer.next_sequence > 0 => {
                        is_spare_refused = true;
                        batch = self.gather(BATCH_BYTES_MAX)?;
                        continue;
                    }
                    Some(
                        ErrorCode::UnknownProducer
                        | ErrorCode::OutOfOrderSequence
                        | ErrorCode::ProducerFenced
                        | ErrorCode::TooManyProducers,
                    ) => {}
                    _ => spare.keep(place, producer),
                },
            }
            return sent;
        }
    }

    fn build(&self, batch: BatchBuilder, stamp: ProducerStamp) -> Result<Bytes, Error> {
        batch.build(stamp).map_err(|error| self.invalid(&error.to_string()))
    }

    /// Sends a batch to the partition's leader until it responds. `stamped_at` is the time at which the batch got its
    /// producer id, which eventually expires on the partition.
    async fn send(
        &self,
        place: PartitionId,
        batch: Bytes,
        stamped_at: Option<SystemTime>,
        deadline: Instant,
    ) -> Result<ProduceResponse, Error> {
        let PartitionId { topic, index: partition } = place;
        let left = left_until(deadline);
        let described = Place::of_partition(Some(&self.topic), partition);
        let call = Call::new(format!("append to {described}"), left).about(described);
        let expected_end_offset = self.expected_end_offset;
        let timeout = attempt_timeout(left);
        let expected_last_offset = self.expected_last_offset;
        let needed = if self.idempotency_key.is_some() { KEYS_SINCE } else { 0 };
        let may_be_stored = &AtomicBool::new(!self.is_unique);
        let produce = |api: NodeApi, context| {
            let request = ProduceRequest { topic, partition, batch: batch.clone(), expected_end_offset, timeout };
            async move {
                if api.version < needed {
                    let message = "the leader runs an older build that does not support idempotency keys; upgrade it";
                    return Ok(Err(ApiError::new(ErrorCode::NotUpgraded, message)));
                }
                if may_be_forgotten(stamped_at) {
                    let message = "the process was suspended for so long that a retry could append the records twice";
                    return Ok(Err(ApiError::new(ErrorCode::UnknownProducer, message)));
                }
                let is_first = !may_be_stored.swap(true, Relaxed) && api.version >= quorate_protocol::TIERS_SINCE;
                match expected_last_offset {
                    Some(last_offset) if is_first => {
                        let response =
                            api.produce_if_first_attempt(context, ConditionalProduce { request, last_offset }).await?;
                        may_be_stored.store(!response.as_ref().is_err_and(ApiError::has_no_side_effects), Relaxed);
                        Ok(response)
                    }
                    Some(last_offset) => {
                        if_supported(&api, api.produce_if(context, ConditionalProduce { request, last_offset })).await
                    }
                    None => api.produce(context, request).await,
                }
            }
        };
        // The leader reports a conflict only once it knows that no earlier attempt has succeeded.
        let is_conflict =
            |error: &Error| expected_last_offset.is_some() && error.code() == Some(ErrorCode::EndOffsetMismatch);
        let sent = self.client.router().change_at_leader(topic, partition, call, produce).await;
        sent.map_err(|error| if is_conflict(&error) { error.without_effects() } else { error })
    }

    /// The error of an append that is rejected before anything is sent.
    fn refused(&self, code: ErrorCode, message: String) -> Error {
        let place = Place::of_topic(&self.topic);
        Error::Refused { action: format!("append to {place}"), place, code, message, outcome_unknown: false }
    }

    fn invalid(&self, why: &str) -> Error {
        Error::InvalidArgument(format!("cannot append to topic {}: {why}", self.topic))
    }
}

fn left_until(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(active_clock::now())
}

#[cfg(test)]
mod tests;
