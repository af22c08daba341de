//! Overloads nodes with ten times the producers that they can serve, and with a thousand readers that receive slowly.

use std::{
    collections::BTreeMap,
    fmt::{self, Display},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use quorate::{Client, Consumer, Delivery, PartitionIndex, Position, ProduceError, Producer, Record, TopicName};
use quorate_cluster_config::limits::{
    APPEND_BYTES_IN_FLIGHT_DEFAULT, FETCH_BYTES_IN_FLIGHT_DEFAULT, REPLICATION_BYTES_IN_FLIGHT_DEFAULT,
    TAIL_CACHE_BYTES_DEFAULT,
};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;
use tokio::{
    sync::{mpsc, watch},
    task::{JoinSet, yield_now},
    time::sleep,
};

use super::{
    Outcome,
    cluster::{ChaosCluster, Network, Shape, connect},
};
use crate::{
    harness::{Memory, Node, NodeKind, eventually},
    proxy::{CLIENTS, Link, Rule},
};

const NODES: u16 = 3;
const TOPIC: &str = "overload";
const PARTITIONS: u32 = 12;
const SEGMENT_BYTES: u64 = 64 << 20;
const RECORD_BYTES: usize = 1_024;
/// An arbitrary timestamp.
const TIMESTAMP_MS: i64 = 1_700_000_000_000;
/// The number of producers that the nodes serve at full speed. The overload has `TIMES` times as many.
const PRODUCERS: u32 = 4;
const TIMES: u32 = 10;
/// The maximum number of unacknowledged bytes of a producer.
const BUFFER_BYTES: usize = 16 << 20;
/// The maximum number of unacknowledged records of a producer.
const DELIVERIES_MAX: usize = BUFFER_BYTES / RECORD_BYTES;
/// The bytes that a reader asks for at once. Its link carries `TAKEN_BYTES_PER_SECOND`.
const FETCH_BYTES: usize = 256 << 10;
const TAKEN_BYTES_PER_SECOND: u32 = 64 << 10;
/// The share of the readers that must be served during the overload.
const SERVED_MIN: f64 = 0.95;
/// The maximum number of clients that connect concurrently.
const CONNECTING_MAX: usize = 32;
const CONNECTED_MAX: Duration = Duration::from_secs(120);
/// Well above the four seconds that a fetch of a slow reader takes.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_WAIT: Duration = Duration::from_millis(500);
/// Each client has one connection for calls and one for fetches, and each connection has two more ends in a proxy.
const FILES_PER_CLIENT: u64 = 6;
const FILES_BESIDES: u64 = 1_000;
/// Allows more client connections than the default.
const SETTINGS: [(&str, &str); 1] = [("QUORATE_LIMITS__CLIENT_CONNECTIONS", "8192")];
/// Timeout for the nodes to serve a client again after the overload.
const CALM_MAX: Duration = Duration::from_secs(30);
/// The most memory that a node may hold with default settings, besides its idle memory: recent frames, appends in
/// flight, entries of other nodes, and data read for fetches, which may occupy twice its size.
const BUDGET_BYTES: u64 = TAIL_CACHE_BYTES_DEFAULT
    + APPEND_BYTES_IN_FLIGHT_DEFAULT
    + REPLICATION_BYTES_IN_FLIGHT_DEFAULT
    + 2 * FETCH_BYTES_IN_FLIGHT_DEFAULT;

/// The results of an overload.
#[derive(Clone, Debug, Serialize)]
pub struct Overload {
    /// Megabytes (10^6 bytes) of acknowledged values per second with few producers.
    pub base_mb_per_second: f64,
    /// The same with ten times as many producers.
    pub overload_mb_per_second: f64,
    /// The same with ten times as many producers and the slow readers.
    pub with_readers_mb_per_second: f64,
    /// The share of their time for which the many producers waited for room in their buffers while the slow readers
    /// were connected.
    pub waited: f64,
    /// Records acknowledged in all.
    pub acknowledged: u64,
    /// Records that failed. Each failure was reported to its producer.
    pub failed: u64,
    /// The first error.
    pub failure: Option<String>,
    /// Records in the topic at the end.
    pub stored: u64,
    /// Acknowledged offsets that are missing at the end.
    pub cut_off: u64,
    /// The number of readers.
    pub readers: u32,
    /// Readers that received records.
    pub readers_served: u32,
    /// The number of failed polls of readers.
    pub polls_failed: u64,
    /// The idle memory and the peak memory of each node, in bytes.
    pub memory: Vec<Memory>,
    /// The memory that a node may hold in addition to its idle memory, in bytes.
    pub budget_bytes: u64,
    /// The time from the end of the load until a record was acknowledged, in seconds.
    pub calm_after_seconds: f64,
}

impl Overload {
    /// The highest peak memory of a node, divided by its allowed memory.
    #[must_use]
    pub fn of_budget(&self) -> f64 {
        self.memory.iter().map(|memory| self.of_budget_on(*memory)).fold(0.0, f64::max)
    }

    fn of_budget_on(&self, memory: Memory) -> f64 {
        memory.peak_bytes as f64 / (memory.bytes + self.budget_bytes) as f64
    }

    /// The outcome. Violated if acknowledged records are missing, or if a node used more than `of_budget` times its
    /// allowed memory. Inconclusive if too few readers were served.
    #[must_use]
    pub fn outcome(&self, of_budget: f64) -> Outcome {
        if self.stored < self.acknowledged || self.cut_off > 0 || self.of_budget() > of_budget {
            Outcome::Violated
        } else if self.acknowledged == 0 || f64::from(self.readers_served) < SERVED_MIN * f64::from(self.readers) {
            Outcome::Inconclusive
        } else {
            Outcome::Passed
        }
    }
}

impl Display for Overload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let base = self.base_mb_per_second;
        let mut line = |who: String, rate: f64| writeln!(formatter, "{who:<29}{rate:>7.1} MB/s, {:.2}", rate / base);
        line(format!("{PRODUCERS} producers"), base)?;
        line(format!("{} producers", PRODUCERS * TIMES), self.overload_mb_per_second)?;
        line(format!("{} and {} slow readers", PRODUCERS * TIMES, self.readers), self.with_readers_mb_per_second)?;
        writeln!(formatter, "  back-pressure senders waited {:.0} % of the time", self.waited * 100.0)?;
        let Self { acknowledged, failed, stored, polls_failed, .. } = self;
        let failure = self.failure.as_ref().map(|failure| format!(" ({failure})")).unwrap_or_default();
        writeln!(formatter, "  records       {acknowledged} acknowledged, {failed} failed{failure}, {stored} stored")?;
        writeln!(formatter, "  readers       {} were served, {polls_failed} polls failed", self.readers_served)?;
        for (node, memory) in (1..).zip(&self.memory) {
            let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
            writeln!(
                formatter,
                "  node {node}        {:.0} MiB peak, {:.0} idle, {:.0} allowed above idle: {:.2}",
                mib(memory.peak_bytes),
                mib(memory.bytes),
                mib(self.budget_bytes),
                self.of_budget_on(*memory)
            )?;
        }
        write!(formatter, "  afterward     a record was acknowledged after {:.2} s", self.calm_after_seconds)
    }
}

