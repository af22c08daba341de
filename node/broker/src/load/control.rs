//! The task that measures congestion, adjusts the window of appends, and reports an overload.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use quorate_node_cluster::{JoinedNode, budget::Origin};
use quorate_raft::last_tick;
use tokio::{
    task::yield_now,
    time::{Instant, sleep_until, timeout_at},
};

use super::{
    Load,
    congestion::{DiskLoad, Resource, congested},
    overload::{Overload, OverloadDetector, PERIOD},
    window::{self, Conditions, SAMPLE_TIME, WINDOW_INITIAL, WINDOW_MIN},
};
use crate::quotas::Usage;

/// The number of consecutive timers of a sample.
const PROBES: u32 = 4;
/// The time after a congestion for which the window grows slowly, and after which an idle node resets it.
const CAUTION: Duration = Duration::from_secs(1);
/// The consecutive syncs for which an append waits: the one in progress, and its own.
const SYNCS_PER_APPEND: u32 = 2;

/// Runs until the node stops. It measures only while a queue is busy.
pub(crate) async fn control_load(joined: Arc<JoinedNode>, load: Arc<Load>, usage: Arc<Usage>) {
    let engine = &joined.replicas.environment().engine;
    let mut disk = DiskLoad::default();
    let mut detector = OverloadDetector::new(Instant::now());
    let mut congested_at: Option<Instant> = None;
    let mut busy_at = Instant::now();
    let mut reported = None;
    loop {
        let is_busy = timeout_at(last_tick(PERIOD) + PERIOD, until_busy(&load)).await.is_ok();
        let lateness = if is_busy { measure_lateness().await } else { Duration::ZERO };
        let now = Instant::now();
        busy_at = if is_busy { now } else { busy_at };
        let window = load.appends.window();
        disk.update(engine.stats().writers, window == WINDOW_MIN);
        let resource = congested(lateness, disk.is_congested(), joined.delays.peer_congestion());
        congested_at = resource.map(|_| now).or(congested_at);
        // A longer route looks like a congested one. The queues of this node itself are no part of the distance.
        let round_trip =
            if resource == Some(Resource::Peers) { joined.delays.farthest() } else { joined.delays.distance() };
        let conditions = Conditions {
            duration: SAMPLE_TIME + lateness * PROBES,
            base_latency: round_trip + disk.latency() * SYNCS_PER_APPEND,
            is_congested: resource.is_some(),
            was_congested: congested_at.is_some_and(|at| now < at + CAUTION),
        };
        let appends = load.appends.sample();
        let next = match is_busy {
            true => window::next(window, &appends, conditions),
            false if now < busy_at + CAUTION => window,
            false => WINDOW_INITIAL,
        };
        load.appends.set_window(next);
        // Other requests leave their queue as soon as they get a CPU.
        for (sample, resource) in [(appends, resource), (load.requests.sample(), Some(Resource::Cpu))] {
            load.delayed.fetch_add(sample.delayed, Relaxed);
            load.waited_us.fetch_add(u64::try_from(sample.waited.as_micros()).unwrap_or(u64::MAX), Relaxed);
            detector.record(&sample, resource);
        }
        let overload = detector.update(now);
        if overload != reported {
            *load.overloaded_by.lock() = overload.map(|overload| overload.resource);
            report(&joined, &usage, overload);
            reported = overload;
        }
    }
}

async fn until_busy(load: &Load) {
    tokio::select! {
        () = load.appends.until_busy() => {}
        () = load.requests.until_busy() => {}
    }
}

/// Returns the average time by which a task that waits for a timer and then for its turn is late.
async fn measure_lateness() -> Duration {
    let mut total = Duration::ZERO;
    for _ in 0..PROBES {
        let due = Instant::now() + SAMPLE_TIME / PROBES;
        sleep_until(due).await;
        yield_now().await;
        total += due.elapsed();
    }
    total / PROBES
}

fn report(joined: &JoinedNode, usage: &Usage, overload: Option<Overload>) {
    let message = overload.map(|overload| describe(joined, usage, overload));
    let node = joined.identity.node;
    match &message {
        Some(cause) => tracing::warn!(%node, cause, "this node is overloaded"),
        None => tracing::info!(%node, "this node is no longer overloaded"),
    }
    joined.set_notice("overloaded", message.map(|cause| format!("overloaded: {cause}")));
}

fn describe(joined: &JoinedNode, usage: &Usage, overload: Overload) -> String {
    let (resource, remedy) = match overload.resource {
        Resource::Cpu if overload.topic.is_none() => ("its CPUs", "send fewer requests, or add CPUs or nodes"),
        Resource::Cpu => ("its CPUs", "use larger batches, or add CPUs or nodes"),
        Resource::Disk => ("its disk", "use compression or faster disks, or add nodes"),
        Resource::Peers => ("the network or the other nodes", "check the bandwidth and the load of the other nodes"),
    };
    let sender = match overload.origin {
        Origin::User(account) => usage.user_of(account).map(|user| format!("user {user}")),
        Origin::Address(_) => None,
    };
    // A quota for all unauthenticated clients would also limit the quiet ones.
    let quota = if sender.is_some() { "set a quota, " } else { "" };
    let sender = sender.unwrap_or_else(|| overload.origin.to_string());
    let state = joined.metadata.state();
    let topic = overload.topic.and_then(|topic| state.topic(topic));
    let target = topic.map(|topic| format!(", to topic {}", topic.name)).unwrap_or_default();
    format!(
        "clients send more than {resource} can handle, so the busiest ones have to wait; the most comes from \
         {sender}{target}; {quota}{remedy}"
    )
}
