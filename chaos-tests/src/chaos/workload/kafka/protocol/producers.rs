//! Idempotent producers with several batches in flight. One of them crashes repeatedly, and one retries late.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use kafka_protocol::{
    ResponseError,
    messages::{
        InitProducerIdRequest, ProduceRequest, ProduceResponse,
        produce_request::{PartitionProduceData, TopicProduceData},
    },
    records::Compression,
};
use quorate_faulty_vfs::SplitMix64;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::{
    BACKOFF,
    batches::Batches,
    error::{Error, check},
    report,
    router::Router,
    topics,
};
use crate::{
    chaos::{
        cluster::partitions,
        workload::{Process, paced},
    },
    history::PartitionKey,
};

/// The settings of a producer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    compression: Compression,
    delivery_timeout: Duration,
}
/// The producers that live as long as the run. The first gives up during many faults, the second during few.
pub(super) const LASTING: [Settings; super::super::COMPRESSIONS.len()] = [
    Settings { compression: Compression::None, delivery_timeout: Duration::from_secs(4) },
    Settings { compression: Compression::Lz4, delivery_timeout: Duration::from_secs(30) },
];
const CRASHING: Settings = Settings { compression: Compression::None, delivery_timeout: Duration::from_secs(10) };
const STALLING: Settings = Settings { compression: Compression::None, delivery_timeout: Duration::from_secs(60) };
/// The longest time between the loss of a response and the retry, for the stalling producer.
const STALL_MS_MAX: u64 = 10_000;

/// The interval at which each producer sends a burst to the next few partitions.
const PACE: Duration = Duration::from_millis(40);
const BURST_PARTITIONS: usize = 3;
/// The maximum number of batches of a burst for each partition, and of records of a batch.
const BURST_BATCHES_MAX: u64 = 3;
const BATCH_RECORDS_MAX: u64 = 3;
/// The time that a leader may wait for replication. It is below the request timeout.
const REPLICATION_TIMEOUT_MS: i32 = 2_000;
/// The shortest and longest life of a crashing producer, in milliseconds.
const LIFE_MS: Range<u64> = 1_000..10_000;

/// Sends records until the process is told to stop and every record has an outcome.
pub(super) async fn run(process: Process, settings: Settings) {
    report(&process, "producer", produce(&process, settings, false).await);
}

/// Like [`run`], but often discards responses and retries seconds later, as a paused application does. By then, a
/// restarted replica may know the batches only from a checkpoint.
pub(super) async fn run_stalling(process: Process) {
    report(&process, "producer", produce(&process, STALLING, true).await);
}

/// Runs producers one after the other, each with a new number, and ends each without waiting for its records.
pub(super) async fn run_crashing(process: Process) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    for number in process.number.. {
        let life = Duration::from_millis(LIFE_MS.start + random.below(LIFE_MS.end - LIFE_MS.start));
        let ended = timeout(life, run(Process { number, ..process.clone() }, CRASHING)).await;
        process.recorder.give_up(number);
        if ended.is_ok() || process.is_stopped() {
            return;
        }
    }
}

async fn produce(process: &Process, settings: Settings, stalls: bool) -> Result<(), Error> {
    let Settings { compression, delivery_timeout } = settings;
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    let mut router = Router::new(process);
    let Some(id) = producer_id(process, &mut router).await? else { return Ok(()) };
    let mut producer =
        Producer { process, id, compression, delivery_timeout, router, batches: BTreeMap::new(), next_number: 0 };
    let partitions: Vec<PartitionKey> = partitions().collect();
    let mut partitions = partitions.iter().cycle().skip(random.below(partitions.len() as u64) as usize);
    let mut pace = interval(paced(PACE));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !process.is_stopped() || !producer.batches.values().all(Batches::is_empty) {
        tokio::select! {
            biased;
            responses = producer.router.receive() => match responses? {
                lost if stalls && !lost.is_empty() && !process.is_stopped() && random.chance(1, 2) => {
                    let stall = Duration::from_millis(random.below(STALL_MS_MAX));
                    drop(timeout(stall, process.stopped.clone().changed()).await);
                }
                responses => producer.complete(responses)?,
            },
            _ = pace.tick() => if !process.is_stopped() {
                for partition in partitions.by_ref().take(BURST_PARTITIONS) {
                    producer.enqueue(*partition, &mut random);
                }
            }
        }
        producer.send()?;
    }
    Ok(())
}

