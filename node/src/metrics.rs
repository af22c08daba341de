//! The node's Prometheus metrics. Their values are collected on each scrape.

mod archive;
pub(crate) mod catalog;
mod compaction;
mod mirrors;
pub(crate) mod prometheus_text;
pub(crate) mod requests;
mod samples;
pub(crate) mod topics;
mod transactions;

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use quorate_log_engine::SYNC_TIME_BOUNDS_US;
use quorate_node_broker::{Broker, counters::COUNTERS, load::Resource};
use quorate_node_cluster::{HealingCounters, JoinedNode, monitor::exposure::open_address_of};
use quorate_protocol::{NodeInfo, NodeState};
use quorate_raft::{Role, WallClock};

use self::samples::{Samples, Value};

/// Renders all metrics in the OpenMetrics text format. It waits for the group coordinators, and takes a few
/// milliseconds with thousands of partitions, so it must not run on an async worker thread.
pub(crate) fn render(broker: &Broker) -> String {
    let mut samples = Samples::default();
    samples.add(&catalog::BUILD_INFO, &[env!("CARGO_PKG_VERSION"), broker.cluster.commit().unwrap_or_default()], 1);
    requests::collect(&mut samples);
    if let Some(joined) = broker.cluster.joined() {
        collect_cluster(&mut samples, joined);
        collect_health(&mut samples, joined);
        collect_storage(&mut samples, joined);
        collect_clients(&mut samples, broker, joined);
        collect_load(&mut samples, broker);
        archive::collect(&mut samples, broker, joined);
        let mut series = topics::TopicSeries::take(broker, joined);
        let mirrors = mirrors::MirrorSeries::take(broker, joined);
        // Mirrors come first, because their alerts have no other source.
        series.make_room(mirrors.count());
        let mut unused = series.unused() - mirrors.count();
        series.left_out += mirrors.left_out;
        mirrors.collect(&mut samples);
        series.left_out += transactions::collect(&mut samples, joined, &mut unused);
        series.left_out += compaction::collect(&mut samples, joined, unused);
        series.collect(&mut samples);
    }
    samples.render()
}

fn collect_cluster(samples: &mut Samples, joined: &JoinedNode) {
    let info = joined.cluster_info(|_, _| true);
    let own = |count: fn(&NodeInfo) -> u32| {
        info.nodes.iter().find(|node| node.id == joined.identity.node).map_or(0.0, |node| f64::from(count(node)))
    };
    let leads_metadata = joined.metadata.raft().status().role == Role::Leader && info.metadata_leader.is_some();
    for (metric, value) in [
        (&catalog::UNDER_REPLICATED_PARTITIONS, f64::from(info.under_replicated_partition_count)),
        (&catalog::LEADERLESS_PARTITIONS, f64::from(info.leaderless_partition_count)),
        (&catalog::PARTITIONS, f64::from(info.partition_count)),
        (&catalog::LEADER_COUNT, own(|node| node.leader_count)),
        (&catalog::REPLICA_COUNT, own(|node| node.replica_count)),
        (&catalog::FAILED_REPLICA_COUNT, own(|node| node.failed_replica_count)),
        (&catalog::NODES, info.nodes.len() as f64),
        (&catalog::NODES_DOWN, info.nodes.iter().filter(|node| node.state == NodeState::Down).count() as f64),
        (&catalog::SUSPECTED_NODES, joined.detector.suspects().len() as f64),
        (&catalog::METADATA_LEADER, f64::from(leads_metadata)),
        (&catalog::METADATA_INDEX, info.metadata_index as f64),
        (&catalog::MOVES, joined.metadata.state().moves().count() as f64),
    ] {
        samples.add(metric, &[], value);
    }
    samples.add(&catalog::ELECTIONS, &[], joined.elections.load(Relaxed));
}

