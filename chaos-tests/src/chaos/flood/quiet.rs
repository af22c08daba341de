//! The quiet client: it appends to a topic of its own, and asks for the health of the cluster.

use std::time::{Duration, Instant};

use quorate::{Client, Record};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::{TIMEOUT, name};
use crate::chaos::cluster::connect;

pub(super) const TOPIC: &str = "quiet";
/// The kind of the condition that an overloaded node reports.
pub(super) const OVERLOADED: &str = "overloaded";
const APPEND_INTERVAL: Duration = Duration::from_millis(50);
const HEALTH_INTERVAL: Duration = Duration::from_millis(500);
/// A request without a response after this long counts as starved.
const RESPONSE_MAX: Duration = Duration::from_secs(5);

/// What the quiet client has seen.
#[derive(Debug)]
pub(super) struct Observed {
    /// The latencies of its appends, in ascending order.
    latencies: Vec<Duration>,
    /// The failure that has ended its appends, and the one that has ended its health checks.
    pub(super) failures: Vec<String>,
    /// The last report of an overload.
    pub(super) overload: Option<String>,
}

impl Observed {
    pub(super) fn percentile_ms(&self, percent: usize) -> f64 {
        let latency = self.latencies.get(self.latencies.len() * percent / 100);
        latency.map_or(f64::NAN, |latency| latency.as_secs_f64() * 1e3)
    }
}

/// Runs the client on its own thread, so that it does not wait behind the tasks of the flooding clients.
pub(super) async fn run(servers: &str, duration: Duration) -> Result<Observed, String> {
    let servers = servers.to_owned();
    let on_thread = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| error.to_string())?.block_on(observe(&servers, Instant::now() + duration))
    };
    tokio::task::spawn_blocking(on_thread).await.map_err(|error| error.to_string())?
}

async fn observe(servers: &str, until: Instant) -> Result<Observed, String> {
    let client = connect(servers, TIMEOUT).await?;
    let mut latencies = Vec::new();
    let mut overload = None;
    let (appended, checked) =
        tokio::join!(append(&client, until, &mut latencies), check_health(&client, until, &mut overload));
    latencies.sort_unstable();
    Ok(Observed { latencies, failures: [appended, checked].into_iter().filter_map(Result::err).collect(), overload })
}

async fn append(client: &Client, until: Instant, latencies: &mut Vec<Duration>) -> Result<(), String> {
    let producer = in_time("a new producer", client.producer(&name(TOPIC)?).linger(Duration::ZERO).build()).await?;
    let mut ticks = interval(APPEND_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while ticks.tick().await.into_std() < until {
        let began = Instant::now();
        let record = Record::new(latencies.len().to_string(), 0);
        in_time("an append", async { producer.send(record.into()).await?.await }).await?;
        latencies.push(began.elapsed());
    }
    Ok(())
}

async fn check_health(client: &Client, until: Instant, overload: &mut Option<String>) -> Result<(), String> {
    let mut ticks = interval(HEALTH_INTERVAL);
    while ticks.tick().await.into_std() < until {
        for condition in in_time("a health check", client.conditions()).await? {
            if condition.unhealthy {
                return Err(format!("node {} is unhealthy: {}", condition.node, condition.message));
            }
            if condition.kind == OVERLOADED {
                *overload = Some(condition.message);
            }
        }
    }
    Ok(())
}

async fn in_time<T, E: std::fmt::Display>(
    what: &str,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    let result = timeout(RESPONSE_MAX, request).await;
    let result = result.map_err(|_| format!("{what} of the quiet client took more than {RESPONSE_MAX:?}"))?;
    result.map_err(|error| format!("{what} of the quiet client failed: {error}"))
}
