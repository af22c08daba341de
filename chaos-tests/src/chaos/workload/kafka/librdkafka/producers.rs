//! Idempotent producers with several batches in flight. One of them crashes repeatedly.
//!
//! They use the default delivery timeout of five minutes, so no record times out during a fault. After a record has
//! timed out, librdkafka may append other records twice, regardless of what the nodes do.

use std::{ops::Range, sync::Arc, time::Duration};

use quorate_faulty_vfs::SplitMix64;
use rdkafka::{
    ClientContext, Message,
    producer::{BaseRecord, DeliveryResult, Producer, ProducerContext, ThreadedProducer},
};
use tokio::{
    task::{JoinHandle, spawn_blocking},
    time::{MissedTickBehavior, interval, timeout},
};

use super::{COMPRESSIONS, Process, config};
use crate::chaos::workload::{
    paced,
    window::{Permit, Window},
};
use crate::{
    chaos::{cluster::partitions, options::TOPICS, workload::producers::TIMESTAMP_MS},
    history::{Call, Outcome, PartitionKey, PendingOperation, Recorder, Value},
};

/// The interval at which each producer sends a burst to a partition.
const PACE: Duration = Duration::from_millis(25);
/// The maximum number of records of a burst.
const BURST_MAX: u64 = 8;
/// Small, so that several batches of a partition are in flight.
const BATCH_RECORDS: &str = "3";
/// Timeout for the last records in a healed cluster.
const FLUSH_MAX: Duration = Duration::from_secs(30);
/// The shortest and longest life of a crashing producer, in milliseconds.
const LIFE_MS: Range<u64> = 500..4_000;

/// Adds the end of each send to the history.
struct Deliveries(Arc<Recorder>);

struct Sent {
    number: u64,
    begun: PendingOperation,
    _permit: Permit,
}

impl ClientContext for Deliveries {}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = Box<Sent>;

    fn delivery(&self, result: &DeliveryResult<'_>, sent: Box<Sent>) {
        let outcome = match result {
            Ok(record) => u64::try_from(record.offset())
                .map_or_else(|_| Outcome::Info("acknowledged without an offset".to_owned()), Outcome::Ok),
            // Most errors do not say whether a try before the last one was appended.
            Err((error, _)) => Outcome::Info(error.to_string()),
        };
        self.0.end(sent.begun, Call::Send { number: sent.number, outcome });
    }
}

fn build(process: &Process, compression: &str) -> Result<ThreadedProducer<Deliveries>, String> {
    let mut config = config(process);
    config.set("enable.idempotence", "true").set("acks", "all");
    config.set("linger.ms", "1").set("batch.num.messages", BATCH_RECORDS);
    config.set("compression.type", compression);
    config.create_with_context(Deliveries(Arc::clone(&process.recorder))).map_err(|error| error.to_string())
}

pub(super) fn start(mut process: Process, compression: &str) -> Result<JoinHandle<()>, String> {
    let producer = build(&process, compression)?;
    Ok(tokio::spawn(async move {
        produce(&mut process, &producer).await;
        let flushed = spawn_blocking(move || producer.flush(FLUSH_MAX)).await;
        if !matches!(flushed, Ok(Ok(()))) {
            let number = process.number;
            process
                .defects
                .add(format!("records of Kafka producer {number} had no outcome {FLUSH_MAX:?} after the last send"));
        }
    }))
}

/// Runs producers one after the other, each with a new number, and ends each after a while without waiting for its
/// records.
pub(super) fn start_crashing(process: Process) -> JoinHandle<()> {
    tokio::spawn(async move {
        let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
        for number in process.number.. {
            let mut client = Process { number, ..process.clone() };
            let producer = match build(&client, COMPRESSIONS[0]) {
                Ok(producer) => producer,
                Err(why) => return process.defects.add(format!("a Kafka producer cannot be started: {why}")),
            };
            let life = Duration::from_millis(LIFE_MS.start + random.below(LIFE_MS.end - LIFE_MS.start));
            let stopped = timeout(life, produce(&mut client, &producer)).await;
            // It waits for the threads of the client.
            let _ = spawn_blocking(move || drop(producer)).await;
            process.recorder.give_up(number);
            if stopped.is_ok() {
                return;
            }
        }
    })
}

/// Sends records until the process is told to stop.
async fn produce(process: &mut Process, producer: &ThreadedProducer<Deliveries>) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    let mut pace = interval(paced(PACE));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let partitions: Vec<PartitionKey> = partitions().collect();
    let mut window = Window::new();
    let mut number = 0;
    // In turn: the checks expect writes to every partition within a timeout, which a random choice may not provide.
    for &partition in partitions.iter().cycle().skip(random.below(partitions.len() as u64) as usize) {
        tokio::select! {
            _ = pace.tick() => {}
            _ = process.stopped.changed() => return,
        }
        if let Some((_, why)) = producer.client().fatal_error() {
            return process.defects.add(format!("Kafka producer {} had a fatal error: {why}", process.number));
        }
        let Some(permit) = window.try_acquire(partition, &process.recorder) else { continue };
        for _ in 0..=random.below(BURST_MAX) {
            send(process, producer, partition, number, permit.clone());
            number += 1;
        }
    }
}

fn send(
    process: &Process,
    producer: &ThreadedProducer<Deliveries>,
    partition: PartitionKey,
    number: u64,
    permit: Permit,
) {
    let call = |outcome| Call::Send { number, outcome };
    let begun = process.recorder.begin(process.number, partition, call(Outcome::unseen()));
    let value = Value { process: process.number, number }.encode();
    let (topic, _) = TOPICS[partition.topic as usize];
    let record = BaseRecord::<(), [u8], _>::with_opaque_to(topic, Box::new(Sent { number, begun, _permit: permit }));
    let record = record.partition(partition.index.cast_signed()).payload(&value[..]).timestamp(TIMESTAMP_MS);
    // The client has not taken the record, for example because too many wait.
    if let Err((error, record)) = producer.send(record) {
        process.recorder.end(record.delivery_opaque.begun, call(Outcome::Fail(error.to_string())));
    }
}
