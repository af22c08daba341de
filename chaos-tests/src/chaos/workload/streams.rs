//! The clients of the topic with a key index: writers that race with conditions on a few keys, plain, Kafka and
//! transactional writers of the same keys, and readers. `checker::streams` checks their operations.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use quorate::{
    Client, ConsumedRecord, ErrorCode, OffsetQuery, Position, Record, TopicConfig, TopicName, TopicOptionChanges,
};
use quorate_faulty_vfs::SplitMix64;
use tokio::{
    spawn,
    sync::watch,
    task::{JoinHandle, JoinSet},
    time::sleep,
};

use super::{Process, STOP_MAX, Start, TIMEOUT, join, kafka, relaxed, transactions::transaction_timeout};
use crate::{
    chaos::{
        cluster::{ChaosCluster, REPLICAS, connect, topic_name},
        defects::Defects,
        options::{EVENTS, RunOptions, SEGMENT_BYTES},
    },
    harness::eventually,
    history::{Call, Expected, KAFKA_FROM, Outcome, PartitionKey, Read, Recorder, StreamCall, Value},
};

/// Process numbers.
const RACER: u32 = 700;
const TRANSACTOR: u32 = 701;
const KAFKA_WRITER: u32 = KAFKA_FROM + RACER;

pub(super) const PARTITION: PartitionKey = PartitionKey { topic: EVENTS, index: 0 };
/// Most operations use one of these keys. Transactions use only the first.
pub(super) const HOT_KEYS: u64 = 3;
/// The average time between races.
const PACE: Duration = Duration::from_millis(80);
/// Long enough for retries to outlast most outages.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);
/// The number of unfinished operations at which races are skipped.
const IN_FLIGHT_MAX: usize = 24;

/// The running clients. They stop when this is dropped.
#[derive(Debug)]
pub(in crate::chaos) struct Streams {
    racer: Racer,
    stop: watch::Sender<bool>,
    clients: Vec<JoinHandle<()>>,
}

impl Streams {
    /// Returns the settings of all nodes. With so little memory, an index has many files and merges.
    pub(in crate::chaos) fn settings(options: &RunOptions) -> Option<(String, String)> {
        let kib = if options.simulated.is_some() { 2 << (options.seed % 3) } else { 32 };
        options.has_key_streams.then(|| ("QUORATE_LIMITS__KEY_INDEX_MEMORY".to_owned(), format!("{kib}KiB")))
    }

    /// Creates the topic and starts its clients, unless the run has no key streams.
    ///
    /// # Errors
    /// If the topic cannot be created, or a client cannot be built.
    pub(in crate::chaos) async fn start(
        options: &RunOptions,
        cluster: &ChaosCluster,
        recorder: &Arc<Recorder>,
        defects: &Arc<Defects>,
    ) -> Result<Option<Self>, String> {
        if !options.has_key_streams {
            return Ok(None);
        }
        let servers = &cluster.servers();
        let kafka = &cluster.kafka_servers();
        let topic = topic_name(EVENTS)?;
        let client = connect(servers, CALL_TIMEOUT).await?;
        let replication_factor = REPLICAS as u32;
        let config =
            TopicConfig { partitions: 1, replication_factor, segment_bytes: SEGMENT_BYTES, ..Default::default() };
        let changes = TopicOptionChanges::new().index_keys().protected();
        client.create_topic_with_options(&topic, config, changes).await.map_err(|error| error.to_string())?;
        let start = Start { seed: options.seed, servers, kafka, recorder, defects };
        let stop = watch::Sender::new(false);
        let process = start.process(RACER, &stop);
        let has_transactions = !options.transactions.is_empty();
        let racer = Racer { process, client, topic, versions: Arc::default() };
        let mut clients =
            vec![spawn(racer.clone().run()), spawn(kafka::write_streams(start.process(KAFKA_WRITER, &stop)))];
        if has_transactions {
            let process = start.process(TRANSACTOR, &stop);
            let client = connect(servers, TIMEOUT).await?;
            clients.push(spawn(Racer { process, client, ..racer.clone() }.run_transactions()));
        }
        Ok(Some(Self { racer, stop, clients }))
    }

