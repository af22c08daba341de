//! Conditional writers. A record is appended only if it gets the end offset that its writer has read.

use std::time::Duration;

use quorate::{Client, OffsetQuery, Producer, Record};
use quorate_faulty_vfs::SplitMix64;
use tokio::{
    task::JoinHandle,
    time::{MissedTickBehavior, interval},
};

use super::{
    Process, TIMEOUT, paced,
    producers::{self, TIMESTAMP_MS},
    window::CALM,
};
use crate::{
    chaos::cluster::{connect, partitions, topic_name},
    history::{Call, Outcome, PartitionKey, Value},
};

const PACE: Duration = Duration::from_millis(25);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn start(process: Process) -> Result<JoinHandle<()>, String> {
    let client = connect(&process.servers, TIMEOUT).await?;
    let producers = producers::build(&process, true, DELIVERY_TIMEOUT).await?;
    Ok(tokio::spawn(append(process, client, producers)))
}

async fn append(mut process: Process, client: Client, producers: Vec<Producer>) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    let mut pace = interval(paced(PACE));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let partitions: Vec<PartitionKey> = partitions().collect();
    let mut losses = 0;
    for number in 0.. {
        tokio::select! {
            _ = pace.tick() => {}
            _ = process.stopped.changed() => return,
        }
        let chosen = partitions[random.below(partitions.len() as u64) as usize];
        let partition = if losses % 2 == 1 { CALM } else { chosen };
        let Ok(topic) = topic_name(partition.topic) else { return };
        let invoked_ns = process.recorder.now_ns();
        let expected = match client.offset(&topic, partition.index, OffsetQuery::Last).await {
            Ok(expected) => expected,
            Err(error) => {
                tracing::debug!(%error, "a writer cannot read the end offset of a partition");
                continue;
            }
        };
        let looked = Call::EndOffset { outcome: Outcome::Ok(expected) };
        process.recorder.record(process.number, partition, invoked_ns, looked);
        let value = Value { process: process.number, number };
        let record = [Record::new(value.encode(), TIMESTAMP_MS)];
        let call = |outcome| Call::Append { number, expected, outcome };
        let begun = process.recorder.begin(process.number, partition, call(Outcome::unseen()));
        let producer = &producers[partition.topic as usize];
        let outcome = producers::outcome(producer.send_batch_at(partition.index, expected, &record).await);
        losses = if matches!(outcome, Outcome::Ok(_)) { 0 } else { losses + 1 };
        process.recorder.end(begun, call(outcome));
    }
}