/// Counters that producers and readers share.
#[derive(Debug, Default)]
struct Counts {
    acknowledged: AtomicU64,
    /// The offset after the last acknowledged one, by partition.
    ends: [AtomicU64; PARTITIONS as usize],
    failed: AtomicU64,
    failure: std::sync::Mutex<Option<String>>,
    /// The time that producers waited for space in their buffers, in nanoseconds.
    waited: AtomicU64,
    /// The time that producers spent sending, in nanoseconds.
    sending: AtomicU64,
    served: AtomicU64,
    polls_failed: AtomicU64,
}

/// Measures three times for `each` on a new cluster: with few producers, with ten times as many, and with slow readers
/// in addition. The files of the cluster are below `directory`.
///
/// # Errors
/// If the cluster does not come up, a node ends, or there is no `/proc`.
pub async fn overload(readers: u32, each: Duration, directory: &Path) -> Result<Overload, String> {
    allow(readers)?;
    let settings = SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let shape = Shape { kind: NodeKind::Shipped, network: Network::Proxies, segment_bytes: SEGMENT_BYTES, settings };
    let mut cluster = ChaosCluster::start(NODES, shape, directory).await?;
    let topic: TopicName = TOPIC.parse().map_err(|error| format!("{TOPIC}: {error}"))?;
    let servers = cluster.servers();
    let client = connect(&servers, TIMEOUT).await?;
    cluster.create_topic(&client, &topic, PARTITIONS).await?;
    let idle = memory(&cluster.nodes)?;

    let counts = Arc::new(Counts::default());
    let load = async |producers| produce_for(each, producers, &servers, &topic, &counts).await;
    let base = load(PRODUCERS).await?;
    let overload = load(PRODUCERS * TIMES).await?;

    let reader = |number: u32| connect_reader(number, &servers, &topic);
    let connecting = stream::iter((0..readers).map(reader)).buffer_unordered(CONNECTING_MAX).try_collect::<Vec<_>>();
    let consumers = tokio::time::timeout(CONNECTED_MAX, connecting)
        .await
        .map_err(|_| format!("{readers} readers did not connect within {CONNECTED_MAX:?}"))??;
    let answers = (1..=u64::from(NODES)).map(|node| Link { from: node, to: CLIENTS });
    cluster.break_links(1, answers.map(|link| (link, Rule::Throttle(TAKEN_BYTES_PER_SECOND))).collect())?;
    let mut reading = JoinSet::new();
    for consumer in consumers {
        reading.spawn(read(consumer, Arc::clone(&counts)));
    }
    counts.waited.store(0, Relaxed);
    counts.sending.store(0, Relaxed);
    let with_readers = load(PRODUCERS * TIMES).await?;
    let waited = counts.waited.load(Relaxed) as f64 / counts.sending.load(Relaxed) as f64;

    reading.shutdown().await;
    cluster.heal(1)?;
    let calm = eventually("a record is acknowledged", CALM_MAX, async || {
        let producer = client.producer(&topic).linger(Duration::ZERO).build();
        let producer = producer.await.map_err(|error| error.to_string())?;
        let delivery = producer.send(record().into()).await.map_err(|error| error.to_string())?;
        delivery.await.map_err(|error| error.to_string())
    });
    let (_, calm_after) = calm.await?;
    // Count the record that was just sent.
    counts.acknowledged.fetch_add(1, Relaxed);
    let now = memory(&cluster.nodes)?;
    let memory = idle.iter().zip(now).map(|(idle, now)| Memory { bytes: idle.bytes, ..now }).collect();
    let ends = ends(&client, &topic).await?;
    let cut_off =
        ends.iter().map(|(partition, end)| counts.ends[*partition as usize].load(Relaxed).saturating_sub(*end));
    for node in &mut cluster.nodes {
        node.try_stop().await?;
    }
    let failure = counts.failure.lock().ok().and_then(|failure| failure.clone());
    Ok(Overload {
        base_mb_per_second: base,
        overload_mb_per_second: overload,
        with_readers_mb_per_second: with_readers,
        waited,
        acknowledged: counts.acknowledged.load(Relaxed),
        failed: counts.failed.load(Relaxed),
        failure,
        stored: ends.values().sum(),
        cut_off: cut_off.sum(),
        readers,
        readers_served: u32::try_from(counts.served.load(Relaxed)).unwrap_or(u32::MAX),
        polls_failed: counts.polls_failed.load(Relaxed),
        memory,
        budget_bytes: BUDGET_BYTES,
        calm_after_seconds: calm_after.as_secs_f64(),
    })
}