    /// Stops the clients, and returns when every write has an outcome.
    pub(in crate::chaos) async fn stop(&mut self) {
        self.stop.send_replace(true);
        join(&mut self.clients, 2 * STOP_MAX, "a client of the key streams", &self.racer.process.defects).await;
    }

    /// Reads each key through the index, and then the whole log. All transactions must have ended.
    pub(in crate::chaos) async fn finish(self) {
        let racer = &self.racer;
        let keys = Vec::from_iter(racer.versions().keys().copied());
        let defects = &racer.process.defects;
        let read_all = async || {
            for key in &keys {
                racer.read(*key, Some(0)).await.map_err(|error| error.to_string())?;
            }
            racer.read_log().await
        };
        if let Err(why) = eventually("all keys are read", defects.heal_timeout(), read_all).await {
            defects.add(format!("the cluster hangs after all faults were healed: {why}"));
        }
    }
}

impl Drop for Streams {
    fn drop(&mut self) {
        self.clients.iter().for_each(JoinHandle::abort);
    }
}

pub(super) fn key_bytes(key: u64) -> Bytes {
    key.to_string().into()
}

/// Returns the operation of an unconditional append of one record.
pub(super) fn plain_append(key: u64, number: u64, outcome: Outcome<u64>) -> Call {
    Call::Stream(StreamCall::Append { key, number, count: 1, expected: None, outcome })
}

fn read_of(consumed: &ConsumedRecord) -> Read {
    (consumed.offset, consumed.record.value.as_deref().and_then(Value::decode_short))
}

#[derive(Clone, Debug)]
struct Racer {
    process: Process,
    client: Client,
    topic: TopicName,
    /// The last two versions of each key that any operation has seen, the newer one first.
    versions: Arc<Mutex<BTreeMap<u64, [Option<u64>; 2]>>>,
}

impl Racer {
    fn versions(&self) -> MutexGuard<'_, BTreeMap<u64, [Option<u64>; 2]>> {
        self.versions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_version(&self, key: u64, version: Option<u64>) {
        let mut all = self.versions();
        let versions = all.entry(key).or_default();
        if version > versions[0] {
            *versions = [version, versions[0]];
        }
    }

    fn record(&self, key: u64, number: u64) -> Record {
        Record::new(Value { process: self.process.number, number }.encode_short(), 0).with_key(key_bytes(key))
    }

    /// Starts races without waiting for earlier ones, so that a new leader gets many conditions at once.
    async fn run(mut self) {
        let mut random = SplitMix64::stream(self.process.seed, u64::from(self.process.number) + 1);
        let mut operations = JoinSet::new();
        let mut number = 0;
        while self.process.pause(relaxed(PACE) * random.below(200) as u32 / 100).await {
            while operations.try_join_next().is_some() {}
            let key = if random.chance(1, 8) { HOT_KEYS + number } else { random.below(HOT_KEYS) };
            let versions = *self.versions().entry(key).or_default();
            for _ in 0..IN_FLIGHT_MAX.saturating_sub(operations.len()).min(3) {
                let racer = self.clone();
                let delay = Duration::from_micros(random.below(3) * random.below(10_000));
                let choice = random.below(12);
                let count = 1 + random.below(3);
                number += count;
                operations.spawn(async move {
                    sleep(delay).await;
                    let numbers = number - count..number;
                    match choice {
                        0 | 1 => drop(racer.read(key, Some(versions[0].unwrap_or(0).saturating_sub(40))).await),
                        2 | 3 => drop(racer.read(key, None).await),
                        4 => racer.append(key, numbers, None).await,
                        choice => racer.append(key, numbers, Some(versions[usize::from(choice < 7)])).await,
                    }
                });
            }
        }
        operations.join_all().await;
    }

