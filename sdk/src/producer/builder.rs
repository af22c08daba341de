//! Settings of a producer.

use std::{ops::RangeInclusive, time::Duration};

use quorate_cluster_config::{
    PartitionIndex, TopicName,
    limits::{BATCH_BYTES_MAX, BATCHES_IN_FLIGHT_MAX, DELIVERY_TIMEOUT_MAX, RECORD_BYTES_MAX},
};
use quorate_record::Compression;

use super::{accumulator::Batching, handle::Producer};
use crate::{admin::require_partition, client::Client, error::Error, time::bounded};

/// Room for the batch and record overhead around one largest record.
const BUFFER_BYTES_MIN: usize = 2 * RECORD_BYTES_MAX;
/// The most permits that a semaphore gives out at once.
const BUFFER_BYTES_MAX: usize = u32::MAX as usize;

/// Settings of a [`Producer`].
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
pub(super) struct Settings {
    pub(super) batching: Batching,
    /// Whether batches carry sequences, by which the partition recognises a retry.
    pub(super) idempotent: bool,
    pub(super) in_flight: usize,
    pub(super) buffer_bytes: usize,
    pub(super) delivery_timeout: Duration,
    /// Whether the producer stops at the first failure.
    pub(super) stop_at_failure: bool,
}

impl ProducerBuilder {
    pub(crate) fn new(client: Client, topic: TopicName) -> Self {
        let batching =
            Batching { batch_bytes: 256 * 1024, linger: Duration::from_millis(5), compression: Compression::None };
        let settings = Settings {
            batching,
            idempotent: true,
            in_flight: BATCHES_IN_FLIGHT_MAX,
            buffer_bytes: 32 * 1024 * 1024,
            delivery_timeout: Duration::from_secs(30),
            stop_at_failure: false,
        };
        Self { client, topic, settings, partition: None, in_flight: None }
    }

    /// How long a batch waits for more records after its first. Default 5 ms. Full and flushed batches do not wait. If
    /// the linger is not below the delivery timeout, a batch that is neither full nor flushed fails unsent.
    pub fn linger(mut self, linger: Duration) -> Self {
        self.settings.batching.linger = bounded(linger);
        self
    }

    /// The size of a full batch before compression, in bytes. Default 256 KiB, at most `BATCH_BYTES_MAX`. A larger
    /// record gets a batch of its own.
    pub fn batch_bytes(mut self, bytes: usize) -> Self {
        self.settings.batching.batch_bytes = bytes;
        self
    }

    /// The compression of batches. Default none.
    pub fn compression(mut self, compression: Compression) -> Self {
        self.settings.batching.compression = compression;
        self
    }

    /// How many batches per partition may be in flight at once, 1 to 5. Default 5. Records stay in order with any
    /// value. Without [`idempotent`](Self::idempotent) it is always 1.
    pub fn in_flight(mut self, batches: usize) -> Self {
        self.in_flight = Some(batches);
        self
    }

    /// Whether the partition recognises a batch that is sent again. Default true.
    ///
    /// Turn this off for records that may be lost, from very many clients that each send little. The producer then
    /// needs no id, and no entry in the limited table of producers that a partition remembers. A batch is sent again
    /// only if it was certainly not appended, so it is appended at most once. If the answer to a batch is lost, its
    /// records fail with [`ProduceError::AnswerLost`](crate::ProduceError::AnswerLost), and the next batches follow. An
    /// answer is awaited for a third of the delivery timeout, at least 250 ms and at most 4 s.
    pub fn idempotent(mut self, idempotent: bool) -> Self {
        self.settings.idempotent = idempotent;
        self
    }

    /// The size of the buffer for records that are not acknowledged yet, in bytes. Default 32 MiB, at least 2 MiB.
    pub fn buffer_bytes(mut self, bytes: usize) -> Self {
        self.settings.buffer_bytes = bytes;
        self
    }

    /// How long a record may take from the buffer to its acknowledgement, retries included, and how long `send` waits
    /// for room in the buffer. Default 30 s. At most 30 min, because a partition may forget a producer that was idle
    /// for so long, and then append a retried batch twice. No maximum without [`idempotent`](Self::idempotent).
    pub fn delivery_timeout(mut self, timeout: Duration) -> Self {
        self.settings.delivery_timeout = bounded(timeout);
        self
    }

    /// Whether the producer stops once a record has failed for good. Default false.
    ///
    /// All buffered and later records then fail with
    /// [`ProduceError::EarlierBatchFailed`](crate::ProduceError::EarlierBatchFailed). So a partition has all records
    /// before its first failed record and none after it: a program that continues there leaves no gap and repeats
    /// nothing. Batches in flight to other partitions may still be appended.
    pub fn stop_at_failure(mut self, stop: bool) -> Self {
        self.settings.stop_at_failure = stop;
        self
    }

    /// Sends every record that names no partition to this one. Default none: records are spread by key.
    pub fn partition(mut self, partition: Option<PartitionIndex>) -> Self {
        self.partition = partition;
        self
    }

    /// Looks the topic up and, if the producer is idempotent, gets a producer id.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] for a setting beyond its bounds; [`Error::Refused`] with
    /// [`ErrorCode::UnknownTopic`](crate::ErrorCode::UnknownTopic) or
    /// [`ErrorCode::UnknownPartition`](crate::ErrorCode::UnknownPartition).
    pub async fn build(self) -> Result<Producer, Error> {
        let Settings { batching, idempotent, buffer_bytes, delivery_timeout, .. } = self.settings;
        let in_flight_max = if idempotent { BATCHES_IN_FLIGHT_MAX } else { 1 };
        let in_flight = self.in_flight.unwrap_or(in_flight_max);
        let setting = if idempotent { "in_flight" } else { "in_flight of a producer that is not idempotent" };
        require(setting, in_flight, 1..=in_flight_max)?;
        require("batch_bytes", batching.batch_bytes, 1..=BATCH_BYTES_MAX)?;
        require("buffer_bytes", buffer_bytes, BUFFER_BYTES_MIN..=BUFFER_BYTES_MAX)?;
        if idempotent && delivery_timeout > DELIVERY_TIMEOUT_MAX {
            return Err(Error::InvalidArgument(format!(
                "delivery_timeout is {delivery_timeout:?}, but must be at most {DELIVERY_TIMEOUT_MAX:?}: after that, a partition may expire the producer's state and append a retried batch twice; lower it, or set idempotent(false)"
            )));
        }
        let topic = self.client.topic(&self.topic).await?;
        if let Some(partition) = self.partition {
            require_partition(&topic, partition)?;
        }
        let producer_id = match idempotent {
            true => Some(self.client.allocate_producer_id(self.client.timeout()).await?),
            false => None,
        };
        let settings = Settings { in_flight, ..self.settings };
        Ok(Producer::new(self.client, &topic, self.partition, producer_id, settings))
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
        let expected = "in_flight is 6, but must lie within 1..=5";
        assert_eq!(require("in_flight", 6, 1..=5).map_err(|error| error.to_string()), Err(expected.into()));
    }
}
