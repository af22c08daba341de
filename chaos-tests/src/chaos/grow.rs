//! Measures how adding a fourth node to three affects producers, and how quickly the node receives its share of the
//! replicas.
//!
//! This is a measurement, not a performance test: no rate or latency is required. But every acknowledged record must be
//! present.

mod latencies;
mod ledger;
mod load;
mod placement;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use quorate::{Client, NodeId, PartitionInfo, Position, TopicConfig, TopicName};
use serde::Serialize;
use tokio::time::sleep;

use self::{
    ledger::{Ledger, VALUE_BYTES},
    load::{PacedLoad, Produced, Target, lock, preload},
};
use super::cluster::connect;
use crate::harness::{Cluster, NodeKind, WayIn, create_topic, eventually, replicas_agree};

pub use self::{latencies::Latencies, ledger::ReadBack, placement::Moved};

const TOPIC: &str = "grow";
/// The speed at which each node sends data to replicas that catch up.
const CATCH_UP_BYTES_PER_SECOND: u64 = 10 * MIB;
const MIB: u64 = 1 << 20;
/// The time limit of every call, and of building a producer.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for the replicas to converge. A follower that fell behind at full speed catches up at the limited speed.
const AGREE_MAX: Duration = Duration::from_secs(300);
/// The warm-up time at the fixed rate before the measurement.
const WARM: Duration = Duration::from_secs(5);
/// Timeout for the new node to join and start its first reassignment.
const JOIN_MAX: Duration = Duration::from_secs(60);
/// Timeout for the reassignments.
const MOVES_MAX: Duration = Duration::from_secs(900);
/// The polling interval for reassignments: precise enough for results in seconds, with negligible load.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
const READ_MAX: Duration = Duration::from_secs(300);
const POLL_WAIT: Duration = Duration::from_millis(200);
/// Memory holds two of these buffers per partition.
const FETCH_BYTES: usize = 128 * 1024;

/// The settings of a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Settings {
    /// The number of partitions, each with three replicas.
    pub partitions: u32,
    /// Bytes of values produced before the measurement.
    pub preload_bytes: u64,
    /// Records per second during the measurement.
    pub rate: u32,
    /// The time to measure before the node is added, in seconds.
    pub seconds: u64,
}

/// The results of a measurement.
#[derive(Clone, Debug, Serialize)]
pub struct Grown {
    /// The settings of the measurement.
    pub settings: Settings,
    /// Replicas by node, after the moves.
    pub replicas: BTreeMap<NodeId, usize>,
    /// The moved replicas.
    pub moved: Moved,
    /// The time between the first and the last moment at which a move was seen under way, in seconds.
    pub move_seconds: f64,
    /// Latencies before the node was added.
    pub before: Latencies,
    /// Latencies from the start of the node to the last move.
    pub during: Latencies,
    /// All acknowledged records, with the preloaded ones.
    pub acknowledged: u64,
    /// Records that failed. They may have been appended or not.
    pub failed: u64,
    /// The error of the first of them.
    pub failure: Option<String>,
    /// The records that were read back, or how they differ from the acknowledged ones.
    pub read_back: Result<ReadBack, String>,
}

impl Grown {
    /// The difference in replicas between the fullest and the emptiest node.
    #[must_use]
    pub fn unevenness(&self) -> usize {
        let counts = || self.replicas.values();
        counts().max().zip(counts().min()).map_or(0, |(most, fewest)| most - fewest)
    }

    /// MiB moved per second, counting only the data that existed when the node was added.
    #[must_use]
    pub fn mib_per_second(&self) -> f64 {
        mib(self.moved.bytes) / self.move_seconds
    }

    /// The limit of all senders together, in MiB per second.
    #[must_use]
    pub fn limit_mib_per_second(&self) -> f64 {
        mib(CATCH_UP_BYTES_PER_SECOND) * self.moved.senders as f64
    }

    /// The 99th percentile during the moves, divided by that before them.
    #[must_use]
    pub fn p99_ratio(&self) -> f64 {
        self.during.p99_ms / self.before.p99_ms
    }
}

