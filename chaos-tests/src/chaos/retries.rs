//! Forces retries of batches that were already appended, while leaders fail: requests arrive, but their responses are
//! lost. Every batch is one record.

use std::{
    fmt::{self, Display},
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use quorate::TopicName;
use serde::Serialize;

use super::{
    Outcome,
    cluster::{ChaosCluster, Network, Shape, connect},
    tally::{Load, Producers, Tally, tally},
};
use crate::{
    harness::NodeKind,
    proxy::{CLIENTS, Link, Rule},
};

const NODES: u16 = 3;
const TOPIC: &str = "retries";
const LOAD: Load = Load { producers: 4, partitions: 24, deliveries_max: 4_096 };
const TIMEOUT: Duration = Duration::from_secs(15);
const SEGMENT_BYTES: u64 = 64 << 20;
/// Responses are lost for `MUTE_FOR`. Then connections are restored and work for `HEARD_FOR`.
const MUTE_FOR: Duration = Duration::from_millis(40);
const HEARD_FOR: Duration = Duration::from_millis(110);
/// A node is killed every `KILL_EVERY` and started again after `DOWN_FOR`.
const KILL_EVERY: Duration = Duration::from_secs(5);
const DOWN_FOR: Duration = Duration::from_secs(1);

/// The results of the retries.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Retries {
    /// The number of retries that were requested.
    pub asked: u64,
    /// Records acknowledged as duplicates, because an earlier try had been appended.
    pub recognised: u64,
    /// The number of kills.
    pub kills: u64,
    /// The total duration, in seconds.
    pub seconds: f64,
    /// The records at the end.
    #[serde(flatten)]
    pub tally: Tally,
}

impl Retries {
    /// Checks that each record is present exactly once, at its acknowledged offset. Inconclusive if there were fewer
    /// retries than requested.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        let enough = if self.recognised < self.asked { Outcome::Inconclusive } else { Outcome::Passed };
        self.tally.outcome().max(enough)
    }
}

impl Display for Retries {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { asked, recognised, kills, seconds, tally } = self;
        writeln!(
            formatter,
            "retries of already appended batches: {recognised} of {asked}, with {kills} kills, in {seconds:.0} s"
        )?;
        write!(formatter, "{tally}")
    }
}

/// Forces `asked` retries, or as many as occur in `within`, on a new cluster whose files are below `directory`.
///
/// # Errors
/// If the cluster does not come up, or its records cannot be read.
pub async fn retries(asked: u64, within: Duration, directory: &Path) -> Result<Retries, String> {
    let shape = Shape {
        kind: NodeKind::PowerLoss,
        network: Network::Proxies,
        segment_bytes: SEGMENT_BYTES,
        settings: Vec::new(),
    };
    let mut cluster = ChaosCluster::start(NODES, shape, directory).await?;
    let servers = cluster.servers();
    let topic: TopicName = TOPIC.parse().map_err(|error| format!("{TOPIC}: {error}"))?;
    let client = connect(&servers, TIMEOUT).await?;
    cluster.create_topic(&client, &topic, LOAD.partitions).await?;

    let producers = Producers::start(&servers, &topic, LOAD).await?;
    let progress = Arc::clone(&producers.progress);
    let began = Instant::now();
    let kills = break_off(&mut cluster, began + within, || progress.recognised.load(Relaxed) >= asked).await?;
    let known = producers.stop().await?;
    let seconds = began.elapsed().as_secs_f64();
    let tally = tally(&client, &topic, LOAD.producers, &known).await?;
    for node in &mut cluster.nodes {
        node.try_stop().await?;
    }
    Ok(Retries { asked, recognised: progress.recognised.load(Relaxed), kills, seconds, tally })
}

/// Loses answers and kills nodes, one after the other, until `is_enough` or the deadline. Returns the number of kills.
async fn break_off(cluster: &mut ChaosCluster, deadline: Instant, is_enough: impl Fn() -> bool) -> Result<u64, String> {
    let answers: Vec<(Link, Rule)> =
        (1..=u64::from(NODES)).map(|node| (Link { from: node, to: CLIENTS }, Rule::Drop)).collect();
    let mut kills: u64 = 0;
    let mut killed_at: Instant = Instant::now();
    let mut down: Option<usize> = None;
    while !is_enough() && Instant::now() < deadline {
        cluster.break_links(1, answers.clone())?;
        tokio::time::sleep(MUTE_FOR).await;
        cluster.heal(1)?;
        tokio::time::sleep(HEARD_FOR).await;
        match down {
            Some(at) if killed_at.elapsed() >= DOWN_FOR => {
                cluster.nodes[at].start();
                down = None;
            }
            None if killed_at.elapsed() >= KILL_EVERY => {
                let at = (kills % u64::from(NODES)) as usize;
                cluster.nodes[at].kill_9();
                kills += 1;
                killed_at = Instant::now();
                down = Some(at);
            }
            _ => {}
        }
    }
    if let Some(at) = down {
        cluster.nodes[at].start();
    }
    Ok(kills)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_few_retries_prove_nothing() {
        let tally = Tally { acknowledged: 1, read: 1, ..Tally::default() };
        let of = |recognised, tally| Retries { asked: 10, recognised, tally, ..Retries::default() }.outcome();
        assert_eq!(of(10, tally), Outcome::Passed);
        assert_eq!(of(9, tally), Outcome::Inconclusive);
        assert_eq!(of(9, Tally { duplicates: 1, ..tally }), Outcome::Violated);
    }
}
