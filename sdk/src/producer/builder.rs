//! Producer configuration.

use std::{ops::RangeInclusive, time::Duration};

use quorate_cluster_config::{
    PartitionIndex, TopicName,
    limits::{BATCH_BYTES_MAX, BATCHES_IN_FLIGHT_MAX, DELIVERY_TIMEOUT_MAX, RECORD_BYTES_MAX},
};
use quorate_record::Compression;

use super::{accumulator::Batching, handle::Producer};
use crate::{admin::require_partition, client::Client, error::Error, time::bounded};

/// Space for the batch and record overhead around one largest record.
const BUFFER_BYTES_MIN: usize = 2 * RECORD_BYTES_MAX;
/// The maximum number of permits that a semaphore gives out at once.
const BUFFER_BYTES_MAX: usize = u32::MAX as usize;

/// A builder for a [`Producer`].
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `build` is called"]
pub struct ProducerBuilder {
    client: Client,
    topic: TopicName,
    settings: Settings,
    partition: Option<PartitionIndex>,
    in_flight: Option<usize>,
}

/// The settings of a running producer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) batching: Batching,
    /// True if batches carry sequences, by which the partition recognizes a retry.
    pub(super) idempotent: bool,
    pub(super) in_flight: usize,
    pub(super) buffer_bytes: usize,
    pub(crate) delivery_timeout: Duration,
    /// True if the producer stops at the first failure.
    pub(super) stop_at_failure: bool,
}

impl Settings {
    fn new() -> Self {
        let batching =
            Batching { batch_bytes: 256 * 1024, linger: Duration::from_millis(5), compression: Compression::None };
        Self {
            batching,
            idempotent: true,
            in_flight: BATCHES_IN_FLIGHT_MAX,
            buffer_bytes: 32 * 1024 * 1024,
            delivery_timeout: Duration::from_secs(30),
            stop_at_failure: false,
        }
    }

    pub(crate) fn of_transactions() -> Self {
        Self { stop_at_failure: true, ..Self::new() }
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        let Self { batching, idempotent, buffer_bytes, delivery_timeout, .. } = *self;
        require("batch_bytes", batching.batch_bytes, 1..=BATCH_BYTES_MAX)?;
        require("buffer_bytes", buffer_bytes, BUFFER_BYTES_MIN..=BUFFER_BYTES_MAX)?;
        if idempotent && delivery_timeout > DELIVERY_TIMEOUT_MAX {
            return Err(Error::InvalidArgument(format!(
                "delivery_timeout is {delivery_timeout:?}, but must be at most {DELIVERY_TIMEOUT_MAX:?}: after that, \
                 a partition may expire the producer's state and append a retried batch twice; lower it, or set \
                 idempotent(false)"
            )));
        }
        Ok(())
    }
}

impl ProducerBuilder {
    pub(crate) fn new(client: Client, topic: TopicName) -> Self {
        Self { client, topic, settings: Settings::new(), partition: None, in_flight: None }
    }

    /// Sets the longest time that a batch waits for more records after its first. Default: 5 ms. When one batch has
    /// waited that long, the client sends all others with the same linger time along with it. Full and flushed batches
    /// are sent without waiting. If the linger time is not less than the delivery timeout, a batch that is neither full
    /// nor flushed may fail without being sent.
    pub fn linger(mut self, linger: Duration) -> Self {
        self.settings.batching.linger = bounded(linger);
        self
    }

    /// Sets the size of a full batch in bytes, before compression. Default: 256 KiB; maximum: `BATCH_BYTES_MAX`. A
    /// larger record is sent in its own batch. A lower `max.message.bytes` of the topic takes precedence.
    pub fn batch_bytes(mut self, bytes: usize) -> Self {
        self.settings.batching.batch_bytes = bytes;
        self
    }

    /// Sets the compression codec for batches. Default: none.
    pub fn compression(mut self, compression: Compression) -> Self {
        self.settings.batching.compression = compression;
        self
    }

    /// Sets the maximum number of in-flight batches per partition, between 1 and 5. Default: 5. Ordering is preserved
    /// with any value. Without [`idempotent`](Self::idempotent), it is always 1.
    pub fn in_flight(mut self, batches: usize) -> Self {
        self.in_flight = Some(batches);
        self
    }