/// Requests a producer ID until there is one, or until the process is told to stop.
async fn producer_id(process: &Process, router: &mut Router<ProduceRequest>) -> Result<Option<i64>, Error> {
    while !process.is_stopped() {
        let broker = router.any_broker();
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let response = router.connections.call(&broker, request).await;
        match response.and_then(|response| check(response.error_code).map(|()| response.producer_id.0)) {
            Ok(id) => return Ok(Some(id)),
            Err(error) => error.retriable()?,
        }
        sleep(BACKOFF).await;
    }
    Ok(None)
}

struct Producer<'a> {
    process: &'a Process,
    id: i64,
    compression: Compression,
    delivery_timeout: Duration,
    router: Router<ProduceRequest>,
    batches: BTreeMap<PartitionKey, Batches>,
    next_number: u64,
}

impl Producer<'_> {
    /// Adds some batches for a partition.
    fn enqueue(&mut self, partition: PartitionKey, random: &mut SplitMix64) {
        let batches = self.batches.entry(partition).or_default();
        for _ in 0..=random.below(BURST_BATCHES_MAX) {
            let numbers = self.next_number..self.next_number + 1 + random.below(BATCH_RECORDS_MAX);
            self.next_number = numbers.end;
            batches.push(self.process, partition, numbers, Instant::now() + self.delivery_timeout);
        }
    }

    /// Sends the waiting batches to the leaders that have no requests in flight.
    fn send(&mut self) -> Result<(), Error> {
        let mut waiting = Vec::new();
        for (partition, batches) in self.batches.iter_mut().filter(|(key, _)| !self.router.is_in_flight(**key)) {
            batches.expire(self.process);
            waiting.extend((!batches.is_empty()).then_some(*partition));
        }
        self.router.send(waiting, Duration::ZERO, |partitions| {
            // A request has at most one batch for each partition.
            let mut requests: BTreeMap<usize, Vec<_>> = BTreeMap::new();
            for partition in partitions {
                let batches = self.batches.entry(*partition).or_default();
                for (at, batch) in batches.encode(self.process, self.id, self.compression)?.into_iter().enumerate() {
                    let data = PartitionProduceData::default().with_index(partition.index.cast_signed());
                    requests.entry(at).or_default().push((*partition, data.with_records(Some(batch))));
                }
            }
            let topic = |name, data| TopicProduceData::default().with_name(name).with_partition_data(data);
            let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(REPLICATION_TIMEOUT_MS);
            let request = |data| request.clone().with_topic_data(topics::by_topic(data, topic));
            Ok(requests.into_values().map(request).collect())
        })
    }

    /// Handles the responses to the requests that were sent to one leader together.
    fn complete(&mut self, responses: Vec<ProduceResponse>) -> Result<(), Error> {
        let mut rejected: BTreeMap<PartitionKey, usize> = BTreeMap::new();
        for topic in responses.iter().flat_map(|response| &response.responses) {
            for response in &topic.partition_responses {
                let partition = topics::key(&topic.name, response.index)?;
                let batches = self.batches.entry(partition).or_default();
                let rejected = rejected.entry(partition).or_default();
                let Err(error) = check(response.error_code) else {
                    batches.acknowledge(self.process, *rejected, response.base_offset)?;
                    continue;
                };
                // Only the rejection of an earlier batch explains a gap in the sequence.
                if *rejected == 0 || !matches!(error, Error::Response(ResponseError::OutOfOrderSequenceNumber)) {
                    let message = response.error_message.as_deref().unwrap_or_default();
                    let explained = |error| Error::Protocol(format!("{partition}: {error}: {message}"));
                    self.router.retry(partition, error).map_err(explained)?;
                }
                *rejected += 1;
            }
        }
        Ok(())
    }
}