/// The time span in which moves were seen under way.
#[derive(Clone, Copy, Debug)]
struct Span {
    first: Instant,
    last: Instant,
}

/// Runs the measurement on a new cluster.
///
/// # Errors
/// If the cluster does not come up, the node does not get its share in time, or the records cannot be read.
pub async fn grow(settings: Settings) -> Result<Grown, String> {
    let limit = format!("{CATCH_UP_BYTES_PER_SECOND}B");
    let throttle = [("QUORATE_RAFT__CATCH_UP_BYTES_PER_SECOND", limit.as_str())];
    let mut cluster = Cluster::try_start(NodeKind::Shipped, 3, &throttle).await?;
    let client = connect(&cluster.servers(), CALL_TIMEOUT).await?;
    let topic: TopicName = TOPIC.parse().map_err(|error| format!("{TOPIC}: {error}"))?;
    let config = TopicConfig { partitions: settings.partitions, replication_factor: 3, ..TopicConfig::default() };
    create_topic(&client, &topic, config).await?;
    let ledger = Arc::new(Mutex::new(Ledger::new(settings.partitions)));
    let target = Target { servers: cluster.servers(), topic, partitions: settings.partitions };
    let topic = &target.topic;

    let began = Instant::now();
    preload(&target, settings.preload_bytes, &ledger).await?;
    eprintln!("preloaded {:.0} MiB in {:.1} s", mib(settings.preload_bytes), began.elapsed().as_secs_f64());
    eventually("all replicas agree", AGREE_MAX, async || replicas_agree(&client, topic).await).await?;

    let load = PacedLoad::start(&target, settings.rate, &ledger).await?;
    sleep(WARM).await;
    let measured = Instant::now();
    sleep(Duration::from_secs(settings.seconds)).await;
    let before = partitions(&client, topic).await?;
    let added = Instant::now();
    let seed = cluster.nodes[0].peer_address();
    cluster.start_another(WayIn::Join(seed));
    let moves = moves(&client).await?;
    let after = partitions(&client, topic).await?;
    eprintln!("{} replicas were moved within {:.1} s", placement::moved(&before, &after).replicas, moves.seconds());
    let Produced { latencies, failed, failure } = load.stop().await?;

    eventually("all replicas agree", AGREE_MAX, async || replicas_agree(&client, topic).await).await?;
    let nodes = client.cluster_info().await.map_err(|error| error.to_string())?.nodes;
    let nodes: Vec<NodeId> = nodes.iter().map(|node| node.id).collect();
    let ledger = std::mem::replace(&mut *lock(&ledger), Ledger::new(0));
    Ok(Grown {
        settings,
        replicas: placement::replicas_by_node(&nodes, &after),
        moved: placement::moved(&before, &after),
        move_seconds: moves.seconds(),
        before: Latencies::of(&latencies, measured, added),
        during: Latencies::of(&latencies, added, moves.last),
        acknowledged: ledger.acknowledged(),
        failed,
        failure: failure.map(|error| error.to_string()),
        read_back: read_back(&client, topic, ledger).await?,
    })
}

async fn partitions(client: &Client, topic: &TopicName) -> Result<Vec<PartitionInfo>, String> {
    Ok(client.topic(topic).await.map_err(|error| error.to_string())?.partitions)
}

/// Waits until moves have begun and all of them are done.
async fn moves(client: &Client) -> Result<Span, String> {
    let began = Instant::now();
    let mut span: Option<Span> = None;
    loop {
        // If a node does not answer, ask again in the next round.
        if let Ok(tasks) = client.tasks().await {
            let now = Instant::now();
            match &mut span {
                Some(span) if !tasks.moves.is_empty() => span.last = now,
                Some(span) if !tasks.evening => return Ok(*span),
                None if !tasks.moves.is_empty() => span = Some(Span { first: now, last: now }),
                _ => {}
            }
        }
        let within = if span.is_some() { MOVES_MAX } else { JOIN_MAX };
        if began.elapsed() >= within {
            return Err(format!("the node did not receive its share of the replicas within {within:?}: {span:?}"));
        }
        sleep(LOOK_INTERVAL).await;
    }
}

