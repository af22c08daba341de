//! The metrics with a series per topic or consumer group. Their number is bounded, so that they cannot overload a
//! monitoring system.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use quorate::Lag;
use quorate_cluster_config::{Name, PartitionId, TopicId, visible};
use quorate_metadata::{MetadataState, TopicRow};
use quorate_node_broker::{Broker, coordinators::Committed};
use quorate_node_cluster::{JoinedNode, LedSize};
use tokio::runtime::Handle;

use super::{catalog, samples::Samples};

/// Together with the other metrics, a node has at most 10,000 series.
pub(crate) const SERIES_MAX: usize = 9_500;
/// The timeout for collecting committed offsets from the coordinators.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);

/// The series of one scrape.
#[derive(Debug, Default)]
pub(super) struct TopicSeries {
    topics: Vec<(String, LedSize)>,
    /// Group, topic, partition, and the lag.
    lags: Vec<([String; 3], u64)>,
    /// Records that were deleted before a group had read them.
    missed: u64,
    /// Committed offsets that have no lag, because they are beyond the end.
    beyond_end: usize,
    pub(super) left_out: usize,
}

impl TopicSeries {
    /// Waits for the coordinators, so it must not run on a thread of the runtime.
    pub(super) fn take(broker: &Broker, joined: &Arc<JoinedNode>) -> Self {
        let state = joined.metadata.state();
        let offsets = broker.coordinators.committed(joined, SERIES_MAX);
        let offsets = Handle::current().block_on(async { tokio::time::timeout(OFFSETS_TIMEOUT, offsets).await });
        let mut offsets = offsets.unwrap_or_default();
        let view = joined.view();
        let mut retained: BTreeMap<PartitionId, Range<u64>> = BTreeMap::new();
        let mut uncommitted = uncommitted(&state, &offsets);
        let all = || offsets.offsets.iter().chain(&uncommitted);
        for (_, replica) in all().flat_map(|(_, partition, _)| view.replicas(*partition)) {
            let range = retained.entry(replica.partition).or_default();
            *range = range.start.max(replica.log_start_offset)..range.end.max(replica.high_watermark);
        }
        let unsettled = all().filter(|(_, id, offset)| retained.get(id).is_some_and(|range| *offset != range.end));
        let ends = Handle::current().block_on(joined.record_ends(unsettled.map(|(_, id, _)| *id).collect()));
        let end = |id: &PartitionId| Some(ends.get(id)?.end.max(retained.get(id)?.end));
        let beyond_end =
            offsets.offsets.extract_if(.., |(_, id, offset)| end(id).is_some_and(|end| *offset > end)).count();
        for (partition, gap) in ends {
            if let Some(range) = retained.get_mut(&partition).filter(|range| range.end <= gap.end) {
                range.end = gap.start.max(range.start);
            }
        }
        // All retained records of such a partition are lag, and the group has missed none.
        uncommitted.retain_mut(|(_, id, offset)| {
            let range = retained.get(id).cloned().unwrap_or_default();
            *offset = range.start;
            !range.is_empty()
        });
        offsets.offsets.extend(uncommitted);
        let name = |topic| state.topic(topic).map(|row| row.name.to_string());
        Self { beyond_end, ..Self::of(name, joined.replicas.led_sizes(), &offsets, &retained) }
    }

    /// Returns the number of further series that the limit allows.
    pub(super) fn unused(&self) -> usize {
        SERIES_MAX - 2 * self.topics.len() - self.lags.len()
    }

    /// Omits series until the limit allows `count` further ones.
    pub(super) fn make_room(&mut self, count: usize) {
        let unused = self.unused();
        let allowed = SERIES_MAX.saturating_sub(count);
        self.topics.truncate(allowed / 2);
        self.lags.truncate(allowed - 2 * self.topics.len());
        self.left_out += self.unused() - unused;
    }

    pub(super) fn collect(self, samples: &mut Samples) {
        for (topic, size) in &self.topics {
            samples.add(&catalog::TOPIC_RECORDS, &[topic], size.records as f64);
            samples.add(&catalog::TOPIC_BYTES, &[topic], size.bytes as f64);
        }
        for ([group, topic, partition], lag) in &self.lags {
            samples.add(&catalog::CONSUMER_GROUP_LAG, &[group, topic, partition], *lag as f64);
        }
        samples.add(&catalog::CONSUMER_GROUP_MISSED_RECORDS, &[], self.missed as f64);
        samples.add(&catalog::CONSUMER_GROUP_OFFSETS_BEYOND_END, &[], self.beyond_end as f64);
        samples.add(&catalog::SERIES_LEFT_OUT, &[], self.left_out as f64);
    }

