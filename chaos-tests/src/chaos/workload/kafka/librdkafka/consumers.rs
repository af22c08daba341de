//! Consumers that read all partitions of a topic by assignment, starting at the first record, and occasionally seek
//! back.

use quorate_faulty_vfs::SplitMix64;
use rdkafka::{
    Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    error::KafkaResult,
};
use tokio::task::{JoinHandle, spawn_blocking};

use super::{Process, TIMEOUT, config, reader::Reader};
use crate::{
    chaos::{options::TOPICS, workload::partitions_of},
    history::{Call, PartitionKey},
};

/// One in this many polls is followed by a seek back.
const SEEK_ONCE_IN: u64 = 100;
/// The longest seek back, in records.
const SEEK_RECORDS_MAX: u64 = 500;

pub(super) fn start(process: Process, topic: u32) -> Result<JoinHandle<()>, String> {
    let consumer = build(&process, topic).map_err(|error| error.to_string())?;
    Ok(spawn_blocking(move || consume(&process, &consumer, topic)))
}

fn build(process: &Process, topic: u32) -> KafkaResult<BaseConsumer> {
    let mut config = config(process);
    // The client requires a group id even if it commits nothing.
    config.set("group.id", format!("alone-{}", process.number)).set("enable.auto.commit", "false");
    config.set("auto.offset.reset", "earliest").set("check.crcs", "true");
    let consumer: BaseConsumer = config.create()?;
    let mut assignment = TopicPartitionList::new();
    for partition in partitions_of(topic) {
        let (name, _) = TOPICS[topic as usize];
        assignment.add_partition_offset(name, partition.index.cast_signed(), Offset::Offset(0))?;
    }
    consumer.assign(&assignment)?;
    Ok(consumer)
}

fn consume(process: &Process, consumer: &BaseConsumer, topic: u32) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    let partitions: Vec<PartitionKey> = partitions_of(topic).collect();
    let mut reader = Reader::default();
    reader.next.extend(partitions.iter().map(|partition| (*partition, 0)));
    for partition in &partitions {
        process.recorder.record(process.number, *partition, process.recorder.now_ns(), Call::Seek { offset: 0 });
    }
    while !process.is_stopped() {
        reader.poll(process, consumer);
        if random.chance(1, SEEK_ONCE_IN) {
            let partition = partitions[random.below(partitions.len() as u64) as usize];
            let next = reader.next.get(&partition).copied().unwrap_or_default();
            let offset = next.saturating_sub(random.below(SEEK_RECORDS_MAX));
            seek(process, consumer, partition, offset);
            reader.next.insert(partition, offset);
        }
    }
}

/// Changes the position. A try that timed out may still take effect, so there are more until one succeeds.
fn seek(process: &Process, consumer: &BaseConsumer, partition: PartitionKey, offset: u64) {
    let invoked_ns = process.recorder.now_ns();
    let (name, _) = TOPICS[partition.topic as usize];
    let to = Offset::Offset(offset.cast_signed());
    while let Err(error) = consumer.seek(name, partition.index.cast_signed(), to, TIMEOUT) {
        tracing::debug!(consumer = process.number, %error, "a seek failed");
        if process.is_stopped() {
            return;
        }
    }
    process.recorder.record(process.number, partition, invoked_ns, Call::Seek { offset });
}
