//! Producers that send each record as its own batch, and a check that each record is present exactly once, at its
//! acknowledged offset.

use std::{
    collections::{BTreeMap, HashSet},
    fmt::{self, Display},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use quorate::{Client, Delivery, PartitionIndex, Position, Producer, ProducerRecord, Record, TopicName};
use serde::Serialize;
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
};

use super::{Outcome, cluster::connect};
use crate::{harness::eventually, history::Value};

/// Producers retry a record for this long.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(300);
const TIMEOUT: Duration = Duration::from_secs(15);
/// If no record arrives for this long, reading back has stalled.
const STALLED_MAX: Duration = Duration::from_secs(30);
const POLL_WAIT: Duration = Duration::from_millis(500);

/// The size of the load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) producers: u32,
    pub(super) partitions: u32,
    /// The maximum number of records of one producer without an outcome.
    pub(super) deliveries_max: usize,
}

/// The records at the end, compared with those that were sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    /// Records acknowledged.
    pub acknowledged: u64,
    /// Records whose outcome the producer does not know.
    pub unknown: u64,
    /// Records in the partitions.
    pub read: u64,
    /// Surplus copies of records.
    pub duplicates: u64,
    /// Acknowledged records that are missing or at another offset.
    pub missing: u64,
    /// Records that were never sent.
    pub foreign: u64,
}

impl Tally {
    /// Checks that each record is present exactly once, at its acknowledged offset. Inconclusive if none was
    /// acknowledged.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        if self.duplicates > 0 || self.missing > 0 || self.foreign > 0 {
            Outcome::Violated
        } else if self.acknowledged == 0 {
            Outcome::Inconclusive
        } else {
            Outcome::Passed
        }
    }
}

impl Display for Tally {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { acknowledged, unknown, read, duplicates, missing, foreign } = self;
        writeln!(formatter, "  records     {acknowledged} acknowledged, {unknown} unknown, {read} read back")?;
        write!(formatter, "  duplicates  {duplicates}; missing or at the wrong offset {missing}; never sent {foreign}")
    }
}

/// Counters of running producers.
#[derive(Debug)]
pub(super) struct Progress {
    /// Records acknowledged as duplicates, because an earlier try had been appended.
    pub(super) recognised: AtomicU64,
    /// Acknowledged records, by partition.
    pub(super) acknowledged: Vec<AtomicU64>,
}

/// Running producers. Dropping this ends them.
#[derive(Debug)]
pub(super) struct Producers {
    pub(super) progress: Arc<Progress>,
    stop: watch::Sender<bool>,
    running: JoinSet<Known>,
}

/// The outcomes that producers know.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// Offsets and values, by partition.
    acknowledged: BTreeMap<PartitionIndex, Vec<(u64, Value)>>,
    unknown: u64,
}

impl Producers {
    /// Starts producers that send to the partitions in turn, as fast as they can.
    pub(super) async fn start(servers: &str, topic: &TopicName, load: Load) -> Result<Self, String> {
        let acknowledged = (0..load.partitions).map(|_| AtomicU64::new(0)).collect();
        let progress = Arc::new(Progress { recognised: AtomicU64::new(0), acknowledged });
        let (stop, stopped) = watch::channel(false);
        let mut running = JoinSet::new();
        for process in 0..load.producers {
            let client = connect(servers, TIMEOUT).await?;
            let builder =
                client.producer(topic).batch_bytes(1).linger(Duration::ZERO).delivery_timeout(DELIVERY_TIMEOUT);
            let producer = builder.build().await.map_err(|error| error.to_string())?;
            running.spawn(produce(process, load, producer, stopped.clone(), Arc::clone(&progress)));
        }
        Ok(Self { progress, stop, running })
    }

    /// Stops the producers and waits until every sent record has an outcome.
    pub(super) async fn stop(mut self) -> Result<Known, String> {
        self.stop.send_replace(true);
        let mut known = Known::default();
        while let Some(ended) = self.running.join_next().await {
            let of_producer = ended.map_err(|error| format!("a producer failed: {error}"))?;
            known.unknown += of_producer.unknown;
            for (partition, records) in of_producer.acknowledged {
                known.acknowledged.entry(partition).or_default().extend(records);
            }
        }
        Ok(known)
    }
}

