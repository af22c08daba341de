//! The metrics of compaction in the partitions that this node leads.

use std::collections::BTreeMap;

use quorate_node_cluster::JoinedNode;
use quorate_protocol::CompactionInfo;
use quorate_raft::CompactionStatus;

use super::{catalog, samples::Samples};

const SERIES_PER_TOPIC: usize = 3;

#[derive(Debug, Default)]
struct TopicSizes {
    clean_bytes: u64,
    dirty_bytes: u64,
    dirty_ratio_max: f64,
}

/// Adds the metrics, with at most `series_max` series for topics. Returns the number of series that it has left out.
pub(super) fn collect(samples: &mut Samples, joined: &JoinedNode, series_max: usize) -> usize {
    let state = joined.metadata.state();
    let partitions = joined.compacted_partitions();
    let totals = joined.cleaner.totals();
    samples.add(&catalog::COMPACTION_PASSES, &[], totals.passes);
    samples.add(&catalog::COMPACTION_FAILURES, &[], totals.failures);
    samples.add(&catalog::COMPACTION_READ_BYTES, &[], totals.read_bytes);
    samples.add(&catalog::COMPACTION_WRITTEN_BYTES, &[], totals.written_bytes);
    samples.add(&catalog::COMPACTION_REMOVED_RECORDS, &[], totals.removed_records);
    let count = |is_counted: &dyn Fn(&CompactionStatus) -> bool| {
        partitions.iter().filter(|(_, status)| is_counted(status)).count() as f64
    };
    samples.add(&catalog::COMPACTION_DUE_PARTITIONS, &[], count(&|status| status.due_for.is_some()));
    samples.add(&catalog::COMPACTION_OVERDUE_PARTITIONS, &[], count(&|status| joined.is_compaction_overdue(status)));
    samples.add(&catalog::COMPACTION_FAILED_PARTITIONS, &[], count(&|status| status.failure.is_some()));
    // Sorted, so that every scrape omits the same series.
    let mut topics: BTreeMap<String, TopicSizes> = BTreeMap::new();
    for &(partition, CompactionStatus { clean_bytes, dirty_bytes, progress, .. }) in &partitions {
        let Some(topic) = state.topic(partition.topic).map(|row| row.name.to_string()) else { continue };
        if let Some((read, total)) = progress {
            let ratio = read as f64 / total.max(1) as f64;
            samples.add(&catalog::COMPACTION_PROGRESS_RATIO, &[&topic, &partition.index.to_string()], ratio);
        }
        let dirty_ratio = CompactionInfo { clean_bytes, dirty_bytes, ..CompactionInfo::default() }.dirty_ratio();
        let sizes = topics.entry(topic).or_default();
        sizes.clean_bytes += clean_bytes;
        sizes.dirty_bytes += dirty_bytes;
        sizes.dirty_ratio_max = sizes.dirty_ratio_max.max(dirty_ratio);
    }
    let topics_max = series_max / SERIES_PER_TOPIC;
    for (topic, sizes) in topics.iter().take(topics_max) {
        samples.add(&catalog::COMPACTION_CLEAN_BYTES, &[topic], sizes.clean_bytes as f64);
        samples.add(&catalog::COMPACTION_DIRTY_BYTES, &[topic], sizes.dirty_bytes as f64);
        samples.add(&catalog::COMPACTION_DIRTY_RATIO, &[topic], sizes.dirty_ratio_max);
    }
    topics.len().saturating_sub(topics_max) * SERIES_PER_TOPIC
}
