//! Measures the recovery time of many clients that lose their leader simultaneously and reconnect with TLS and
//! authentication.

use std::{
    fmt::{self, Display},
    path::Path,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate::{NodeState, Producer, Record, TopicName};
use serde::Serialize;
use tokio::{task::JoinSet, time::timeout};

use super::{
    cluster::{ChaosCluster, Network, Shape, connect},
    overload::allow,
};
use crate::harness::{NodeKind, eventually};

const NODES: u16 = 3;
const SEGMENT_BYTES: u64 = 64 << 20;
const TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of clients that connect concurrently.
const CONNECTING_MAX: usize = 32;
/// An arbitrary timestamp.
const TIMESTAMP_MS: i64 = 1_700_000_000_000;
const RECORD_BYTES: usize = 1_024;

/// The waiting times of clients, in seconds.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Waits {
    /// The median.
    pub p50: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The longest.
    pub max: f64,
}

/// The results.
#[derive(Clone, Debug, Serialize)]
pub struct Crowd {
    /// The clients of the leader that was killed.
    pub clients: usize,
    /// The time from the kill until the new leader acknowledged a record of each client.
    pub reconnected: Waits,
}

impl Display for Crowd {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Waits { p50, p99, max } = self.reconnected;
        write!(
            formatter,
            "{} clients reconnect: served after {p50:.2} s (p50), {p99:.2} s (p99), {max:.2} s (all)",
            self.clients
        )
    }
}

impl Waits {
    fn of(mut times: Vec<Duration>) -> Self {
        times.sort_unstable();
        let at = |share: f64| {
            let rank = (times.len() as f64 * share).ceil() as usize;
            times.get(rank.saturating_sub(1)).map_or(f64::NAN, Duration::as_secs_f64)
        };
        Self { p50: at(0.5), p99: at(0.99), max: at(1.0) }
    }
}

/// Kills the node that serves all of these clients.
///
/// # Errors
/// If the cluster does not come up, or a client is not served in time.
pub async fn crowd(clients: u32, directory: &Path) -> Result<Crowd, String> {
    allow(clients)?;
    let shape = Shape {
        kind: NodeKind::Shipped,
        network: Network::PeerProxies,
        segment_bytes: SEGMENT_BYTES,
        settings: vec![("QUORATE_LIMITS__CLIENT_CONNECTIONS".to_owned(), "8192".to_owned())],
    };
    let mut cluster = ChaosCluster::start(NODES, shape, directory).await?;
    cluster.require_login().await?;
    let reconnected = reconnect(&mut cluster, clients).await?;
    for node in &mut cluster.nodes {
        node.try_stop().await?;
    }
    Ok(Crowd { clients: clients as usize, reconnected })
}

async fn reconnect(cluster: &mut ChaosCluster, clients: u32) -> Result<Waits, String> {
    let topic = name("crowd")?;
    let servers = cluster.servers();
    let client = connect(&servers, TIMEOUT).await?;
    cluster.create_topic(&client, &topic, 1).await?;
    let ready = |_| async {
        let producer = connect(&servers, TIMEOUT).await?.producer(&topic).linger(Duration::ZERO).build().await;
        let producer = producer.map_err(|error| error.to_string())?;
        send(&producer).await?;
        Ok::<_, String>(producer)
    };
    let mut producers = Vec::new();
    let mut connecting = stream::iter((0..clients).map(ready)).buffer_unordered(CONNECTING_MAX);
    while let Some(producer) = connecting.next().await {
        producers.push(producer?);
    }
    let found = client.topic(&topic).await.map_err(|error| error.to_string())?;
    let leader =
        found.partitions.first().and_then(|partition| partition.leader).ok_or("the partition has no leader")?;
    let node = usize::try_from(leader.0).ok().and_then(|id| cluster.nodes.get_mut(id - 1)).ok_or("no such node")?;
    node.kill_9();
    let killed = Instant::now();
    let mut served = JoinSet::new();
    for producer in producers {
        served.spawn(async move {
            let sent = send(&producer).await;
            (sent, killed.elapsed())
        });
    }
    let mut waits = Vec::new();
    while let Some(ended) = served.join_next().await {
        let (sent, after) = ended.map_err(|error| error.to_string())?;
        sent?;
        waits.push(after);
    }
    node.start();
    let back = async || {
        let nodes = client.cluster_info().await.map_err(|error| error.to_string())?.nodes;
        let down = nodes.iter().find(|node| node.state != NodeState::Up);
        down.map_or(Ok(()), |node| Err(format!("node {} is {:?}", node.id, node.state)))
    };
    eventually("all nodes are up", TIMEOUT, back).await?;
    Ok(Waits::of(waits))
}

fn record() -> Record {
    static VALUE: [u8; RECORD_BYTES] = [b'q'; RECORD_BYTES];
    Record::new(Bytes::from_static(&VALUE), TIMESTAMP_MS)
}

async fn send(producer: &Producer) -> Result<(), String> {
    let sending = async { producer.send(record().into()).await?.await };
    match timeout(TIMEOUT, sending).await {
        Ok(sent) => sent.map(|_| ()).map_err(|error| error.to_string()),
        Err(_) => Err(format!("a client was not served within {TIMEOUT:?}")),
    }
}

pub(super) fn name(topic: &str) -> Result<TopicName, String> {
    topic.parse().map_err(|error| format!("{topic}: {error}"))
}
