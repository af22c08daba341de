//! Producers: idempotent ones with several batches in flight, some of which crash repeatedly, and non-idempotent ones.

use std::{ops::Range, time::Duration};

use quorate::{Delivery, ProduceError, Producer, ProducerRecord, Record, RecordMetadata};
use quorate_faulty_vfs::SplitMix64;
use tokio::{
    task::{JoinHandle, JoinSet},
    time::{MissedTickBehavior, interval, timeout},
};

use super::{Process, TIMEOUT, crashable::CrashableClient, paced, window::Window};
use crate::{
    chaos::{
        cluster::{connect, partitions, topic_name},
        nemesis::trim,
        options::{TOPICS, TRIMMED},
    },
    history::{Call, Outcome, PartitionKey, Value},
};

/// One producer for each timeout. The first gives up during many faults, the last during none.
pub(super) const DELIVERY_TIMEOUTS: [Duration; 3] =
    [Duration::from_millis(1_500), Duration::from_secs(5), Duration::from_secs(30)];

/// The interval at which each idempotent producer sends a burst to a partition.
const PACE: Duration = Duration::from_millis(8);
/// The same for plain producers. They have only one batch per partition in flight, so more would wait.
const PLAIN_PACE: Duration = Duration::from_millis(40);
/// The maximum number of records of a burst.
const BURST_MAX: u64 = 8;
/// Small, so that several batches of a partition are in flight.
const BATCH_BYTES: usize = 600;
const LINGER: Duration = Duration::from_millis(1);
/// The time by which a delivery may exceed the producer's own timeout.
const GRACE: Duration = Duration::from_secs(10);
/// An arbitrary timestamp.
pub(super) const TIMESTAMP_MS: i64 = 1_700_000_000_000;
/// The shortest and longest life of a crashing producer, in milliseconds.
const LIFE_MS: Range<u64> = 500..4_000;

/// The bulk producer: its interval, the maximum number of records of its bursts, and the size of its batches.
const BULK_PACE: Duration = Duration::from_millis(20);
const BULK_BURST_MAX: u64 = 100;
const BULK_BATCH_BYTES: usize = 64 << 10;
/// The interval at which the trimming producer deletes records, and their share.
const TRIM_INTERVAL: Duration = Duration::from_secs(2);
const TRIM_PERCENT: u64 = 50;

/// The records that a producer sends.
#[derive(Clone, Copy)]
enum Load {
    /// Short bursts at this interval, to all partitions.
    Mixed(Duration),
    /// Long bursts of long records to one partition of each topic.
    Bulk,
    /// The same bursts to a single partition.
    BulkTo(PartitionKey),
}

/// Starts a producer that fills segments quickly with few requests.
pub(super) async fn start_bulk(process: Process) -> Result<JoinHandle<()>, String> {
    let [.., delivery_timeout] = DELIVERY_TIMEOUTS;
    let producers = build_with(&process, true, delivery_timeout, BULK_BATCH_BYTES).await?;
    Ok(tokio::spawn(produce(process, producers, delivery_timeout, Load::Bulk)))
}

/// Starts a bulk producer that also deletes old records, as retention would, so that the logs recycle their files
/// during the faults.
pub(super) async fn start_trimming(mut process: Process) -> Result<[JoinHandle<()>; 2], String> {
    let [.., delivery_timeout] = DELIVERY_TIMEOUTS;
    let partition = PartitionKey { topic: TRIMMED, index: 0 };
    let producers = build_with(&process, true, delivery_timeout, BULK_BATCH_BYTES).await?;
    let admin = connect(&process.servers, TIMEOUT).await?;
    let producing = tokio::spawn(produce(process.clone(), producers, delivery_timeout, Load::BulkTo(partition)));
    let trimming = tokio::spawn(async move {
        while process.pause(TRIM_INTERVAL).await {
            if let Err(why) = trim(&admin, &process.recorder, partition, TRIM_PERCENT).await {
                tracing::debug!(why, "a trim failed");
            }
        }
    });
    Ok([producing, trimming])
}

pub(super) async fn start(
    process: Process,
    idempotent: bool,
    delivery_timeout: Duration,
) -> Result<JoinHandle<()>, String> {
    let producers = build(&process, idempotent, delivery_timeout).await?;
    let pace = if idempotent { PACE } else { PLAIN_PACE };
    Ok(tokio::spawn(produce(process, producers, delivery_timeout, Load::Mixed(pace))))
}