/// Sends records until it is told to stop, and waits until each has an outcome.
async fn produce(
    process: u32,
    load: Load,
    producer: Producer,
    stopped: watch::Receiver<bool>,
    progress: Arc<Progress>,
) -> Known {
    let (sender, mut deliveries) = mpsc::channel::<(Value, Delivery)>(load.deliveries_max);
    let send = async move {
        let mut unsent = 0;
        for number in 0.. {
            if *stopped.borrow() {
                break;
            }
            let value = Value { process, number };
            let record = Record::new(value.encode_short(), 0);
            let partition = Some((number % u64::from(load.partitions)) as PartitionIndex);
            match producer.send(ProducerRecord { partition, record }).await {
                Ok(delivery) => {
                    if sender.send((value, delivery)).await.is_err() {
                        break;
                    }
                }
                Err(error) => {
                    unsent += 1;
                    if !error.is_retryable() {
                        tracing::warn!(%error, "a producer gave up");
                        break;
                    }
                }
            }
        }
        drop(sender);
        // Each delivery reports its own outcome.
        let _ = producer.close().await;
        unsent
    };
    let receive = async {
        let mut known = Known::default();
        while let Some((value, delivery)) = deliveries.recv().await {
            match delivery.await {
                Ok(metadata) => {
                    progress.recognised.fetch_add(u64::from(metadata.duplicate), Relaxed);
                    progress.acknowledged[metadata.partition as usize].fetch_add(1, Relaxed);
                    known.acknowledged.entry(metadata.partition).or_default().push((metadata.offset, value));
                }
                Err(_) => known.unknown += 1,
            }
        }
        known
    };
    let (unsent, known) = tokio::join!(send, receive);
    Known { unknown: known.unknown + unsent, ..known }
}

/// Reads all records back and compares them with the known outcomes.
///
/// # Errors
/// If the records cannot be read.
pub(super) async fn tally(client: &Client, topic: &TopicName, producers: u32, known: &Known) -> Result<Tally, String> {
    Ok(judge(producers, known, &read_back(client, topic).await?))
}

/// All records by partition, in the order of their offsets, which begin at 0.
async fn read_back(client: &Client, topic: &TopicName) -> Result<BTreeMap<PartitionIndex, Vec<Option<Value>>>, String> {
    let mut consumer = client.consumer(topic).from(Position::First).build().await.map_err(|error| error.to_string())?;
    let ask = async || consumer.end_offsets().await.map_err(|error| error.to_string());
    let (ends, _) = eventually("all end offsets are known", STALLED_MAX, ask).await?;
    let mut found: BTreeMap<PartitionIndex, Vec<Option<Value>>> = BTreeMap::new();
    let mut progressed = Instant::now();
    while ends.iter().any(|(partition, end)| consumer.position(*partition).is_none_or(|position| position < *end)) {
        if progressed.elapsed() > STALLED_MAX {
            return Err(format!("{topic} was not read up to {ends:?} in time"));
        }
        match consumer.poll(POLL_WAIT).await {
            Ok(records) => {
                for record in records {
                    progressed = Instant::now();
                    let value = record.record.value.as_deref().and_then(Value::decode_short);
                    found.entry(record.partition).or_default().push(value);
                }
            }
            Err(error) if error.is_retryable() => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    Ok(found)
}

fn judge(producers: u32, known: &Known, found: &BTreeMap<PartitionIndex, Vec<Option<Value>>>) -> Tally {
    let mut judged = Tally { unknown: known.unknown, ..Tally::default() };
    let mut seen = HashSet::new();
    for value in found.values().flatten() {
        judged.read += 1;
        match value {
            Some(value) if value.process < producers => judged.duplicates += u64::from(!seen.insert(*value)),
            _ => judged.foreign += 1,
        }
    }
    for (partition, records) in &known.acknowledged {
        judged.acknowledged += records.len() as u64;
        let at = |offset: u64| found.get(partition)?.get(usize::try_from(offset).ok()?).copied().flatten();
        judged.missing += records.iter().filter(|(offset, value)| at(*offset) != Some(*value)).count() as u64;
    }
    judged
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(number: u64) -> Value {
        Value { process: 1, number }
    }

    fn judged(acknowledged: &[(u64, Value)], found: &[Option<Value>]) -> Tally {
        let known = Known { acknowledged: [(0, acknowledged.to_vec())].into(), unknown: 0 };
        judge(2, &known, &[(0, found.to_vec())].into())
    }

    #[test]
    fn each_record_has_to_be_there_once_and_where_it_is_said_to_be() {
        let all = [Some(value(1)), Some(value(2)), Some(value(3))];
        // The producer does not know the outcome of the third record.
        assert_eq!(judged(&[(0, value(1)), (1, value(2))], &all).outcome(), Outcome::Passed);
        assert_eq!(judged(&[(0, value(1)), (2, value(2))], &all).missing, 1);
        assert_eq!(judged(&[(0, value(1)), (3, value(4))], &all).missing, 1);
        assert_eq!(judged(&[(0, value(1))], &[Some(value(1)), Some(value(2)), Some(value(1))]).duplicates, 1);
        assert_eq!(judged(&[(0, value(1))], &[Some(value(1)), None]).foreign, 1);
        assert_eq!(judged(&[(0, value(1))], &[Some(value(1)), None]).outcome(), Outcome::Violated);
        assert_eq!(judged(&[], &[]).outcome(), Outcome::Inconclusive, "nothing was done");
    }

    #[test]
    fn a_value_comes_back_from_its_short_form() {
        assert_eq!(Value::decode_short(&value(7).encode_short()), Some(value(7)));
        assert_eq!(Value::decode_short(b"1 x"), None);
    }
}
