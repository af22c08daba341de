//! Measures whether replication is pipelined: the throughput of one partition with and without delay between the nodes.
//!
//! A leader that waited for each response would write only one batch per round trip. This is a measurement, not a test:
//! no result is required.

use std::{
    fmt::{self, Display},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use quorate::{Delivery, Producer, Record, TopicName};
use serde::Serialize;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::cluster::{ChaosCluster, Network, Shape, connect};
use crate::{chaos::cluster::links_between, harness::NodeKind, proxy::Rule};
use quorate_cluster_config::limits::SEGMENT_BYTES_DEFAULT;

const NODES: u16 = 3;
const RECORD_BYTES: usize = 1_024;
const TOPIC: &str = "pipelining";
const TIMEOUT: Duration = Duration::from_secs(15);
/// The time to send before a measurement, until the flow is even.
const WARM: Duration = Duration::from_secs(2);
/// The maximum number of unacknowledged records of a producer.
const DELIVERIES_MAX: usize = 65_536;
/// An arbitrary timestamp.
const TIMESTAMP_MS: i64 = 1_700_000_000_000;

/// The settings of a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Settings {
    /// The number of producers, each with its own client.
    pub producers: u32,
    /// The size of a full batch, in bytes.
    pub batch_bytes: usize,
    /// The maximum number of unacknowledged batches of a producer.
    pub in_flight: usize,
    /// The delay added to every link between nodes in each direction, in milliseconds.
    pub delay_ms: u64,
    /// The duration of each measurement, in seconds.
    pub seconds: u64,
}

/// The results of a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Measured {
    /// The settings of the measurement.
    pub settings: Settings,
    /// Megabytes (10^6 bytes) of records acknowledged per second, without delay.
    pub plain_mb_per_second: f64,
    /// The same with delay.
    pub delayed_mb_per_second: f64,
}

impl Measured {
    /// The throughput with delay, divided by that without.
    #[must_use]
    pub fn ratio(&self) -> f64 {
        self.delayed_mb_per_second / self.plain_mb_per_second
    }
}

impl Display for Measured {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Settings { producers, batch_bytes, in_flight, delay_ms, seconds } = self.settings;
        writeln!(
            formatter,
            "one partition, three nodes; {producers} producers, records of {RECORD_BYTES} bytes, batches of \
             {batch_bytes} bytes, {in_flight} in flight per producer; {seconds} s each"
        )?;
        writeln!(formatter, "  without delay          {:>8.1} MB/s", self.plain_mb_per_second)?;
        writeln!(formatter, "  {delay_ms:>3} ms added each way  {:>8.1} MB/s", self.delayed_mb_per_second)?;
        write!(formatter, "  ratio                  {:>8.2}", self.ratio())
    }
}

/// Measures on a new cluster, whose files are below `directory`.
///
/// # Errors
/// If the cluster does not come up or nothing is acknowledged.
pub async fn measure(settings: Settings, directory: &Path) -> Result<Measured, String> {
    let shape = Shape {
        kind: NodeKind::Shipped,
        network: Network::PeerProxies,
        segment_bytes: SEGMENT_BYTES_DEFAULT,
        settings: Vec::new(),
    };
    let cluster = ChaosCluster::start(NODES, shape, directory).await?;
    let topic: TopicName = TOPIC.parse().map_err(|error| format!("{TOPIC}: {error}"))?;
    let client = connect(&cluster.servers(), TIMEOUT).await?;
    cluster.create_topic(&client, &topic, 1).await?;
    let acknowledged = Arc::new(AtomicU64::new(0));
    let mut tasks = JoinSet::new();
    for _ in 0..settings.producers {
        let client = connect(&cluster.servers(), TIMEOUT).await?;
        let builder = client.producer(&topic).batch_bytes(settings.batch_bytes).in_flight(settings.in_flight);
        let producer = builder.build().await.map_err(|error| error.to_string())?;
        let (sender, receiver) = mpsc::channel(DELIVERIES_MAX);
        tasks.spawn(send(producer, sender));
        tasks.spawn(count(receiver, Arc::clone(&acknowledged)));
    }
    let window = Duration::from_secs(settings.seconds);
    let plain_mb_per_second = rate(&acknowledged, window, &mut tasks).await?;
    let delay = Rule::Delay(Duration::from_millis(settings.delay_ms));
    cluster.links.install(1, links_between(1..=cluster.nodes.len() as u64).map(|link| (link, delay)).collect());
    let delayed_mb_per_second = rate(&acknowledged, window, &mut tasks).await?;
    tasks.abort_all();
    Ok(Measured { settings, plain_mb_per_second, delayed_mb_per_second })
}

async fn rate(
    acknowledged: &AtomicU64,
    window: Duration,
    tasks: &mut JoinSet<Result<(), String>>,
) -> Result<f64, String> {
    sleep(WARM).await;
    let before = acknowledged.load(Ordering::Relaxed);
    let began = Instant::now();
    // The tasks exit only if they fail.
    if let Ok(Some(ended)) = timeout(window, tasks.join_next()).await {
        return Err(format!("a producer stopped: {ended:?}"));
    }
    let bytes = (acknowledged.load(Ordering::Relaxed) - before) * RECORD_BYTES as u64;
    if bytes == 0 {
        return Err(format!("nothing was acknowledged within {window:?}"));
    }
    Ok(bytes as f64 / 1e6 / began.elapsed().as_secs_f64())
}

async fn send(producer: Producer, deliveries: mpsc::Sender<Delivery>) -> Result<(), String> {
    let value = Bytes::from(vec![b'q'; RECORD_BYTES]);
    loop {
        let delivery = producer.send(Record::new(value.clone(), TIMESTAMP_MS).into()).await;
        let delivery = delivery.map_err(|error| error.to_string())?;
        deliveries.send(delivery).await.map_err(|error| error.to_string())?;
    }
}

async fn count(mut deliveries: mpsc::Receiver<Delivery>, acknowledged: Arc<AtomicU64>) -> Result<(), String> {
    while let Some(delivery) = deliveries.recv().await {
        delivery.await.map_err(|error| error.to_string())?;
        acknowledged.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}