/// Raises the limit of open files of this process, and of the nodes that it starts, for this many readers.
///
/// # Errors
/// If the system does not allow it.
pub fn allow(readers: u32) -> Result<(), String> {
    let count = u64::from(readers + PRODUCERS * TIMES) * FILES_PER_CLIENT + FILES_BESIDES;
    let limit = getrlimit(Resource::Nofile);
    if limit.maximum.is_some_and(|maximum| maximum < count) {
        return Err(format!(
            "{count} open files are needed, but the system allows {:?}: see ulimit -Hn",
            limit.maximum
        ));
    }
    if limit.current.is_some_and(|current| current < count) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(count), ..limit })
            .map_err(|error| format!("cannot raise the open file limit to {count}: {error}"))?;
    }
    Ok(())
}

fn memory(nodes: &[Node]) -> Result<Vec<Memory>, String> {
    let of_node = |(number, node): (u16, &Node)| {
        node.memory().ok_or_else(|| {
            format!("cannot read the memory usage of node {number}: it has exited, or there is no /proc")
        })
    };
    (1..).zip(nodes).map(of_node).collect()
}

fn record() -> Record {
    // Shared by all records.
    static VALUE: [u8; RECORD_BYTES] = [b'q'; RECORD_BYTES];
    Record::new(Bytes::from_static(&VALUE), TIMESTAMP_MS)
}

/// Sends with `producers` producers for `window`. Returns the acknowledged megabytes per second in that time, after
/// every sent record has an outcome.
async fn produce_for(
    window: Duration,
    producers: u32,
    servers: &str,
    topic: &TopicName,
    counts: &Arc<Counts>,
) -> Result<f64, String> {
    let (stop, stopped) = watch::channel(false);
    let mut senders = JoinSet::new();
    for _ in 0..producers {
        let client = connect(servers, TIMEOUT).await?;
        let producer = client.producer(topic).buffer_bytes(BUFFER_BYTES).build().await;
        senders.spawn(produce(producer.map_err(|error| error.to_string())?, stopped.clone(), Arc::clone(counts)));
    }
    let before = counts.acknowledged.load(Relaxed);
    let began = Instant::now();
    sleep(window).await;
    let bytes = (counts.acknowledged.load(Relaxed) - before) * RECORD_BYTES as u64;
    let rate = bytes as f64 / 1e6 / began.elapsed().as_secs_f64();
    stop.send_replace(true);
    while let Some(ended) = senders.join_next().await {
        ended.map_err(|error| format!("a producer failed: {error}"))?;
    }
    Ok(rate)
}

