//! Floods a healthy cluster with one kind of request at a time, and checks that it stays calm: a quiet client and an
//! administrator are served, no leader changes, no node logs an error, and the overload ends with the flood.

mod clients;
mod quiet;

use std::{
    fmt::{self, Display},
    path::Path,
    time::Duration,
};

use quorate::{Client, TopicName};
use serde::Serialize;

pub use self::clients::FloodKind;
use self::clients::Flooders;
use super::{
    cluster::{ChaosCluster, Network, Shape, connect},
    crowd::name,
    overload::allow,
};
use crate::harness::{NodeKind, eventually};

const NODES: u16 = 3;
const SEGMENT_BYTES: u64 = 64 << 20;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The time for which the quiet client runs alone.
const ALONE: Duration = Duration::from_secs(2);
/// The time after a flood within which the cluster must be back to normal.
const CALM_MAX: Duration = Duration::from_secs(10);

/// The size of the floods.
#[derive(Clone, Copy, Debug)]
pub struct FloodOptions {
    /// The number of flooding clients, each with its own connections.
    pub clients: u32,
    /// The number of partitions of the flooded topic.
    pub partitions: u32,
    /// The duration of each flood.
    pub duration: Duration,
}

/// The results of one flood.
#[derive(Clone, Debug, Serialize)]
pub struct Flood {
    /// What the clients sent.
    pub kind: FloodKind,
    /// Their successful operations per second.
    pub per_second: f64,
    /// Their failed operations.
    pub failed: u64,
    /// The median latency of the quiet client before the flood, in milliseconds.
    pub alone_p50_ms: f64,
    /// The same during the flood.
    pub p50_ms: f64,
    /// Its 99th percentile.
    pub p99_ms: f64,
    /// A report of an overload at the end of the flood.
    pub condition: Option<String>,
    /// The time from the end of the flood until no node reported a condition, in seconds.
    pub calm_after_seconds: f64,
}

/// The results of all floods.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Floods {
    /// The floods, in order.
    pub floods: Vec<Flood>,
    /// What the cluster did wrong.
    pub defects: Vec<String>,
}

impl Display for Floods {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "flood          per second  failed  quiet client: alone      p50      p99  calm after")?;
        for Flood { kind, per_second, failed, alone_p50_ms, p50_ms, p99_ms, calm_after_seconds, .. } in &self.floods {
            writeln!(
                formatter,
                "{:<14} {per_second:>10.0} {failed:>7} {alone_p50_ms:>17.1} ms {p50_ms:>5.0} ms {p99_ms:>5.0} ms \
                 {calm_after_seconds:>9.1} s",
                kind.name()
            )?;
        }
        self.defects.iter().try_for_each(|defect| writeln!(formatter, "defect: {defect}"))?;
        write!(formatter, "{}", if self.defects.is_empty() { "passed" } else { "failed" })
    }
}

/// Runs these floods on a new cluster, whose files are below `directory`.
///
/// # Errors
/// If the cluster or the clients do not start.
pub async fn floods(kinds: &[FloodKind], options: FloodOptions, directory: &Path) -> Result<Floods, String> {
    allow(options.clients)?;
    let shape = Shape {
        kind: NodeKind::Shipped,
        network: Network::Loopback,
        segment_bytes: SEGMENT_BYTES,
        settings: Vec::new(),
    };
    let mut cluster = ChaosCluster::start(NODES, shape, directory).await?;
    let client = connect(&cluster.servers(), TIMEOUT).await?;
    let mut results = Floods::default();
    cluster.create_topic(&client, &name(quiet::TOPIC)?, u32::from(NODES)).await?;
    for kind in kinds {
        let topic = name(kind.name())?;
        cluster.create_topic(&client, &topic, kind.partitions(options.partitions)).await?;
        let flood = flood(&cluster.servers(), &client, *kind, options, &mut results.defects).await?;
        results.floods.push(flood);
        client.delete_topic(&topic).await.map_err(|error| error.to_string())?;
    }
    for node in &mut cluster.nodes {
        node.try_stop().await?;
    }
    results.defects.extend(cluster.logged_errors());
    Ok(results)
}

async fn flood(
    servers: &str,
    client: &Client,
    kind: FloodKind,
    options: FloodOptions,
    defects: &mut Vec<String>,
) -> Result<Flood, String> {
    let topic = name(kind.name())?;
    let mut flooders = Flooders::connect(servers, kind, &topic, options.clients).await?;
    eventually("the cluster is calm", TIMEOUT, async || check_calm(client).await).await?;
    let alone = quiet::run(servers, ALONE).await?;
    let terms_before = terms(client, &topic).await?;
    flooders.start();
    let beside = quiet::run(servers, options.duration).await?;
    let (succeeded, failed) = flooders.stop().await;
    let mut found = beside.failures.clone();
    if succeeded == 0 {
        found.push("no operation of the flood has succeeded".to_owned());
    }
    let calm = eventually("the cluster is back to normal", CALM_MAX, async || check_calm(client).await).await;
    let calm_after = calm.map_or_else(
        |why| {
            found.push(why);
            CALM_MAX
        },
        |((), after)| after,
    );
    let terms_after = terms(client, &topic).await?;
    let elections = terms_before.iter().zip(terms_after).filter(|(before, after)| *before != after).count();
    if elections > 0 {
        found.push(format!("{elections} partitions have had an election"));
    }
    defects.extend(found.into_iter().map(|defect| format!("{}: {defect}", kind.name())));
    Ok(Flood {
        kind,
        per_second: succeeded as f64 / options.duration.as_secs_f64(),
        failed,
        alone_p50_ms: alone.percentile_ms(50),
        p50_ms: beside.percentile_ms(50),
        p99_ms: beside.percentile_ms(99),
        condition: beside.overload,
        calm_after_seconds: calm_after.as_secs_f64(),
    })
}

/// Checks that all replicas are in sync, and that no node is overloaded or unfit.
async fn check_calm(client: &Client) -> Result<(), String> {
    let info = client.cluster_info().await.map_err(|error| error.to_string())?;
    if info.leaderless_partition_count + info.under_replicated_partition_count > 0 {
        return Err("some partitions lack a leader or a current replica".to_owned());
    }
    let conditions = client.conditions().await.map_err(|error| error.to_string())?;
    let is_trouble = |kind: &str| [quiet::OVERLOADED, "slow"].contains(&kind);
    match conditions.into_iter().find(|condition| condition.unhealthy || is_trouble(&condition.kind)) {
        Some(condition) => Err(format!("node {}: {}", condition.node, condition.message)),
        None => Ok(()),
    }
}

/// Returns the Raft term of each partition.
async fn terms(client: &Client, topic: &TopicName) -> Result<Vec<u64>, String> {
    let topic = client.topic(topic).await.map_err(|error| error.to_string())?;
    Ok(topic.partitions.iter().map(|partition| partition.leader_epoch).collect())
}
