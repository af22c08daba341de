//! The clients of a run: producers, consumers, group members, conditional writers, offset readers, and a client that
//! creates and deletes topics. Each records its operations, and some of them crash. Kafka clients run a subset of this
//! workload.

mod churn;
mod compacted;
mod conditional;
pub(super) mod consumers;
mod crashable;
mod ends;
pub(super) mod groups;
mod kafka;
mod mix;
mod producers;
mod streams;
mod transactions;
mod window;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use quorate::ServeFrom;
use quorate_testing::simulation::is_simulated;
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, timeout, timeout_at},
};

pub(super) use churn::CHURN_PARTITIONS_MAX;
pub(super) use compacted::{Choices, Compacted};
use groups::Group;
use mix::Mix;
pub(super) use producers::outcome;
pub(super) use streams::Streams;
pub(super) use transactions::Transactions;

use super::{
    cluster::{ChaosCluster, KafkaServers, partitions},
    defects::Defects,
    nemesis::NemesisKind,
    options::{RunOptions, TOPICS},
};
use crate::history::{ClientKind, PartitionKey, Recorder};

/// Clients have process numbers. Lasting idempotent producers begin at 0, the others at these numbers.
const PLAIN_FROM: u32 = 20;
const BULK: u32 = 40;
const TRIMMING: u32 = 41;
const CONDITIONAL_FROM: u32 = 50;
const CONSUMERS_FROM: u32 = 100;
const END_READERS_FROM: u32 = 200;
/// The process that reads everything back at the end.
pub(super) const DRAIN: u32 = 300;
/// The process that reads the files of the nodes.
pub(super) const FILES: u32 = 400;
/// The process that injects faults.
pub(super) const FAULTS: u32 = 410;

/// The consumers of each topic.
const CONSUMERS: [ServeFrom; 2] = [ServeFrom::AnyReplica, ServeFrom::Leader];
const END_READERS: u32 = 2;
const CONDITIONAL: u32 = 2;
/// Members and crashing producers take a new number for each life, from their own range.
const MEMBERS_FROM: u32 = 1_000_000;
const CRASHING_FROM: u32 = 2_000_000;
const NUMBERS_EACH: u32 = 100_000;
const MEMBERS: u32 = 3;
const GROUP_READER: u32 = 250;
const KAFKA_GROUP_READER: u32 = 251;
const CHURN: u32 = 260;
const PLAIN: u32 = 2;
const PLAIN_DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);
const CRASHING_DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit of all calls except sends.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a client to stop. All of its timeouts are shorter.
const STOP_MAX: Duration = Duration::from_secs(20);

/// Returns true if a process is an idempotent producer of Quorate that lives as long as the run and sends without
/// conditions. Its records should be acknowledged.
pub(super) fn is_lasting_producer(process: u32) -> bool {
    (process as usize) < producers::DELIVERY_TIMEOUTS.len()
}

/// Returns the interval between a client's operations. In virtual time, fewer operations leave CPU time for more seeds.
pub(super) fn paced(interval: Duration) -> Duration {
    if is_simulated() { 50 * interval } else { interval }
}

/// Returns the interval of an operation that only observes or waits. In virtual time it is longer, as with [`paced`].
pub(super) fn relaxed(interval: Duration) -> Duration {
    if is_simulated() { 5 * interval } else { interval }
}

/// The context that every client process needs.
#[derive(Clone, Debug)]
struct Process {
    number: u32,
    seed: u64,
    /// As [`connect`](super::cluster::connect) takes them.
    servers: String,
    kafka: KafkaServers,
    recorder: Arc<Recorder>,
    defects: Arc<Defects>,
    stopped: watch::Receiver<bool>,
}

impl Process {
    /// Returns true if the client is to stop, because it was told so or because the run has ended early.
    fn is_stopped(&self) -> bool {
        *self.stopped.borrow() || self.stopped.has_changed().is_err()
    }

    /// Waits for this long. Returns false as soon as the client is to stop.
    async fn pause(&mut self, time: Duration) -> bool {
        !self.is_stopped() && timeout(time, self.stopped.changed()).await.is_err()
    }
}

/// The state that all client processes of a run share.
struct Start<'a> {
    seed: u64,
    servers: &'a str,
    kafka: &'a KafkaServers,
    recorder: &'a Arc<Recorder>,
    defects: &'a Arc<Defects>,
}

impl Start<'_> {
    fn process(&self, number: u32, stop: &watch::Sender<bool>) -> Process {
        Process {
            number,
            seed: self.seed,
            servers: self.servers.to_owned(),
            kafka: self.kafka.clone(),
            recorder: Arc::clone(self.recorder),
            defects: Arc::clone(self.defects),
            stopped: stop.subscribe(),
        }
    }
}