impl Span {
    /// The length of the span. At least the time between two checks, since shorter spans cannot be measured.
    fn seconds(self) -> f64 {
        (self.last - self.first).max(LOOK_INTERVAL).as_secs_f64()
    }
}

/// Reads all records. The inner error says how they differ from the acknowledged ones.
async fn read_back(client: &Client, topic: &TopicName, ledger: Ledger) -> Result<Result<ReadBack, String>, String> {
    let mut judge = match ledger.judge() {
        Ok(judge) => judge,
        Err(violation) => return Ok(Err(violation)),
    };
    let consumer = client.consumer(topic).from(Position::First).fetch_bytes(FETCH_BYTES).build().await;
    let mut consumer = consumer.map_err(|error| error.to_string())?;
    let ends = consumer.end_offsets().await.map_err(|error| error.to_string())?;
    let began = Instant::now();
    while ends.iter().any(|(partition, end)| consumer.position(*partition).is_none_or(|position| position < *end)) {
        if began.elapsed() >= READ_MAX {
            return Err(format!("{topic} was not read within {READ_MAX:?}"));
        }
        for consumed in consumer.poll(POLL_WAIT).await.map_err(|error| format!("reading back: {error}"))? {
            let value = consumed.record.value.unwrap_or_default();
            if let Err(violation) = judge.take(consumed.partition, consumed.offset, &value) {
                return Ok(Err(violation));
            }
        }
    }
    Ok(judge.finish())
}

fn mib(bytes: u64) -> f64 {
    bytes as f64 / MIB as f64
}

impl fmt::Display for Grown {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Settings { partitions, preload_bytes, rate, .. } = self.settings;
        let Moved { replicas, bytes, bytes_in_the_end, senders } = self.moved;
        let counts: Vec<String> = self.replicas.iter().map(|(node, count)| format!("{node}: {count}")).collect();
        let done = self.mib_per_second();
        let limit = self.limit_mib_per_second();
        writeln!(
            formatter,
            "adding a fourth node; {partitions} partitions with three replicas, {:.0} MiB preloaded, {rate} records/s \
             of {VALUE_BYTES} bytes",
            mib(preload_bytes)
        )?;
        writeln!(formatter, "  replicas by node   {}; max - min {}", counts.join(", "), self.unevenness())?;
        writeln!(
            formatter,
            "  moved              {replicas} replicas, {:.1} MiB ({:.1} MiB including records produced during the \
             moves) in {:.1} s",
            mib(bytes),
            mib(bytes_in_the_end),
            self.move_seconds
        )?;
        writeln!(
            formatter,
            "  rate               {done:.1} MiB/s ({:.1} MiB/s including those); limit {limit:.1} MiB/s: {:.0} MiB/s \
             for each of {senders} senders",
            mib(bytes_in_the_end) / self.move_seconds,
            mib(CATCH_UP_BYTES_PER_SECOND)
        )?;
        for (when, latencies) in [("before", self.before), ("during", self.during)] {
            let Latencies { records, p50_ms, p99_ms, max_ms } = latencies;
            writeln!(
                formatter,
                "  latency {when}     p50 {p50_ms:.1} ms, p99 {p99_ms:.1} ms, max {max_ms:.1} ms of {records} records"
            )?;
        }
        writeln!(formatter, "  p99 during/before  {:.2}", self.p99_ratio())?;
        write!(formatter, "  acknowledged       {} records, {} failed", self.acknowledged, self.failed)?;
        if let Some(failure) = &self.failure {
            write!(formatter, ", first error: {failure}")?;
        }
        match &self.read_back {
            Ok(ReadBack { records, unacknowledged }) => write!(
                formatter,
                "\n  read back          every acknowledged record once and in order; {records} in total, \
                 {unacknowledged} of them not acknowledged"
            ),
            Err(violation) => write!(formatter, "\n  read back          VIOLATED: {violation}"),
        }
    }
}
