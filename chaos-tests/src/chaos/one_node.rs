//! Measures how a fault on one node affects producers, while this node leads all partitions or none.
//!
//! A run with random faults cannot show this: there every node leads some partitions, so the cost of a faulty follower
//! cannot be separated from the cost of an election. Its many clients also compete with the nodes for CPU time. This
//! measurement runs only producers.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use quorate::{Client, NodeId, ReplicaRole};
use serde::Serialize;

use super::{
    cluster::{ChaosCluster, Network, Shape, connect, topic_name},
    defects::Defects,
    nemesis::Observer,
    options::TOPICS,
    timing::p99_between,
    workload::Workload,
};
use crate::{
    harness::{Node, NodeKind, eventually},
    history::Recorder,
    node_faults::NodeFaults,
};

const NODES: u16 = 3;
/// The faulty node.
const NODE: u64 = 3;
const SEGMENT_BYTES: u64 = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for leadership to move, and a node to notice that its disk fails.
const MOVED_MAX: Duration = Duration::from_secs(60);
/// The time to send before measuring.
const WARM: Duration = Duration::from_secs(3);

/// The fault of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wrong {
    /// The node is killed.
    Killed,
    /// Each sync takes this much longer.
    SlowDisk(Duration),
    /// Syncs fail.
    FailedSync,
    /// The clock is ahead by this many milliseconds, or behind if negative.
    Clock(i64),
}

/// The results of the measurement.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct OneNode {
    /// The 99th percentile of the latencies of acknowledged sends before the fault, in seconds.
    pub before_p99_seconds: f64,
    /// The number of these sends.
    pub before_acknowledged: usize,
    /// The 99th percentile during the fault, in seconds.
    pub during_p99_seconds: f64,
    /// The number of sends acknowledged during the fault.
    pub during_acknowledged: usize,
    /// The number of times that a partition got another leader or a new term during the fault.
    pub leader_changes: usize,
    /// The time until no replica of the node took part any more, in seconds. Only if its syncs fail.
    pub stopped_after_seconds: Option<f64>,
}

/// Measures for `each` before the fault, and for `each` during it. With `leads` the faulty node leads all partitions,
/// otherwise none.
///
/// # Errors
/// If the cluster does not come up or refuses a request.
pub async fn one_node(wrong: Wrong, leads: bool, each: Duration, directory: &Path) -> Result<OneNode, String> {
    let shape = Shape {
        kind: NodeKind::PowerLoss,
        network: Network::PeerProxies,
        segment_bytes: SEGMENT_BYTES,
        settings: Vec::new(),
    };
    let mut cluster = ChaosCluster::start(NODES, shape, directory).await?;
    let servers = cluster.servers();
    let client = connect(&servers, TIMEOUT).await?;
    for (topic, (_, partitions)) in (0..).zip(TOPICS) {
        cluster.create_topic(&client, &topic_name(topic)?, partitions).await?;
    }
    for node in (1..=u64::from(NODES)).filter(|node| (*node == NODE) != leads) {
        client.drain_node(NodeId(node), true).await.map_err(|error| error.to_string())?;
    }
    eventually("the leaders are on the intended nodes", MOVED_MAX, async || {
        let leading = leading(&client).await?;
        if leading.iter().all(|node| (*node == NODE) == leads) { Ok(()) } else { Err(format!("{leading:?}")) }
    })
    .await?;
    let recorder = Arc::new(Recorder::new());
    let defects = Arc::new(Defects::default());
    let workload = Workload::start_producers(1, &servers, &recorder, &defects).await?;
    let observer = Observer::start(&servers, (0..TOPICS.len() as u32).collect(), &recorder, &defects).await?;
    tokio::time::sleep(WARM).await;
    let began = recorder.now_ns();
    tokio::time::sleep(each).await;
    let changed = recorder.now_ns();
    let before = observer.changes().len();
    let stopped_after = begin(wrong, &mut cluster.nodes[NODE as usize - 1], &client).await?;
    tokio::time::sleep(each).await;
    let ended = recorder.now_ns();
    let after = observer.changes().len();
    drop((observer, workload));
    let history = recorder.take();
    if let Some(defect) = defects.take().into_iter().next() {
        return Err(defect);
    }
    let (before_p99, before_acknowledged) = p99_between(&history, began..changed);
    let (during_p99, during_acknowledged) = p99_between(&history, changed..ended);
    Ok(OneNode {
        before_p99_seconds: before_p99.as_secs_f64(),
        before_acknowledged,
        during_p99_seconds: during_p99.as_secs_f64(),
        during_acknowledged,
        leader_changes: after - before,
        stopped_after_seconds: stopped_after.map(|took| took.as_secs_f64()),
    })
}

async fn begin(wrong: Wrong, node: &mut Node, client: &Client) -> Result<Option<Duration>, String> {
    match wrong {
        Wrong::Killed => node.kill_9(),
        Wrong::SlowDisk(delay) => {
            let sync_delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
            node.set_faults(NodeFaults { sync_delay_ms, ..NodeFaults::default() })?;
        }
        Wrong::Clock(clock_offset_ms) => node.set_faults(NodeFaults { clock_offset_ms, ..NodeFaults::default() })?,
        Wrong::FailedSync => {
            let failed = Instant::now();
            node.set_faults(NodeFaults { syncs_fail: true, ..NodeFaults::default() })?;
            let stopped =
                eventually("no replica of the node is active", MOVED_MAX, async || match taking_part(client).await? {
                    0 => Ok(()),
                    count => Err(format!("{count} are")),
                });
            // If they never stop, that is the result.
            return Ok(stopped.await.ok().map(|_| failed.elapsed()));
        }
    }
    Ok(None)
}

/// The leader of each partition.
async fn leading(client: &Client) -> Result<Vec<u64>, String> {
    let mut leading = Vec::new();
    for topic in 0..TOPICS.len() as u32 {
        let info = client.topic(&topic_name(topic)?).await.map_err(|error| error.to_string())?;
        leading.extend(info.partitions.iter().map(|partition| partition.leader.map_or(0, |node| node.0)));
    }
    Ok(leading)
}

/// The number of replicas of the faulty node that still take part in their partitions.
async fn taking_part(client: &Client) -> Result<usize, String> {
    let mut count = 0;
    for topic in 0..TOPICS.len() as u32 {
        let info = client.topic(&topic_name(topic)?).await.map_err(|error| error.to_string())?;
        let replicas = info.partitions.iter().flat_map(|partition| &partition.replicas);
        let here = replicas.filter(|replica| replica.node.0 == NODE);
        count += here.filter(|replica| !matches!(replica.role, ReplicaRole::Failed | ReplicaRole::Unknown)).count();
    }
    Ok(count)
}