fn collect_health(samples: &mut Samples, joined: &JoinedNode) {
    let conditions = joined.own_conditions();
    let unhealthy = conditions.iter().filter(|condition| condition.unhealthy).count();
    samples.add(&catalog::UNHEALTHY_CONDITIONS, &[], unhealthy as f64);
    samples.declare(&catalog::CONDITION);
    let kinds: BTreeSet<_> = conditions.iter().map(|condition| (&condition.kind, condition.unhealthy)).collect();
    for (kind, unhealthy) in kinds {
        samples.add(&catalog::CONDITION, &[kind, &unhealthy.to_string()], 1);
    }
    samples.add(&catalog::FITNESS, &[joined.healing.fitness().name()], 1);
    let HealingCounters { demotions, reopens, rebuilds, rejoins } = &joined.healing.counters;
    for (action, count) in [("demote", demotions), ("reopen", reopens), ("rebuild", rebuilds), ("rejoin", rejoins)] {
        samples.add(&catalog::HEALING_ACTIONS, &[action], count.load(Relaxed));
    }
    samples.add(&catalog::OPEN_TO_EVERYONE, &[], f64::from(open_address_of(joined).is_some()));
    let ahead_ms = joined.clock.ahead_ms();
    samples.add(&catalog::CLOCK_SHARED, &[], f64::from(ahead_ms.is_some()));
    if let Some(ahead_ms) = ahead_ms {
        samples.add(&catalog::CLOCK_OFFSET_SECONDS, &[], ahead_ms as f64 / 1e3);
    }
    if let Some(certificate) = joined.certificates.described() {
        let left_ms = certificate.until_ms - joined.clock.now_ms();
        samples.add(&catalog::CERTIFICATE_DAYS_LEFT, &[], left_ms as f64 / 86_400_000.0);
    }
}

fn collect_storage(samples: &mut Samples, joined: &JoinedNode) {
    let environment = joined.replicas.environment();
    let engine = environment.engine.stats();
    let log_bytes = joined.replicas.statuses().log_bytes();
    let disk_size = joined.disk_size_bytes().unwrap_or(0);
    for (metric, value) in [
        (&catalog::LOG_BYTES, log_bytes),
        (&catalog::DISK_AVAILABLE_BYTES, joined.space.available()),
        (&catalog::DISK_SIZE_BYTES, disk_size),
        (&catalog::DISK_RESERVE_BYTES, joined.space.reserve()),
        (&catalog::OPEN_SEGMENTS, engine.open_segments as u64),
    ] {
        samples.add(metric, &[], value as f64);
    }
    samples.add(&catalog::LOG_WRITTEN_BYTES, &[], engine.writers.bytes);
    samples.add(&catalog::JOURNAL_MISSES, &[], engine.writers.journal_misses);
    samples.add(&catalog::SCRUBBED_BYTES, &[], engine.scrub_bytes);
    samples.add(&catalog::SCRUB_DAMAGES, &[], engine.scrub_damages);
    let syncs = engine.writers.sync_times;
    let bounds = SYNC_TIME_BOUNDS_US.iter().map(|us| *us as f64 / 1e6);
    samples.add(&catalog::FSYNC_DURATION, &[], Value::durations(syncs.sum_us, bounds, &syncs.counts));
}

fn collect_load(samples: &mut Samples, broker: &Broker) {
    let load = broker.load.stats();
    samples.add(&catalog::QUEUED_REQUESTS, &[], load.delayed);
    samples.add(&catalog::QUEUE_WAIT_SECONDS, &[], load.waited.as_secs_f64());
    samples.add(&catalog::APPEND_WINDOW, &[], load.append_window as f64);
    for resource in Resource::ALL {
        samples.add(&catalog::OVERLOADED, &[resource.name()], f64::from(load.overloaded_by == Some(resource)));
    }
}

fn collect_clients(samples: &mut Samples, broker: &Broker, joined: &Arc<JoinedNode>) {
    for (metric, counter) in [
        (&catalog::PRODUCED_BYTES, &COUNTERS.produced_bytes),
        (&catalog::PRODUCED_BATCHES, &COUNTERS.produced_batches),
        (&catalog::FETCHED_BYTES, &COUNTERS.fetched_bytes),
        (&catalog::CONSUMER_GROUP_COMMITS, &COUNTERS.group_commits),
        (&catalog::CONSUMER_GROUP_MEMBERS_LOST, &COUNTERS.group_members_lost),
    ] {
        samples.add(metric, &[], counter.load(Relaxed));
    }
    let counts = broker.coordinators.counts(joined);
    samples.add(&catalog::CONSUMER_GROUPS, &[], counts.groups as f64);
    samples.add(&catalog::CONSUMER_GROUP_MEMBERS, &[], counts.members as f64);
    // Only users with a quota have series: there may be thousands of others.
    for (user, totals) in broker.usage.totals(&joined.metadata.state()) {
        let user = &[user.as_str()];
        samples.add(&catalog::QUOTA_IN_BYTES, user, totals.in_bytes);
        samples.add(&catalog::QUOTA_OUT_BYTES, user, totals.out_bytes);
        samples.add(&catalog::QUOTA_REQUESTS, user, totals.requests);
        samples.add(&catalog::QUOTA_DELAY_SECONDS, user, totals.delayed.as_secs_f64());
        samples.add(&catalog::QUOTA_CONNECTIONS, user, totals.connections);
    }
}