/// The running clients.
#[derive(Debug)]
pub(super) struct Workload {
    /// Their kinds.
    clients: Vec<ClientKind>,
    defects: Arc<Defects>,
    stop_sending: watch::Sender<bool>,
    stop_reading: watch::Sender<bool>,
    producers: Vec<JoinHandle<()>>,
    readers: Vec<JoinHandle<()>>,
    /// The consumers outside of groups, each with its topic.
    consumers: Vec<(u32, u32)>,
    groups: Vec<Group>,
    /// Set if a client creates and deletes topics.
    topics_deleted: Option<Arc<AtomicU64>>,
}

impl Workload {
    /// Starts only the lasting producers of Quorate, whose latencies are measured.
    ///
    /// # Errors
    /// If one of them cannot be built.
    pub(super) async fn start_producers(
        seed: u64,
        servers: &str,
        recorder: &Arc<Recorder>,
        defects: &Arc<Defects>,
    ) -> Result<Self, String> {
        let mut workload = Self::without_clients(defects);
        let start = Start { seed, servers, kafka: &KafkaServers::default(), recorder, defects };
        workload.add_lasting_producers(&start, &mut Mix::new(seed, false)).await?;
        Ok(workload)
    }

    /// Starts all clients of these kinds.
    ///
    /// # Errors
    /// If one of them cannot be built.
    pub(super) async fn start(
        options: &RunOptions,
        cluster: &ChaosCluster,
        recorder: &Arc<Recorder>,
        defects: &Arc<Defects>,
    ) -> Result<Self, String> {
        let clients = &options.clients;
        let seed = options.seed;
        let servers = &cluster.servers();
        let kafka = &cluster.kafka_servers();
        let start = Start { seed, servers, kafka, recorder, defects };
        let mut workload = Self::without_clients(defects);
        let mut mix = Mix::new(seed, options.simulated.is_some());
        if clients.contains(&ClientKind::Quorate) {
            workload.add_lasting_producers(&start, &mut mix).await?;
            if options.simulated.is_none() || options.transactions.is_empty() {
                workload.add_quorate(&start, &mut mix).await?;
            }
        }
        if options.simulated.as_ref().is_some_and(|simulated| simulated.has_bulk_writes) {
            workload.producers.push(producers::start_bulk(start.process(BULK, &workload.stop_sending)).await?);
        }
        if options.simulated.is_some() && options.nemeses.contains(&NemesisKind::Trim) {
            workload
                .producers
                .extend(producers::start_trimming(start.process(TRIMMING, &workload.stop_sending)).await?);
        }
        if clients.contains(&ClientKind::Kafka) {
            workload.add_kafka(&start).await?;
        }
        Ok(workload)
    }

    fn without_clients(defects: &Arc<Defects>) -> Self {
        Self {
            clients: Vec::new(),
            defects: Arc::clone(defects),
            stop_sending: watch::Sender::new(false),
            stop_reading: watch::Sender::new(false),
            producers: Vec::new(),
            readers: Vec::new(),
            consumers: Vec::new(),
            groups: Vec::new(),
            topics_deleted: None,
        }
    }

    async fn add_lasting_producers(&mut self, start: &Start<'_>, mix: &mut Mix) -> Result<(), String> {
        self.clients.push(ClientKind::Quorate);
        for number in mix.some_of(producers::DELIVERY_TIMEOUTS.len() as u32) {
            let process = start.process(number, &self.stop_sending);
            let timeout = producers::DELIVERY_TIMEOUTS[number as usize];
            self.producers.push(producers::start(process, true, timeout).await?);
        }
        Ok(())
    }

