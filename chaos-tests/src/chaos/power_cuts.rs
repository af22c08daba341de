//! Repeatedly cuts the power of all nodes at the same time, while the cluster is under load.
//!
//! The cluster runs in this process with in-memory disks, so that a cycle takes about a second. A power cut treats
//! unsynced data as a real disk does: it may tear writes, and persist later writes without earlier ones.
//! [`run()`](super::run()) kills real processes.

use std::{
    fmt::{self, Display},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use quorate::{TopicConfig, TopicName};
use quorate_faulty_vfs::SplitMix64;
use quorate_testing::{Cluster, TestingError};
use serde::Serialize;

use super::{
    Outcome,
    options::SEGMENT_BYTES,
    tally::{Load, Producers, Progress, Tally, tally},
};
use crate::harness::eventually;

const NODES: u16 = 3;
const TOPIC: &str = "cuts";
const LOAD: Load = Load { producers: 3, partitions: 12, deliveries_max: 24 };
/// Timeout for every partition to acknowledge a record after a cut.
const WRITABLE_MAX: Duration = Duration::from_secs(30);
/// The longest time for which the cluster works before the next cut, in milliseconds.
const WORKS_MS_MAX: u64 = 250;

/// The results of the power cuts.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct PowerCuts {
    /// The number of power cuts. Before each, every partition acknowledged records.
    pub cuts: u64,
    /// The median time from a cut until every partition acknowledged records again, in seconds.
    pub writable_p50_seconds: f64,
    /// The longest such time, in seconds.
    pub writable_max_seconds: f64,
    /// The total duration of all cuts, in seconds.
    pub seconds: f64,
    /// The records at the end.
    #[serde(flatten)]
    pub tally: Tally,
}

impl PowerCuts {
    /// Checks that each record is present exactly once, at its acknowledged offset.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        self.tally.outcome()
    }
}

impl Display for PowerCuts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cuts, writable_p50_seconds: p50, writable_max_seconds: max, seconds, tally } = self;
        writeln!(
            formatter,
            "power cuts of all nodes: {cuts} in {seconds:.0} s; all partitions acknowledge writes again after \
             {p50:.2} s (p50), {max:.2} s (max)"
        )?;
        write!(formatter, "{tally}")
    }
}

/// Cuts the power of all nodes `cuts` times. The seed decides when, and what is left on the disks.
///
/// # Errors
/// If the cluster does not come up, or does not work again after a cut.
pub async fn power_cuts(cuts: u64, seed: u64) -> Result<PowerCuts, String> {
    let said = |error: TestingError| error.to_string();
    let mut random = SplitMix64::new(seed);
    let mut cluster = Cluster::start(NODES).await.map_err(said)?;
    let topic: TopicName = TOPIC.parse().map_err(|error| format!("{TOPIC}: {error}"))?;
    let client = cluster.client().await.map_err(said)?;
    let config = TopicConfig { partitions: LOAD.partitions, segment_bytes: SEGMENT_BYTES, ..TopicConfig::default() };
    client.create_topic(&topic, config).await.map_err(|error| error.to_string())?;
    let producers = Producers::start(&cluster.servers(), &topic, LOAD).await?;
    let progress = Arc::clone(&producers.progress);
    let began = Instant::now();
    works(&progress).await?;
    let mut times = Vec::new();
    for cut in 0..cuts {
        tokio::time::sleep(Duration::from_millis(random.below(WORKS_MS_MAX))).await;
        cluster.power_cut(random.next_number()).map_err(said)?;
        let cut_at = Instant::now();
        cluster.restart_all().await.map_err(|error| format!("after cut {cut}: {error}"))?;
        works(&progress).await.map_err(|why| format!("after cut {cut}: {why}"))?;
        times.push(cut_at.elapsed().as_secs_f64());
    }
    let known = producers.stop().await?;
    let seconds = began.elapsed().as_secs_f64();
    let tally = tally(&client, &topic, LOAD.producers, &known).await?;
    times.sort_unstable_by(f64::total_cmp);
    let writable_p50_seconds = times.get(times.len() / 2).copied().unwrap_or_default();
    let writable_max_seconds = times.last().copied().unwrap_or_default();
    Ok(PowerCuts { cuts, writable_p50_seconds, writable_max_seconds, seconds, tally })
}

/// Waits until every partition has acknowledged a new record.
async fn works(progress: &Progress) -> Result<(), String> {
    let count = || progress.acknowledged.iter().map(|count| count.load(Relaxed)).collect::<Vec<_>>();
    let before = count();
    let look = async || match count().iter().zip(&before).position(|(now, before)| now == before) {
        Some(partition) => Err(format!("partition {partition} does not")),
        None => Ok(()),
    };
    eventually("every partition acknowledges a record", WRITABLE_MAX, look).await.map(drop)
}