    async fn append(&self, key: u64, numbers: Range<u64>, condition: Option<Option<u64>>) {
        let number = numbers.start;
        let count = numbers.end - numbers.start;
        let call = |outcome, is_conflict| {
            let expected = condition.map(|last_offset| Expected { last_offset, is_conflict });
            Call::Stream(StreamCall::Append { key, number, count, expected, outcome })
        };
        let begun = self.process.recorder.begin(self.process.number, PARTITION, call(Outcome::unseen(), false));
        let records = numbers.map(|number| self.record(key, number));
        let append = self.client.key(&self.topic, key_bytes(key)).append(records);
        let result = if let Some(last_offset) = condition { append.if_last(last_offset) } else { append }.await;
        let is_conflict = result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::EndOffsetMismatch));
        let outcome = match result {
            Ok(appended) => Outcome::Ok(appended.first_offset),
            Err(error) if error.has_no_side_effects() => Outcome::Fail(error.to_string()),
            Err(error) => Outcome::Info(error.to_string()),
        };
        self.note_version(key, outcome.ok().map(|first| first + count - 1));
        self.process.recorder.end(begun, call(outcome, is_conflict));
    }

    async fn read(&self, key: u64, from: Option<u64>) -> Result<(), quorate::Error> {
        let stream = self.client.key(&self.topic, key_bytes(key));
        let invoked_ns = self.process.recorder.now_ns();
        let history = if let Some(from) = from { stream.read_from(from).await } else { stream.read_last().await }?;
        let reads = history.records.iter().map(read_of).collect();
        let last_offset = history.last_offset();
        let call = StreamCall::Read { key, from, reads, last_offset };
        self.process.recorder.record(self.process.number, PARTITION, invoked_ns, Call::Stream(call));
        self.note_version(key, last_offset);
        Ok(())
    }

    async fn read_log(&self) -> Result<(), String> {
        let failed = |error: quorate::Error| error.to_string();
        let invoked_ns = self.process.recorder.now_ns();
        let end = self.client.offset(&self.topic, 0, OffsetQuery::Last).await.map_err(failed)?;
        let mut consumer = self.client.consumer(&self.topic).from(Position::First).build().await.map_err(failed)?;
        let mut reads = Vec::new();
        while let Some(position) = Some(consumer.position(0)).filter(|position| position.unwrap_or(0) < end) {
            for consumed in consumer.poll(TIMEOUT).await.map_err(failed)? {
                let key = consumed.record.key.as_deref().and_then(|key| str::from_utf8(key).ok()?.parse().ok());
                reads.push((key.unwrap_or(u64::MAX), read_of(&consumed)));
            }
            if consumer.position(0) == position {
                return Err(format!("a consumer stays at {position:?}, before offset {end}"));
            }
        }
        self.process.recorder.record(
            self.process.number,
            PARTITION,
            invoked_ns,
            Call::Stream(StreamCall::Log { reads }),
        );
        Ok(())
    }

    /// Keeps the first key in an open transaction for a while, again and again.
    async fn run_transactions(mut self) {
        let mut random = SplitMix64::stream(self.process.seed, u64::from(self.process.number) + 1);
        let mut number = 0;
        while self.process.pause(8 * relaxed(PACE)).await {
            let building = self.client.transactional("key-streams").timeout(transaction_timeout()).build();
            let Ok(mut producer) = building.await else { continue };
            number += 1;
            let begun = self.process.recorder.begin(TRANSACTOR, PARTITION, plain_append(0, number, Outcome::unseen()));
            let mut transaction = producer.begin();
            let is_sent = transaction.send(&self.topic, self.record(0, number)).await.is_ok();
            sleep(2 * relaxed(PACE)).await;
            let outcome = match is_sent && random.chance(1, 2) {
                true => match transaction.commit().await {
                    Ok(written) => written.first().map_or_else(Outcome::unseen, |of| Outcome::Ok(of.last_offset)),
                    Err(error) => Outcome::Info(error.to_string()),
                },
                false => Outcome::Fail(format!("aborted: {:?}", transaction.abort().await)),
            };
            self.process.recorder.end(begun, plain_append(0, number, outcome));
        }
    }
}