    /// `retained` has the offsets that each partition holds.
    fn of(
        name: impl Fn(TopicId) -> Option<String>,
        sizes: BTreeMap<TopicId, LedSize>,
        committed: &Committed,
        retained: &BTreeMap<PartitionId, Range<u64>>,
    ) -> Self {
        let mut topics: Vec<(String, LedSize)> =
            sizes.into_iter().filter_map(|(topic, size)| Some((name(topic)?, size))).collect();
        let mut lags: Vec<([String; 3], u64)> = (committed.offsets.iter())
            .filter_map(|(group, partition, offset)| {
                // The format can express line feeds, but no other control characters.
                let group = visible(group.as_str(), "\n").replace('\r', r"\r");
                let labels = [group, name(partition.topic)?, partition.index.to_string()];
                Some((labels, Lag::records_after(*offset, retained.get(partition)?.clone())))
            })
            .collect();
        let missed = (committed.offsets.iter())
            .filter_map(|(_, partition, offset)| retained.get(partition)?.start.checked_sub(*offset))
            .fold(0, u64::saturating_add);
        // Sorted, so that every scrape omits the same series.
        topics.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        lags.sort_unstable();
        let wanted = 2 * topics.len() + lags.len() + committed.left_out;
        // A name with control characters may look like another name, and a repeated series would fail the scrape.
        lags.dedup_by(|one, other| one.0 == other.0);
        topics.truncate(SERIES_MAX / 2);
        lags.truncate(SERIES_MAX - 2 * topics.len());
        let left_out = wanted - 2 * topics.len() - lags.len();
        Self { topics, lags, missed, beyond_end: 0, left_out }
    }
}

/// Returns the partitions without a committed offset, in the topics in which their group has one, with offset 0.
fn uncommitted(state: &MetadataState, committed: &Committed) -> Vec<(Name, PartitionId, u64)> {
    let known = BTreeSet::from_iter(committed.offsets.iter().map(|(group, partition, _)| (group, *partition)));
    let topics = BTreeSet::from_iter(known.iter().map(|(group, partition)| (*group, partition.topic)));
    let all = topics.into_iter().flat_map(|(group, topic)| {
        state.topic(topic).into_iter().flat_map(TopicRow::partition_ids).map(move |partition| (group, partition))
    });
    // If offsets were left out, there is no room, and partitions would only seem to have none.
    let room = SERIES_MAX.saturating_sub(committed.offsets.len());
    all.filter(|of| !known.contains(of)).take(room).map(|(group, partition)| (group.clone(), partition, 0)).collect()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn series(groups: u64) -> TopicSeries {
        let partition = PartitionId { topic: TopicId(1), index: 4 };
        let group = |number| (Name::parse(&format!("group-{number:05}")).unwrap(), partition, 30);
        let gone = (Name::parse("old").unwrap(), PartitionId { topic: TopicId(2), index: 0 }, 7);
        let committed = Committed { offsets: (0..groups).map(group).chain([gone]).collect(), left_out: 3 };
        let sizes = BTreeMap::from([(TopicId(1), LedSize { partitions: 1, records: 50, bytes: 900 })]);
        let name = |topic| (topic == TopicId(1)).then(|| "orders".to_owned());
        TopicSeries::of(name, sizes, &committed, &BTreeMap::from([(partition, 35..42)]))
    }

    #[test]
    fn each_topic_and_each_group_is_a_label() {
        let mut samples = Samples::default();
        series(1).collect(&mut samples);
        let rendered = samples.render();
        for line in [
            "quorate_topic_records{topic=\"orders\"} 50.0",
            "quorate_topic_bytes{topic=\"orders\"} 900.0",
            "quorate_consumer_group_lag{group=\"group-00000\",topic=\"orders\",partition=\"4\"} 7.0",
            "quorate_consumer_group_missed_records 5.0",
            "quorate_series_left_out 3.0",
        ] {
            assert!(rendered.lines().any(|found| found == line), "{line}\n{rendered}");
        }
        assert!(!rendered.contains("\"old\""), "its topic was deleted: {rendered}");
    }

    #[test]
    fn there_are_not_too_many() {
        let mut many = series(SERIES_MAX as u64);
        assert_eq!((many.topics.len(), many.lags.len(), many.left_out), (1, SERIES_MAX - 2, 2 + 3));
        assert_eq!((many.unused(), series(1).unused()), (0, SERIES_MAX - 3));
        assert_eq!(many.lags.first().map(|(labels, _)| labels[0].as_str()), Some("group-00000"));
        many.make_room(6);
        assert_eq!((many.unused(), many.left_out), (6, 2 + 3 + 6));
    }

    #[test]
    fn a_group_name_cannot_end_its_label_or_repeat_a_series() {
        let partition = PartitionId { topic: TopicId(1), index: 0 };
        let names = ["a\"} 1\nforged{b=\"\\", "\x1b", r"\x1b"];
        let offsets = names.map(|name| (Name::parse_group(name).unwrap(), partition, 0)).into();
        let committed = Committed { offsets, left_out: 0 };
        let retained = BTreeMap::from([(partition, 0..2)]);
        let mut samples = Samples::default();
        TopicSeries::of(|_| Some("t".to_owned()), BTreeMap::new(), &committed, &retained).collect(&mut samples);
        let rendered = samples.render();
        let groups = rendered.lines().filter_map(|line| line.strip_prefix("quorate_consumer_group_lag{group="));
        let groups: Vec<_> = groups.filter_map(|line| Some(line.split_once(",topic=")?.0)).collect();
        assert_eq!(groups, [r#""\\x1b""#, r#""a\"} 1\nforged{b=\"\\""#], "{rendered}");
    }
}