    /// Starts the other clients of Quorate.
    async fn add_quorate(&mut self, start: &Start<'_>, mix: &mut Mix) -> Result<(), String> {
        let sending = |number| start.process(number, &self.stop_sending);
        let reading = |number| start.process(number, &self.stop_reading);
        for number in (0..PLAIN).filter(|_| mix.has(6)) {
            self.producers.push(producers::start(sending(PLAIN_FROM + number), false, PLAIN_DELIVERY_TIMEOUT).await?);
        }
        if mix.has(5) {
            self.producers.push(producers::start_crashing(sending(CRASHING_FROM), CRASHING_DELIVERY_TIMEOUT));
        }
        for number in (0..CONDITIONAL).filter(|_| mix.has(5)) {
            self.producers.push(conditional::start(sending(CONDITIONAL_FROM + number)).await?);
        }
        if mix.has(4) {
            let deleted = Arc::clone(self.topics_deleted.insert(Arc::default()));
            self.producers.push(churn::start(sending(CHURN), deleted).await?);
        }
        if mix.has(4) {
            for number in 0..MEMBERS {
                self.readers.push(groups::start(reading(MEMBERS_FROM + NUMBERS_EACH * number)).await?);
            }
            self.readers.push(groups::start_reader(reading(GROUP_READER), groups::GROUP).await?);
            self.groups.push(groups::GROUP);
        }
        for topic in 0..TOPICS.len() as u32 {
            for (at, serve_from) in (0..).zip(CONSUMERS).filter(|_| mix.has(4)) {
                self.readers.push(consumers::start(reading(consumer(topic, at)), topic, serve_from).await?);
                self.consumers.push((consumer(topic, at), topic));
            }
        }
        for number in (0..END_READERS).filter(|_| mix.has(3)) {
            self.readers.push(ends::start(reading(END_READERS_FROM + number)).await?);
        }
        Ok(())
    }

    /// Starts Kafka clients, and a reader of what their group has committed.
    async fn add_kafka(&mut self, start: &Start<'_>) -> Result<(), String> {
        self.clients.push(ClientKind::Kafka);
        self.producers.extend(kafka::start_producers(|number| start.process(number, &self.stop_sending))?);
        self.readers.extend(kafka::start_readers(|number| start.process(number, &self.stop_reading))?);
        let reader = start.process(KAFKA_GROUP_READER, &self.stop_reading);
        self.readers.push(groups::start_reader(reader, kafka::GROUP).await?);
        self.groups.push(kafka::GROUP);
        self.consumers.extend((0..TOPICS.len() as u32).map(|topic| (kafka::consumer(topic), topic)));
        Ok(())
    }

    /// Stops the producers, and returns when every send has an outcome.
    pub(super) async fn stop_sending(&mut self) {
        self.stop_sending.send_replace(true);
        let longest = producers::DELIVERY_TIMEOUTS.into_iter().max().unwrap_or_default();
        join(&mut self.producers, longest + STOP_MAX, "a producer", &self.defects).await;
    }

    /// The number of topics that were created, read back and deleted, if a client does that.
    pub(super) fn topics_deleted(&self) -> Option<u64> {
        self.topics_deleted.as_ref().map(|deleted| deleted.load(Ordering::Relaxed))
    }

    /// Returns true if there are clients of this kind.
    fn has(&self, clients: ClientKind) -> bool {
        self.clients.contains(&clients)
    }

    /// The consumers outside of groups, with the partitions that they read.
    pub(super) fn consumers(&self) -> impl Iterator<Item = (u32, PartitionKey)> {
        self.consumers
            .iter()
            .flat_map(|(consumer, topic)| partitions_of(*topic).map(|partition| (*consumer, partition)))
    }

    /// The groups with members.
    pub(super) fn groups(&self) -> impl Iterator<Item = Group> {
        self.groups.iter().copied()
    }

    /// Kafka's producers that live as long as the run.
    pub(super) fn kafka_producers(&self) -> impl Iterator<Item = u32> {
        kafka::lasting_producers().filter(|_| self.has(ClientKind::Kafka))
    }

    /// Stops all other clients.
    pub(super) async fn stop_reading(mut self) {
        self.stop_reading.send_replace(true);
        join(&mut self.readers, STOP_MAX, "a consumer or reader of end offsets", &self.defects).await;
    }
}

/// Stops the clients if a run ends early.
impl Drop for Workload {
    fn drop(&mut self) {
        self.producers.iter().chain(&self.readers).for_each(JoinHandle::abort);
    }
}

async fn join(tasks: &mut Vec<JoinHandle<()>>, within: Duration, what: &str, defects: &Defects) {
    let deadline = Instant::now() + within;
    for mut task in tasks.drain(..) {
        match timeout_at(deadline, &mut task).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => defects.add(format!("{what} of the workload failed: {error}")),
            Err(_) => {
                task.abort();
                defects.add(format!("{what} did not stop within {within:?}: a request hangs"));
            }
        }
    }
}

/// The process number of a topic's consumer.
fn consumer(topic: u32, at: u32) -> u32 {
    CONSUMERS_FROM + topic * CONSUMERS.len() as u32 + at
}

/// The partitions of a topic.
fn partitions_of(topic: u32) -> impl Iterator<Item = PartitionKey> {
    partitions().filter(move |partition| partition.topic == topic)
}
