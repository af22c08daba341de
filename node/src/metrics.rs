//! The metrics of the node for Prometheus. Gauges and counters are read when Prometheus asks.

mod quotas;
pub(crate) mod requests;
mod topics;

use std::{collections::BTreeSet, sync::atomic::Ordering::Relaxed};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, text},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
    registry::Registry,
};
use quorate_log_engine::{SYNC_TIME_BOUNDS_US, SyncTimes};
use quorate_node_broker::{Broker, counters::COUNTERS};
use quorate_node_cluster::{Member, monitor::exposure::open_address_of};
use quorate_protocol::{ClusterInfo, Condition, NodeState};
use quorate_raft::{Role, WallClock};

/// Renders all metrics in the OpenMetrics text format. Takes a few milliseconds with thousands of partitions, and waits for the
/// coordinators of this node: only for threads that may wait.
pub(crate) fn render(broker: &Broker) -> String {
    let cluster = &broker.cluster;
    let mut registry = Registry::with_prefix("quorate");
    registry.register_collector(Box::new(BuildInfo { commit: cluster.commit() }));
    registry.register_collector(Box::new(requests::Answers));
    if let Some(member) = cluster.member() {
        registry.register_collector(Box::new(Snapshot::take(broker, member)));
        registry.register_collector(Box::new(quotas::QuotaUse::take(broker, member)));
        registry.register_collector(Box::new(topics::Labelled::take(broker, member)));
    }
    let mut text = String::new();
    match text::encode(&mut text, &registry) {
        Ok(()) => text,
        // Writing to a string does not fail.
        Err(error) => format!("# {error}\n"),
    }
}

/// Which build this is.
#[derive(Debug)]
struct BuildInfo {
    commit: Option<&'static str>,
}

impl Collector for BuildInfo {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        let help = "1, with the version and the commit of the program; the commit is empty if it is not known";
        let mut family = encoder.encode_descriptor("build_info", help, None, MetricType::Gauge)?;
        let labels = [("version", env!("CARGO_PKG_VERSION")), ("commit", self.commit.unwrap_or_default())];
        family.encode_family(&labels)?.encode_gauge(&1_i64)
    }
}

/// All metrics at one moment.
#[derive(Debug)]
struct Snapshot {
    gauges: Vec<(&'static str, &'static str, f64)>,
    counters: Vec<(&'static str, &'static str, u64)>,
    sync_times: SyncTimes,
    conditions: Vec<Condition>,
}

impl Snapshot {
    fn take(broker: &Broker, member: &Member) -> Self {
        let info: ClusterInfo = member.cluster_info(|_, _| true);
        let engine = member.replicas.environment().engine.stats();
        let us = info.nodes.iter().find(|node| node.id == member.identity.node);
        let state = member.metadata.state();
        let down = info.nodes.iter().filter(|node| node.state == NodeState::Down).count();
        let leads_metadata = member.metadata.raft().status().role == Role::Leader && info.metadata_leader.is_some();
        let of_us = |count: fn(&quorate_protocol::NodeInfo) -> u32| us.map_or(0.0, |node| f64::from(count(node)));
        let said = member.versioned_status(None).status;
        let log_bytes: u64 =
            said.iter().flat_map(|status| status.replicas.iter()).map(|replica| replica.log_bytes).sum();
        let groups = broker.coordinators.counts(member);
        let counters = &COUNTERS;
        let conditions = member.own_conditions();
        let unhealthy = conditions.iter().filter(|condition| condition.unhealthy).count();
        let mut taken = Self {
            gauges: vec![
                (
                    "under_replicated_partitions",
                    "Partitions with a replica that is down, failed or behind, as this node sees it",
                    f64::from(info.under_replicated_partition_count),
                ),
                (
                    "leaderless_partitions",
                    "Partitions that no node leads with a majority, as this node sees it",
                    f64::from(info.leaderless_partition_count),
                ),
                ("partitions", "Partitions of the cluster", f64::from(info.partition_count)),
                ("leader_count", "Partitions that this node leads", of_us(|node| node.leader_count)),
                ("replica_count", "Partition replicas placed on this node", of_us(|node| node.replica_count)),
                (
                    "failed_replica_count",
                    "Replicas of this node that were refused, have stopped or are damaged",
                    of_us(|node| node.failed_replica_count),
                ),
                ("nodes", "Registered nodes", info.nodes.len() as f64),
                ("nodes_down", "Registered nodes that do not answer this one", down as f64),
                (
                    "suspected_nodes",
                    "Nodes that have not answered the pings of this one",
                    member.detector.suspects().len() as f64,
                ),
                ("metadata_leader", "1 if this node leads the metadata group", f64::from(u8::from(leads_metadata))),
                ("metadata_index", "The metadata index that this node has applied", info.metadata_index as f64),
                ("moves", "Replicas on their way from one node to another", state.moves().count() as f64),
                ("log_bytes", "Bytes of the logs of this node's partition replicas", log_bytes as f64),
                (
                    "disk_available_bytes",
                    "Bytes free on the disk of the logs, as last looked",
                    member.space.available() as f64,
                ),
                ("disk_size_bytes", "The size of that disk", disk_size(member) as f64),
                (
                    "disk_reserve_bytes",
                    "Bytes kept free there: with fewer, this node takes no records",
                    member.space.reserve() as f64,
                ),
                (
                    "consumer_groups",
                    "Consumer groups that this node coordinates and has been asked for",
                    groups.groups as f64,
                ),
                ("consumer_group_members", "Members of those groups", groups.members as f64),
                (
                    "open_to_everyone",
                    "1 if whoever reaches this node, also from other machines, may do everything",
                    f64::from(u8::from(open_address_of(member).is_some())),
                ),
                ("open_segments", "Finished segments open for reading", engine.open_segments as f64),
                (
                    "unhealthy_conditions",
                    "Conditions that keep clients from writing to this node or reading from it; see quorate_condition",
                    unhealthy as f64,
                ),
            ],
            counters: vec![
                (
                    "produced_bytes",
                    "Bytes of batches handed in here that are on stable storage of a majority",
                    counters.produced_bytes.load(Relaxed),
                ),
                ("produced_batches", "Such batches", counters.produced_batches.load(Relaxed)),
                ("fetched_bytes", "Bytes of batches sent to clients", counters.fetched_bytes.load(Relaxed)),
                ("elections", "Times that a replica of this node stood for leader", member.elections.load(Relaxed)),
                (
                    "consumer_group_commits",
                    "Commits of offsets that this node has saved as coordinator",
                    counters.group_commits.load(Relaxed),
                ),
                (
                    "consumer_group_members_lost",
                    "Members that this node has removed from consumer groups: silent, disconnected, or not giving partitions up",
                    counters.group_members_lost.load(Relaxed),
                ),
                ("log_written_bytes", "Bytes of frames and headers written to logs", engine.writers.bytes),
                (
                    "journal_misses",
                    "Small writes that the journal of the logs has not taken, so that a log had to sync its own file",
                    engine.writers.journal_misses,
                ),
                ("scrubbed_bytes", "Bytes that the scrubber has read", engine.scrub_bytes),
                (
                    "scrub_damages",
                    "Damages that the scrubber has found; a damage that stays counts at every pass",
                    engine.scrub_damages,
                ),
            ],
            sync_times: engine.writers.sync_times,
            conditions,
        };
        taken.gauges.extend(clock_gauges(member.clock.ahead_ms()));
        taken.gauges.extend(member.certificates.described().map(|shown| {
            let help = "Days until the certificate expires that this node shows to clients with TLS";
            ("certificate_days_left", help, (shown.until_ms - member.clock.now_ms()) as f64 / 86_400_000.0)
        }));
        taken
    }
}