/// Runs producers one after the other, each with a new number, and kills each after a while.
pub(super) fn start_crashing(process: Process, delivery_timeout: Duration) -> JoinHandle<()> {
    tokio::spawn(async move {
        let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
        let mut stopped = process.stopped.clone();
        for number in process.number.. {
            let client = Process { number, ..process.clone() };
            let running = CrashableClient::run(async move {
                match build(&client, true, delivery_timeout).await {
                    Ok(producers) => produce(client, producers, delivery_timeout, Load::Mixed(PACE)).await,
                    Err(error) => tracing::debug!(error, "a producer could not be built"),
                }
            });
            let life = Duration::from_millis(LIFE_MS.start + random.below(LIFE_MS.end - LIFE_MS.start));
            let ended = timeout(life, stopped.changed()).await;
            match running {
                Ok(running) => running.kill().await,
                Err(error) => process.defects.add(format!("a client cannot be started: {error}")),
            }
            process.recorder.give_up(number);
            if ended.is_ok() {
                return;
            }
        }
    })
}

/// Builds one producer for each topic.
pub(super) async fn build(
    process: &Process,
    idempotent: bool,
    delivery_timeout: Duration,
) -> Result<Vec<Producer>, String> {
    build_with(process, idempotent, delivery_timeout, BATCH_BYTES).await
}

async fn build_with(
    process: &Process,
    idempotent: bool,
    delivery_timeout: Duration,
    batch_bytes: usize,
) -> Result<Vec<Producer>, String> {
    let client = connect(&process.servers, TIMEOUT).await?;
    let mut producers = Vec::new();
    for topic in 0..TOPICS.len() as u32 {
        let builder =
            client.producer(&topic_name(topic)?).idempotent(idempotent).linger(LINGER).batch_bytes(batch_bytes);
        let built = builder.delivery_timeout(delivery_timeout).build().await;
        producers.push(built.map_err(|error| error.to_string())?);
    }
    Ok(producers)
}

async fn produce(mut process: Process, producers: Vec<Producer>, delivery_timeout: Duration, load: Load) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    let (pace, burst_max, partitions): (_, _, Vec<PartitionKey>) = match load {
        Load::Mixed(pace) => (pace, BURST_MAX, partitions().collect()),
        Load::Bulk => (BULK_PACE, BULK_BURST_MAX, partitions().filter(|partition| partition.index == 0).collect()),
        Load::BulkTo(partition) => (BULK_PACE / 2, BULK_BURST_MAX, vec![partition]),
    };
    let mut pace = interval(paced(pace));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut deliveries = JoinSet::new();
    let mut window = Window::new();
    let mut number = 0;
    // In turn, so that even a slow producer soon writes to every partition.
    for &partition in partitions.iter().cycle().skip(random.below(partitions.len() as u64) as usize) {
        tokio::select! {
            _ = pace.tick() => {}
            _ = process.stopped.changed() => break,
        }
        while deliveries.try_join_next().is_some() {}
        let Some(permit) = window.try_acquire(partition, &process.recorder) else { continue };
        for _ in 0..=random.below(burst_max) {
            let value = match load {
                Load::Mixed(_) => Value { process: process.number, number },
                Load::Bulk | Load::BulkTo(_) => Value::long(process.number, number),
            };
            number += 1;
            let record = Record::new(value.encode(), TIMESTAMP_MS);
            let record = ProducerRecord { partition: Some(partition.index), record };
            let call = move |outcome| Call::Send { number: value.number, outcome };
            let begun = process.recorder.begin(process.number, partition, call(Outcome::unseen()));
            let sent = producers[partition.topic as usize].send(record).await;
            let process = process.clone();
            let permit = permit.clone();
            deliveries.spawn(async move {
                let outcome = observe(&process, value, sent, delivery_timeout + GRACE).await;
                process.recorder.end(begun, call(outcome));
                drop(permit);
            });
        }
    }
    for producer in &producers {
        // Each delivery reports its own outcome, within a time limit.
        let _ = timeout(delivery_timeout + GRACE, producer.close()).await;
    }
    while let Some(ended) = deliveries.join_next().await {
        if let Err(error) = ended {
            process.defects.add(format!("a delivery task of producer {} failed: {error}", process.number));
        }
    }
}

async fn observe(
    process: &Process,
    value: Value,
    sent: Result<Delivery, ProduceError>,
    within: Duration,
) -> Outcome<u64> {
    let ended = match sent {
        Ok(delivery) => timeout(within, delivery).await,
        Err(error) => Ok(Err(error)),
    };
    match ended {
        Ok(ended) => outcome(ended),
        Err(_) => {
            process
                .defects
                .add(format!("{value} had no outcome {within:?} after it was sent, which exceeds its timeout"));
            Outcome::Info("the producer never reported an outcome".to_owned())
        }
    }
}

/// The outcome of a write. A timeout is unknown, unless the client guarantees that nothing was appended. In that case
/// the record must never be read.
pub(in crate::chaos) fn outcome(ended: Result<RecordMetadata, ProduceError>) -> Outcome<u64> {
    match ended {
        Ok(metadata) => Outcome::Ok(metadata.offset),
        Err(error) if error.has_no_side_effects() => Outcome::Fail(error.to_string()),
        Err(error) => Outcome::Info(error.to_string()),
    }
}
