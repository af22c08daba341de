//! Members of a consumer group that join, commit, leave and are killed.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use quorate_faulty_vfs::SplitMix64;
use rdkafka::{
    ClientContext, Offset, TopicPartitionList,
    consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance},
    error::KafkaResult,
};
use tokio::task::{JoinHandle, spawn_blocking};

use super::{GROUP, Process, TIMEOUT, config, partition_key, reader::Reader};
use crate::{
    chaos::options::TOPICS,
    history::{Call, Outcome, PartitionKey},
};

const SESSION_TIMEOUT_MS: &str = "3000";
const HEARTBEAT_MS: &str = "500";
/// The time that the others wait for a member that does not join again.
const POLL_INTERVAL_MAX_MS: &str = "10000";
/// The shortest and longest life of a member, in milliseconds.
const LIFE_MS: Range<u64> = 4_000..15_000;
/// A member commits after one in this many polls, and when there is nothing more to read.
const COMMIT_ONCE_IN: u64 = 4;
/// How often a member that is closing checks whether it has finished.
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Changes of a member's assignment, with their times: the new partitions, or `None` if it has lost them.
#[derive(Default)]
struct Changes(Mutex<Vec<(Instant, Option<Vec<PartitionKey>>)>>);

impl Changes {
    fn take(&self) -> Vec<(Instant, Option<Vec<PartitionKey>>)> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl ClientContext for Changes {}

impl ConsumerContext for Changes {
    /// It is called by a poll, before the member asks where to begin.
    fn pre_rebalance(&self, _: &BaseConsumer<Self>, rebalance: &Rebalance<'_>) {
        let change = match rebalance {
            Rebalance::Assign(assigned) => {
                Some(assigned.elements().iter().filter_map(|of| partition_key(of.topic(), of.partition())).collect())
            }
            Rebalance::Revoke(_) => None,
            Rebalance::Error(error) => return tracing::debug!(%error, "a rebalance failed"),
        };
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push((Instant::now(), change));
    }
}

/// Runs members one after the other, each with a new number.
pub(super) fn start(process: Process, place: u32) -> JoinHandle<()> {
    spawn_blocking(move || {
        let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
        for number in process.number.. {
            let process = Process { number, ..process.clone() };
            let life = Duration::from_millis(LIFE_MS.start + random.below(LIFE_MS.end - LIFE_MS.start));
            // A static member does not leave the group when it exits. So to the group it is as if it were killed, and
            // the next one may come back in its place.
            let instance = random.chance(1, 2).then(|| format!("member-{place}"));
            let consumer = match join(&process, instance.as_deref()) {
                Ok(consumer) => consumer,
                Err(error) => return process.defects.add(format!("a Kafka consumer cannot be started: {error}")),
            };
            live(&process, &consumer, instance.is_some(), Instant::now() + life);
            close(consumer);
            if process.is_stopped() {
                return;
            }
        }
    })
}

fn join(process: &Process, instance: Option<&str>) -> KafkaResult<BaseConsumer<Changes>> {
    let mut config = config(process);
    config.set("group.id", GROUP.name).set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
    config.set("session.timeout.ms", SESSION_TIMEOUT_MS).set("heartbeat.interval.ms", HEARTBEAT_MS);
    config.set("max.poll.interval.ms", POLL_INTERVAL_MAX_MS);
    if let Some(instance) = instance {
        config.set("group.instance.id", instance);
    }
    let consumer: BaseConsumer<Changes> = config.create_with_context(Changes::default())?;
    consumer.subscribe(&TOPICS.map(|(name, _)| name))?;
    Ok(consumer)
}

fn live(process: &Process, consumer: &BaseConsumer<Changes>, is_killed: bool, until: Instant) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    let mut reader = Reader::default();
    // The next offset of each partition of which records were read since the last commit.
    let mut read: BTreeMap<PartitionKey, u64> = BTreeMap::new();
    while Instant::now() < until && !process.is_stopped() {
        let partitions = reader.poll(process, consumer);
        if reader.has_given_up {
            return;
        }
        read.extend(partitions.iter().filter_map(|partition| Some((*partition, *reader.next.get(partition)?))));
        for (at, assigned) in consumer.context().take() {
            reader = Reader::default();
            read = BTreeMap::new();
            let now_ns = process.recorder.now_ns();
            let invoked_ns = now_ns.saturating_sub(u64::try_from(at.elapsed().as_nanos()).unwrap_or(u64::MAX));
            for partition in assigned.into_iter().flatten() {
                process.recorder.record(process.number, partition, invoked_ns, Call::Assigned { group: GROUP.number });
            }
        }
        if partitions.is_empty() || random.chance(1, COMMIT_ONCE_IN) {
            commit(process, consumer, &mut read);
        }
    }
    if !is_killed {
        commit(process, consumer, &mut read);
    }
}

/// Closes the consumer, and waits until it has no more requests for the cluster. If that never happens, the workload
/// reports a member that does not stop.
///
/// Dropping the consumer is not enough. A poll during the close may handle a rebalance event, and librdkafka never
/// returns from the assignment call if the close ends at that moment
/// (<https://github.com/confluentinc/librdkafka/issues/4884>). So the polls run on a thread that nothing waits for.
fn close(consumer: BaseConsumer<Changes>) {
    if let Err(error) = consumer.close_queue() {
        return tracing::debug!(%error, "a consumer cannot be closed");
    }
    let consumer = Arc::new(consumer);
    let polled = Arc::clone(&consumer);
    thread::spawn(move || {
        while !polled.closed() {
            polled.poll(CLOSE_POLL_INTERVAL);
        }
    });
    while !consumer.closed() {
        thread::sleep(CLOSE_POLL_INTERVAL);
    }
}

/// Commits these offsets, and empties the list if that succeeds.
fn commit(process: &Process, consumer: &BaseConsumer<Changes>, read: &mut BTreeMap<PartitionKey, u64>) {
    let mut offsets = TopicPartitionList::new();
    for (partition, next) in &*read {
        let (name, _) = TOPICS[partition.topic as usize];
        let offset = Offset::Offset(next.cast_signed());
        if let Err(error) = offsets.add_partition_offset(name, partition.index.cast_signed(), offset) {
            return process.defects.add(format!("{partition} offset {next} cannot be committed: {error}"));
        }
    }
    if read.is_empty() {
        return;
    }
    let call = |offset, outcome| Call::Commit { group: GROUP.number, offset, outcome };
    let begin = |(partition, next): (&PartitionKey, &u64)| {
        (process.recorder.begin(process.number, *partition, call(*next, Outcome::unseen())), *next)
    };
    let begun: Vec<_> = read.iter().map(begin).collect();
    let began = Instant::now();
    let outcome = match consumer.commit(&offsets, CommitMode::Sync) {
        Ok(()) => {
            read.clear();
            match began.elapsed() < TIMEOUT {
                true => Outcome::Ok(()),
                // The client has sent it again, and the first try may still be on its way.
                false => Outcome::Info("acknowledged after a retry".to_owned()),
            }
        }
        Err(error) => Outcome::Info(error.to_string()),
    };
    for (begun, offset) in begun {
        process.recorder.end(begun, call(offset, outcome.clone()));
    }
}