/// The size of the disk of the logs, 0 if it cannot be read.
fn disk_size(member: &Member) -> u64 {
    let status = rustix::fs::statvfs(&member.replicas.environment().directory);
    status.map_or(0, |status| status.f_blocks * status.f_frsize)
}

/// The gauges of the node's clock, which is `ahead_ms` ahead of the shared time; `None` without a shared time.
fn clock_gauges(ahead_ms: Option<i64>) -> impl Iterator<Item = (&'static str, &'static str, f64)> {
    let shared = (
        "clock_shared",
        "1 if this node knows a time that a majority of the nodes shares: without one nothing is deleted by age",
        f64::from(u8::from(ahead_ms.is_some())),
    );
    let offset = |ahead_ms| {
        let help =
            "By how much this node's clock is ahead of the time that most nodes share; less than 0 if it is behind";
        ("clock_offset_seconds", help, ahead_ms as f64 / 1e3)
    };
    std::iter::once(shared).chain(ahead_ms.map(offset))
}

impl Collector for Snapshot {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        for (name, help, value) in &self.gauges {
            let gauge = ConstGauge::new(*value);
            gauge.encode(encoder.encode_descriptor(name, help, None, gauge.metric_type())?)?;
        }
        for (name, help, value) in &self.counters {
            let counter = ConstCounter::new(*value);
            counter.encode(encoder.encode_descriptor(name, help, None, counter.metric_type())?)?;
        }
        let help = "1 for each kind of condition of this node that an operator should know or fix";
        let mut family = encoder.encode_descriptor("condition", help, None, MetricType::Gauge)?;
        let kinds: BTreeSet<_> = self.conditions.iter().map(|found| (&found.kind, found.unhealthy)).collect();
        for (kind, unhealthy) in kinds {
            let labels = [("kind", kind.as_str()), ("unhealthy", if unhealthy { "true" } else { "false" })];
            family.encode_family(&labels)?.encode_gauge(&1_i64)?;
        }
        let bounds = SYNC_TIME_BOUNDS_US.iter().map(|us| *us as f64 / 1e6).chain([f64::MAX]);
        let buckets: Vec<(f64, u64)> = bounds.zip(self.sync_times.counts).collect();
        let unit = prometheus_client::registry::Unit::Seconds;
        let help = "How long the fdatasync calls of the logs took";
        let mut histogram = encoder.encode_descriptor("fsync_duration", help, Some(&unit), MetricType::Histogram)?;
        let count = self.sync_times.counts.iter().sum();
        let sum = self.sync_times.sum_us as f64 / 1e6;
        histogram.encode_histogram::<prometheus_client::encoding::NoLabelSet>(sum, count, &buckets, None)
    }
}