    /// Enables or disables idempotence, which lets the partition deduplicate retried batches. Default: true.
    ///
    /// Disable it if losing records is acceptable and there are very many clients that each send little. The producer
    /// then needs no producer id and no entry in the partition's bounded producer table. A batch is retried only if it
    /// is known not to have been appended, so delivery is at most once. If the response to a batch is lost, its records
    /// fail with [`ProduceError::AnswerLost`](crate::ProduceError::AnswerLost), and the producer continues with the
    /// next batches. The producer waits for each response for a third of the delivery timeout, but at least 250 ms and
    /// at most 4 s.
    pub fn idempotent(mut self, idempotent: bool) -> Self {
        self.settings.idempotent = idempotent;
        self
    }

    /// Sets the size of the buffer for unacknowledged records, in bytes. Default: 32 MiB; minimum: 2 MiB.
    pub fn buffer_bytes(mut self, bytes: usize) -> Self {
        self.settings.buffer_bytes = bytes;
        self
    }

    /// Sets the maximum time from buffering a record to its acknowledgment, including retries. It also limits how long
    /// `send` waits for buffer space. Default: 30 s. The maximum is 30 min, because a partition may expire the state of
    /// a producer that has been idle that long, and then append a retried batch twice. There is no maximum without
    /// [`idempotent`](Self::idempotent).
    pub fn delivery_timeout(mut self, timeout: Duration) -> Self {
        self.settings.delivery_timeout = bounded(timeout);
        self
    }

    /// Stops the producer as soon as a record fails permanently. Default: false.
    ///
    /// All buffered and subsequent records then fail with
    /// [`ProduceError::EarlierBatchFailed`](crate::ProduceError::EarlierBatchFailed). A partition therefore contains
    /// all records before its first failed record and none after it, so an application can resume from that record
    /// without gaps or duplicates. Batches in flight to other partitions may still be appended.
    pub fn stop_at_failure(mut self, stop: bool) -> Self {
        self.settings.stop_at_failure = stop;
        self
    }

    /// Sets the partition for records that do not specify one. Default: none, so records are partitioned by key.
    pub fn partition(mut self, partition: Option<PartitionIndex>) -> Self {
        self.partition = partition;
        self
    }

    /// Looks up the topic and, if the producer is idempotent, obtains a producer id.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if a setting is out of range; [`Error::Refused`] with
    /// [`ErrorCode::UnknownTopic`](crate::ErrorCode::UnknownTopic) or
    /// [`ErrorCode::UnknownPartition`](crate::ErrorCode::UnknownPartition).
    pub async fn build(self) -> Result<Producer, Error> {
        let idempotent = self.settings.idempotent;
        let in_flight_max = if idempotent { BATCHES_IN_FLIGHT_MAX } else { 1 };
        let in_flight = self.in_flight.unwrap_or(in_flight_max);
        let setting = if idempotent { "in_flight" } else { "in_flight of a producer that is not idempotent" };
        require(setting, in_flight, 1..=in_flight_max)?;
        self.settings.check()?;
        let topic = self.client.topic(&self.topic).await?;
        if let Some(partition) = self.partition {
            require_partition(&topic, partition)?;
        }
        let options = self.client.topic_options(&topic).await?;
        let producer_id = match idempotent {
            true => Some(self.client.allocate_producer_id(self.client.timeout()).await?),
            false => None,
        };
        let settings = Settings { in_flight, ..self.settings };
        Ok(Producer::new(self.client, &topic, &options, self.partition, producer_id, settings, None))
    }
}

fn require(setting: &str, value: usize, bounds: RangeInclusive<usize>) -> Result<(), Error> {
    if bounds.contains(&value) {
        return Ok(());
    }
    let (min, max) = bounds.into_inner();
    Err(Error::InvalidArgument(format!("{setting} is {value}, but must be between {min} and {max}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_beyond_its_bounds_is_named_with_them() {
        assert_eq!(require("in_flight", 5, 1..=5), Ok(()));
        let expected = "in_flight is 6, but must be between 1 and 5";
        assert_eq!(require("in_flight", 6, 1..=5).map_err(|error| error.to_string()), Err(expected.into()));
    }
}
