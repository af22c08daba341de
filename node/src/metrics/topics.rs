//! Metrics of each topic and of each consumer group. There may be more of them than a monitoring system can take, so their number is
//! bounded, and one metric says how many are left out.

use std::{collections::BTreeMap, fmt::Error, sync::Arc, time::Duration};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use quorate_cluster_config::{PartitionId, TopicId};
use quorate_node_broker::{Broker, coordinators::Committed};
use quorate_node_cluster::{Member, peers::ReplicaStatus};
use quorate_protocol::ReplicaRole;
use tokio::runtime::Handle;

/// With the metrics of the node itself, a node has at most 10,000.
const SERIES_MAX: usize = 9_500;
/// How long the coordinators of this node may take to tell the offsets of their groups.
const OFFSETS_WITHIN: Duration = Duration::from_secs(2);

/// What the partitions of a topic hold that this node leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Held {
    records: u64,
    bytes: u64,
}

/// All these metrics at one moment.
#[derive(Debug, Default)]
pub(super) struct Labelled {
    topics: Vec<(String, Held)>,
    /// Group, topic, partition, and the lag.
    lags: Vec<([String; 3], u64)>,
    left_out: usize,
}

impl Labelled {
    /// Waits for the coordinators, so it must not run on a thread of the runtime.
    pub(super) fn take(broker: &Broker, member: &Arc<Member>) -> Self {
        let state = member.metadata.state();
        let own = member.replicas.statuses();
        let mut ends: BTreeMap<PartitionId, u64> = BTreeMap::new();
        let others = member.peer_statuses.up();
        for replica in own.iter().chain(others.iter().flat_map(|status| status.replicas.iter())) {
            let end = ends.entry(replica.partition).or_default();
            *end = replica.high_watermark.max(*end);
        }
        let offsets = broker.coordinators.committed(member, SERIES_MAX);
        let offsets = Handle::current().block_on(async { tokio::time::timeout(OFFSETS_WITHIN, offsets).await });
        let name = |topic| state.topic(topic).map(|row| row.name.to_string());
        Self::of(name, held(&own), &offsets.unwrap_or_default(), &ends)
    }

    /// `ends` are the ends of the partitions, as far as they are committed.
    fn of(
        name: impl Fn(TopicId) -> Option<String>,
        held: BTreeMap<TopicId, Held>,
        committed: &Committed,
        ends: &BTreeMap<PartitionId, u64>,
    ) -> Self {
        let mut topics: Vec<(String, Held)> =
            held.into_iter().filter_map(|(topic, held)| Some((name(topic)?, held))).collect();
        let mut lags: Vec<([String; 3], u64)> = (committed.offsets.iter())
            .filter_map(|(group, partition, offset)| {
                let labels = [group.to_string(), name(partition.topic)?, partition.index.to_string()];
                Some((labels, ends.get(partition)?.saturating_sub(*offset)))
            })
            .collect();
        // Always the same ones, as long as nothing changes.
        topics.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        lags.sort_unstable();
        let wanted = 2 * topics.len() + lags.len() + committed.left_out;
        topics.truncate(SERIES_MAX / 2);
        lags.truncate(SERIES_MAX - 2 * topics.len());
        let left_out = wanted - 2 * topics.len() - lags.len();
        Self { topics, lags, left_out }
    }
}

/// What this node's leaders hold, by topic.
fn held(own: &[ReplicaStatus]) -> BTreeMap<TopicId, Held> {
    let mut topics: BTreeMap<TopicId, Held> = BTreeMap::new();
    for leader in own.iter().filter(|replica| replica.role == ReplicaRole::Leader) {
        let topic = topics.entry(leader.partition.topic).or_default();
        topic.records += leader.high_watermark.saturating_sub(leader.log_start_offset);
        topic.bytes += leader.log_bytes;
    }
    topics
}

fn gauges<const N: usize>(
    encoder: &mut DescriptorEncoder<'_>,
    (name, help): (&str, &str),
    series: impl Iterator<Item = ([(&'static str, String); N], u64)>,
) -> Result<(), Error> {
    let mut series = series.peekable();
    if series.peek().is_none() {
        return Ok(());
    }
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (labels, value) in series {
        ConstGauge::new(value as f64).encode(family.encode_family(&labels)?)?;
    }
    Ok(())
}

impl Collector for Labelled {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let of_topics = |value: fn(&Held) -> u64| {
            self.topics.iter().map(move |(name, held)| ([("topic", name.clone())], value(held)))
        };
        let help =
            "Records in the partitions of a topic that this node leads: the sum over all nodes is the whole topic";
        gauges(&mut encoder, ("topic_records", help), of_topics(|held| held.records))?;
        let help = "Bytes of the logs of those partitions, one replica each";
        gauges(&mut encoder, ("topic_bytes", help), of_topics(|held| held.bytes))?;
        let help =
            "Records of a partition that a consumer group has not committed yet; told by the coordinator of the group";
        let lags = self.lags.iter().map(|([group, topic, partition], lag)| {
            ([("group", group.clone()), ("topic", topic.clone()), ("partition", partition.clone())], *lag)
        });
        gauges(&mut encoder, ("consumer_group_lag", help), lags)?;
        let help = "Metrics of topics and groups that are left out, because there are too many";
        let left_out = ConstGauge::new(self.left_out as f64);
        left_out.encode(encoder.encode_descriptor("series_left_out", help, None, MetricType::Gauge)?)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use prometheus_client::{encoding::text, registry::Registry};
    use quorate_cluster_config::Name;

    use super::*;

    fn labelled(groups: u64) -> Labelled {
        let partition = PartitionId { topic: TopicId(1), index: 4 };
        let group = |number| (Name::parse(&format!("group-{number:05}")).unwrap(), partition, 30);
        let gone = (Name::parse("old").unwrap(), PartitionId { topic: TopicId(2), index: 0 }, 7);
        let committed = Committed { offsets: (0..groups).map(group).chain([gone]).collect(), left_out: 3 };
        let held = BTreeMap::from([(TopicId(1), Held { records: 50, bytes: 900 })]);
        let name = |topic| (topic == TopicId(1)).then(|| "orders".to_owned());
        Labelled::of(name, held, &committed, &BTreeMap::from([(partition, 42)]))
    }

    #[test]
    fn each_topic_and_each_group_is_a_label() {
        let mut registry = Registry::with_prefix("quorate");
        registry.register_collector(Box::new(labelled(1)));
        let mut rendered = String::new();
        text::encode(&mut rendered, &registry).unwrap();
        for line in [
            "quorate_topic_records{topic=\"orders\"} 50.0",
            "quorate_topic_bytes{topic=\"orders\"} 900.0",
            "quorate_consumer_group_lag{group=\"group-00000\",topic=\"orders\",partition=\"4\"} 12.0",
            "quorate_series_left_out 3.0",
        ] {
            assert!(rendered.lines().any(|found| found == line), "{line}\n{rendered}");
        }
        assert!(!rendered.contains("\"old\""), "its topic was deleted: {rendered}");
    }

    #[test]
    fn there_are_not_too_many() {
        let many = labelled(SERIES_MAX as u64);
        assert_eq!((many.topics.len(), many.lags.len(), many.left_out), (1, SERIES_MAX - 2, 2 + 3));
        assert_eq!(many.lags.first().map(|(labels, _)| labels[0].as_str()), Some("group-00000"));
    }
}
