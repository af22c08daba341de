//! The lifetime of one simulated cluster: dozens of events in sequence, with checks after each. It finds faults that
//! accumulate, which a run with a few faults on a new cluster cannot. See `docs/internals/simulation.md`.
//!
//! `machines.rs` runs the nodes, `workload.rs` the topics, `events.rs`, `growth.rs` and `rollouts.rs` have what happens
//! to them, and `checks.rs` what must hold afterward.

mod checks;
mod events;
mod growth;
mod machines;
mod rollouts;
mod workload;

use std::time::{Duration, Instant};

use quorate::Client;
use quorate_faulty_vfs::SplitMix64;

pub use self::events::Event;
use self::{machines::Machines, workload::Workload};
use crate::harness::eventually;

/// The CPU time after which a run counts as hung, for each event.
pub const CPU_TIME_PER_EVENT_MAX: Duration = Duration::from_secs(60);
/// The timeout of each wait. It covers a rebuild, the replacement of a metadata voter, and a rebalance.
const WITHIN: Duration = Duration::from_secs(150);

/// A cluster, its clients and its operator.
struct Lifetime {
    random: SplitMix64,
    machines: Machines,
    workload: Workload,
    /// The rows of the largest key-value store before the first event.
    initial_rows: Option<usize>,
}

/// Runs a cluster through `count` events of these kinds, or of all if there are none. `report` gets a line for each.
/// The nodes' logs are written to the current directory.
///
/// # Errors
/// The first violation, with the event after which it was found.
pub async fn run(seed: u64, count: u32, kinds: &[Event], mut report: impl FnMut(&str)) -> Result<(), String> {
    let began = Instant::now();
    let mut lifetime = Lifetime::begin(seed).await.map_err(|why| format!("at the start: {why}"))?;
    let kinds = if kinds.is_empty() { <Event as clap::ValueEnum>::value_variants() } else { kinds };
    for number in 1..=count {
        let event = kinds[lifetime.below(kinds.len())];
        let machine = lifetime.below(lifetime.machines.all.len());
        let name = format!("event {number}, {event} of {}", lifetime.machines.all[machine].name);
        report(&format!("{:6.0} s  {name}", began.elapsed().as_secs_f64()));
        lifetime.inject(event, machine).await.map_err(|why| format!("during {name}: {why}"))?;
        lifetime.check().await.map_err(|why| format!("after {name}: {why}"))?;
    }
    Ok(())
}

impl Lifetime {
    async fn begin(seed: u64) -> Result<Self, String> {
        let mut lifetime = Self {
            random: SplitMix64::new(seed),
            machines: Machines::start(),
            workload: Workload::default(),
            initial_rows: None,
        };
        lifetime.wait_until_healed().await?;
        let client = lifetime.machines.client().await?;
        for replication_factor in [1, 2, 3, 5] {
            lifetime.workload.add_topic(&client, replication_factor).await?;
        }
        lifetime.check().await?;
        lifetime.initial_rows = lifetime.machines.all.iter().filter_map(|machine| machine.node.store_rows()).max();
        Ok(lifetime)
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random.below(limit as u64) as usize
    }

    /// Polls a condition with one client, and acts as the service manager meanwhile.
    async fn wait<T>(
        &mut self,
        what: &str,
        mut condition: impl AsyncFnMut(&Self, &Client) -> Result<T, String>,
    ) -> Result<T, String> {
        let mut connected = None;
        let poll = async || {
            if let Err(exit) = self.machines.supervise() {
                return Ok(Err(exit));
            }
            let client = match connected.take() {
                Some(client) => client,
                None => self.machines.client().await?,
            };
            condition(self, connected.insert(client)).await.map(Ok)
        };
        eventually(what, WITHIN, poll).await?.0
    }

    /// Lets between one and this many seconds pass.
    async fn pass_time(&mut self, seconds_max: u64) -> Result<(), String> {
        let seconds = 1 + self.random.below(seconds_max);
        self.pass_seconds(seconds).await
    }

    async fn pass_seconds(&mut self, seconds: u64) -> Result<(), String> {
        for _ in 0..seconds {
            tokio::time::sleep(Duration::from_secs(1)).await;
            self.machines.supervise()?;
        }
        Ok(())
    }
}

fn failed(error: impl std::fmt::Display) -> String {
    error.to_string()
}