/// Sends at full speed until it is told to stop. Then waits until every sent record has an outcome.
async fn produce(producer: Producer, stopped: watch::Receiver<bool>, counts: Arc<Counts>) {
    let (sender, mut deliveries) = mpsc::channel::<Delivery>(DELIVERIES_MAX);
    let failed = |error: &ProduceError| {
        counts.failed.fetch_add(1, Relaxed);
        if let Ok(mut failure) = counts.failure.lock() {
            failure.get_or_insert_with(|| error.to_string());
        }
    };
    let add = |to: &AtomicU64, began: Instant| {
        to.fetch_add(u64::try_from(began.elapsed().as_nanos()).unwrap_or(u64::MAX), Relaxed);
    };
    let send = async {
        let sender = sender;
        let started = Instant::now();
        while !*stopped.borrow() {
            let began = Instant::now();
            match producer.send(record().into()).await {
                Ok(delivery) => drop(sender.send(delivery).await),
                Err(error) => {
                    failed(&error);
                    yield_now().await;
                }
            }
            add(&counts.waited, began);
        }
        add(&counts.sending, started);
        drop(sender);
        // Each delivery reports its own outcome.
        let _ = producer.close().await;
    };
    let receive = async {
        while let Some(delivery) = deliveries.recv().await {
            match delivery.await {
                Ok(metadata) => {
                    counts.acknowledged.fetch_add(1, Relaxed);
                    counts.ends[metadata.partition as usize].fetch_max(metadata.offset + 1, Relaxed);
                }
                Err(error) => failed(&error),
            }
        }
    };
    tokio::join!(send, receive);
}

/// Connects a reader that reads one partition from its beginning.
async fn connect_reader(number: u32, servers: &str, topic: &TopicName) -> Result<Consumer, String> {
    let client = connect(servers, TIMEOUT).await?;
    let builder = client.consumer(topic).partitions(vec![number % PARTITIONS]).from(Position::First);
    builder.fetch_bytes(FETCH_BYTES).build().await.map_err(|error| error.to_string())
}

/// Reads forever.
async fn read(mut consumer: Consumer, counts: Arc<Counts>) {
    let mut served = false;
    loop {
        match consumer.poll(POLL_WAIT).await {
            Ok(records) if !served && !records.is_empty() => {
                served = true;
                counts.served.fetch_add(1, Relaxed);
            }
            Ok(_) => {}
            Err(_) => {
                counts.polls_failed.fetch_add(1, Relaxed);
                sleep(POLL_WAIT).await;
            }
        }
    }
}

/// The end offsets of all partitions, which begin at 0.
async fn ends(client: &Client, topic: &TopicName) -> Result<BTreeMap<PartitionIndex, u64>, String> {
    let consumer = client.consumer(topic).build().await.map_err(|error| error.to_string())?;
    consumer.end_offsets().await.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_much_memory_and_lost_records_are_violations_and_missing_readers_prove_nothing() {
        let measured = Overload {
            base_mb_per_second: 1.0,
            overload_mb_per_second: 1.0,
            with_readers_mb_per_second: 1.0,
            waited: 1.0,
            acknowledged: 10,
            failed: 2,
            failure: None,
            stored: 11,
            cut_off: 0,
            readers: 100,
            readers_served: 95,
            polls_failed: 0,
            memory: vec![Memory { bytes: 10, peak_bytes: 60 }, Memory { bytes: 20, peak_bytes: 132 }],
            budget_bytes: 90,
            calm_after_seconds: 0.1,
        };
        assert!((measured.of_budget() - 1.2).abs() < 1e-9);
        assert_eq!(measured.outcome(1.2), Outcome::Passed);
        assert_eq!(measured.outcome(1.1), Outcome::Violated);
        assert_eq!(Overload { stored: 9, ..measured.clone() }.outcome(1.2), Outcome::Violated);
        assert_eq!(Overload { cut_off: 1, ..measured.clone() }.outcome(1.2), Outcome::Violated);
        assert_eq!(Overload { readers_served: 94, ..measured.clone() }.outcome(1.2), Outcome::Inconclusive);
        assert_eq!(Overload { acknowledged: 0, ..measured }.outcome(1.2), Outcome::Inconclusive);
    }
}
