//! Benchmark producers, and the maximum-throughput workload.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytesize::ByteSize;
use clap::Args;
use futures::future::try_join_all;
use quorate::{Client, Compression, Producer, ProducerRecord, Record, TopicInfo};
use quorate_cluster_config::limits::RECORD_BYTES_MAX;
use tokio::task::JoinSet;

use super::acks::{Measured, Outbox, acks};
use super::payload::Payload;
use super::report::Latencies;
use crate::args;
use crate::context::Context;
use crate::error::Failure;

/// The smallest buffer that a producer accepts.
const BUFFER_BYTES_MIN: usize = 2 * RECORD_BYTES_MAX;

/// The producer settings.
#[derive(Clone, Debug, Args)]
#[group(id = "load")]
pub(super) struct Load {
    /// The size of each record value
    #[arg(long, value_name = "SIZE", value_parser = args::size, default_value = "1024")]
    size: ByteSize,
    /// The size of a full batch, before compression
    #[arg(long, value_name = "SIZE", value_parser = args::size, default_value = "256KiB")]
    batch_size: ByteSize,
    /// How long a batch waits for more records
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "5ms")]
    linger: Duration,
    /// Maximum unacknowledged batches per partition, 1 to 5; a producer's buffer holds one more
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=5))]
    in_flight: u32,
    /// Number of concurrent producers [default: one per partition]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    producers: Option<u32>,
    /// Batch compression: none, lz4 or zstd; values are random, so batches do not shrink
    #[arg(long, value_name = "CODEC", default_value_t = Compression::None)]
    compression: Compression,
}

/// The condition that stops the producers.
#[derive(Clone, Copy, Debug)]
pub(super) enum Until {
    /// After this many messages in total.
    Messages(u64),
    /// After this time.
    Time(Duration),
}

/// The result of a workload.
#[derive(Debug)]
pub(super) struct Produced {
    pub(super) messages: u64,
    /// Bytes of all values.
    pub(super) bytes: u64,
    /// From the first send to the last acknowledgment.
    pub(super) took: Duration,
    /// From each send to its acknowledgment.
    pub(super) latencies: Latencies,
    /// All acknowledgments since the measurement began, including those of earlier records.
    pub(super) acknowledged: u64,
}

/// One producer and its share of the workload.
pub(super) struct Share {
    /// The producer's number, from 0 to `tasks - 1`.
    pub(super) task: u32,
    pub(super) tasks: u32,
    producer: Producer,
    partitions: Vec<u32>,
    payload: Payload,
    began: Instant,
    began_ms: i64,
}

impl Load {
    /// The same load with producers that send each record immediately, in its own batch; one producer by default.
    pub(super) fn one_at_a_time(&self) -> Self {
        let producers = Some(self.producers.unwrap_or(1));
        Self { linger: Duration::ZERO, producers, in_flight: 1, ..self.clone() }
    }

    /// Sets up the producers.
    pub(super) async fn shares(
        &self,
        context: &Context,
        client: &Client,
        info: &TopicInfo,
    ) -> Result<Vec<Share>, Failure> {
        let size = self.size.as_u64();
        if size >= RECORD_BYTES_MAX as u64 {
            return Err(Failure::Usage(format!(
                "--size {size} is too large, the maximum record size is {RECORD_BYTES_MAX} bytes"
            )));
        }
        let payload = Payload::new(size as usize);
        let tasks = self.producers.unwrap_or(info.config.partitions);
        let shares = (0..tasks).map(|task| {
            let payload = payload.clone();
            async move {
                let partitions = partitions_of(task, tasks, info.config.partitions);
                let producer = self.build(context, client, info, partitions.len()).await?;
                Ok(Share { task, tasks, producer, partitions, payload, began: Instant::now(), began_ms: now_ms() })
            }
        });
        try_join_all(shares).await
    }

    async fn build(
        &self,
        context: &Context,
        client: &Client,
        info: &TopicInfo,
        partitions: usize,
    ) -> Result<Producer, Failure> {
        let batch_bytes = usize::try_from(self.batch_size.as_u64()).unwrap_or(usize::MAX);
        let in_flight = self.in_flight as usize;
        let buffer = batch_bytes.saturating_mul(in_flight + 1).saturating_mul(partitions);
        let building = client
            .producer(&info.name)
            .batch_bytes(batch_bytes)
            .linger(self.linger)
            .in_flight(in_flight)
            .buffer_bytes(buffer.clamp(BUFFER_BYTES_MIN, u32::MAX as usize))
            .compression(self.compression)
            .delivery_timeout(context.timeout())
            .build();
        context.within("setting up a producer", building).await
    }

