//! The metrics of transactions: their outcomes at this node's coordinators, and the open ones in the partitions that it
//! leads.

use std::sync::atomic::Ordering::Relaxed;

use quorate_cluster_config::TopicId;
use quorate_node_broker::counters::COUNTERS;
use quorate_node_cluster::{HeldPartition, JoinedNode};
use quorate_raft::WallClock;

use super::{catalog, samples::Samples};

const SERIES_PER_PARTITION: usize = 3;

/// Adds the metrics, and subtracts the series for partitions from `unused`. Returns the number of series that it has
/// left out.
pub(super) fn collect(samples: &mut Samples, joined: &JoinedNode, unused: &mut usize) -> usize {
    samples.add(&catalog::TRANSACTIONS_COMMITTED, &[], COUNTERS.transactions_committed.load(Relaxed));
    samples.add(&catalog::TRANSACTIONS_ABORTED, &[], COUNTERS.transactions_aborted.load(Relaxed));
    samples.add(&catalog::TRANSACTIONS_TIMED_OUT, &[], COUNTERS.transactions_timed_out.load(Relaxed));
    let state = joined.metadata.state();
    let name = |topic| state.topic(topic).map(|row| row.name.to_string());
    collect_held(samples, joined.held_partitions(), name, joined.clock.now_ms(), unused)
}

fn collect_held(
    samples: &mut Samples,
    mut held: Vec<HeldPartition>,
    name: impl Fn(TopicId) -> Option<String>,
    now_ms: i64,
    unused: &mut usize,
) -> usize {
    // An earlier leader's clock may have been ahead.
    let age = |held: &HeldPartition| now_ms.saturating_sub(held.oldest_started_at_ms).max(0) as f64 / 1e3;
    // Oldest first, so that the limit omits the partitions that matter least.
    held.sort_unstable_by_key(|held| (held.oldest_started_at_ms, held.partition));
    samples.add(&catalog::OLDEST_TRANSACTION_AGE_SECONDS, &[], held.first().map_or(0.0, age));
    let shown = held.len().min(*unused / SERIES_PER_PARTITION);
    for held in &held[..shown] {
        let Some(topic) = name(held.partition.topic) else { continue };
        let labels: &[&str] = &[&topic, &held.partition.index.to_string()];
        samples.add(&catalog::PARTITION_OPEN_TRANSACTIONS, labels, held.open_count as f64);
        samples.add(&catalog::PARTITION_TRANSACTION_AGE_SECONDS, labels, age(held));
        let held_back = held.high_watermark.saturating_sub(held.stable_end);
        samples.add(&catalog::PARTITION_HELD_BACK_RECORDS, labels, held_back as f64);
    }
    *unused -= shown * SERIES_PER_PARTITION;
    (held.len() - shown) * SERIES_PER_PARTITION
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::PartitionId;

    use super::*;

    #[test]
    fn the_limit_keeps_the_partitions_with_the_oldest_transactions() {
        let held = |index, oldest_started_at_ms| HeldPartition {
            partition: PartitionId { topic: TopicId(1), index },
            open_count: 2,
            oldest_started_at_ms,
            stable_end: 10,
            high_watermark: 17,
        };
        let mut samples = Samples::default();
        let mut unused = 5;
        let held = vec![held(0, 8_000), held(1, 6_500)];
        let name = |_| Some("orders".to_owned());
        assert_eq!((collect_held(&mut samples, held, name, 9_000, &mut unused), unused), (3, 2));
        let rendered = samples.render();
        let series: Vec<_> = rendered.lines().filter(|line| !line.starts_with('#')).collect();
        let expected = [
            "quorate_oldest_transaction_age_seconds 2.5",
            "quorate_partition_open_transactions{topic=\"orders\",partition=\"1\"} 2.0",
            "quorate_partition_transaction_age_seconds{topic=\"orders\",partition=\"1\"} 2.5",
            "quorate_partition_held_back_records{topic=\"orders\",partition=\"1\"} 7.0",
        ];
        assert_eq!(series, expected);
    }
}