    /// Adds the number of messages and their bytes to the measured latencies.
    pub(super) fn produced(&self, measured: Measured, from: Instant) -> Produced {
        let messages = measured.latencies.len();
        let bytes = messages.saturating_mul(self.size.as_u64());
        let took = measured.took(from);
        let acknowledged = measured.acknowledged;
        Produced { messages, bytes, took, latencies: measured.latencies, acknowledged }
    }
}

impl Share {
    /// Returns the number of partitions that this producer writes to.
    pub(super) fn partitions(&self) -> usize {
        self.partitions.len()
    }

    /// Sends the producer's record `number`, counted from 0. Its latency counts from `due`. Returns false if the task
    /// that measures has stopped.
    pub(super) async fn send(
        &mut self,
        number: u64,
        now: Instant,
        due: Instant,
        outbox: &Outbox,
    ) -> Result<bool, Failure> {
        let (place, record) = self.next(number, now);
        let delivery = self.producer.send(record).await?;
        Ok(outbox.note(place, delivery, due).await)
    }

    /// Sends a record and awaits its acknowledgment.
    pub(super) async fn send_and_wait(&mut self, number: u64, now: Instant) -> Result<(), Failure> {
        let (_, record) = self.next(number, now);
        self.producer.send(record).await?.await?;
        Ok(())
    }

    /// Sends the records that still linger. Errors are reported by the deliveries.
    pub(super) async fn close(&self) {
        let _ = self.producer.close().await;
    }

    fn next(&mut self, number: u64, now: Instant) -> (usize, ProducerRecord) {
        // The list is never empty, and its length fits 32 bits.
        let place = (number % self.partitions.len().max(1) as u64) as usize;
        // Saves a second clock read per record: the timestamp follows from `now`.
        let elapsed = now.saturating_duration_since(self.began).as_millis();
        let timestamp = self.began_ms.saturating_add(i64::try_from(elapsed).unwrap_or(i64::MAX));
        let record = Record::new(self.payload.next(), timestamp);
        (place, ProducerRecord { partition: self.partitions.get(place).copied(), record })
    }
}

/// Produces as fast as acknowledgments allow, spread evenly over producers and partitions.
pub(super) async fn produce(
    context: &Context,
    client: &Client,
    info: &TopicInfo,
    until: Until,
    load: &Load,
) -> Result<Produced, Failure> {
    let shares = load.shares(context, client, info).await?;
    let began = Instant::now();
    let mut running = JoinSet::new();
    for share in shares {
        running.spawn(run(share, until, began));
    }
    Ok(load.produced(Measured::gather(running).await?, began))
}

async fn run(mut share: Share, until: Until, began: Instant) -> Result<Measured, Failure> {
    let (outbox, acks) = acks(share.partitions(), began);
    let (messages, end) = match until {
        Until::Messages(messages) => (messages_of(share.task, share.tasks, messages), None),
        Until::Time(time) => (u64::MAX, began.checked_add(time)),
    };
    let sending = async move {
        for number in 0..messages {
            let now = Instant::now();
            let over = end.is_some_and(|end| now >= end);
            if over || !share.send(number, now, now, &outbox).await? {
                break;
            }
        }
        drop(outbox);
        share.close().await;
        Ok(())
    };
    let ((), measured) = tokio::try_join!(sending, acks.measure())?;
    Ok(measured)
}

/// The partitions that task `task` of `tasks` writes to: an even share, or one partition if there are more tasks.
fn partitions_of(task: u32, tasks: u32, partitions: u32) -> Vec<u32> {
    if tasks > partitions {
        return vec![task % partitions];
    }
    (0..partitions).filter(|partition| partition % tasks == task).collect()
}

/// An even share of `messages`. The first tasks also take the remainder.
fn messages_of(task: u32, tasks: u32, messages: u64) -> u64 {
    messages / u64::from(tasks) + u64::from(u64::from(task) < messages % u64::from(tasks))
}

/// Returns the current time as a record timestamp: milliseconds since the Unix epoch.
pub(super) fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_partition_is_served_and_every_message_sent() {
        for (tasks, partitions) in [(1, 4), (3, 4), (4, 4), (9, 4), (1, 1)] {
            let mut served: Vec<_> = (0..tasks).flat_map(|task| partitions_of(task, tasks, partitions)).collect();
            served.sort_unstable();
            served.dedup();
            assert_eq!(served, (0..partitions).collect::<Vec<_>>(), "{tasks} tasks, {partitions} partitions");
            let sent: u64 = (0..tasks).map(|task| messages_of(task, tasks, 1_001)).sum();
            assert_eq!(sent, 1_001, "{tasks} tasks");
        }
    }
}
