//! Adds the records that a Kafka consumer has received to the history.

use std::collections::BTreeMap;

use crate::{
    chaos::{options::topic_names, workload::Process},
    history::{Call, Outcome, PartitionKey, Read},
};

/// Returns the partition with this topic name and index, if the topic belongs to the run.
pub(super) fn partition_key(topic: &str, index: i32) -> Option<PartitionKey> {
    let topic = topic_names().position(|name| name == topic)?;
    Some(PartitionKey { topic: topic as u32, index: u32::try_from(index).ok()? })
}

/// Adds the records to the history, one operation for each range of offsets, and advances `positions`. Returns the
/// partitions of the records.
pub(super) fn record_reads(
    process: &Process,
    positions: &mut BTreeMap<PartitionKey, u64>,
    invoked_ns: u64,
    records: &[(PartitionKey, Read)],
) -> Vec<PartitionKey> {
    let mut read = Vec::new();
    let follows = |one: &(PartitionKey, Read), next: &(PartitionKey, Read)| {
        one.0 == next.0 && one.1.0.checked_add(1) == Some(next.1.0)
    };
    for range in records.chunk_by(follows) {
        let (partition, (first, _)) = range[0];
        let next = positions.insert(partition, range[range.len() - 1].1.0.saturating_add(1));
        // These clients silently resume at the first remaining record. This counts as a seek to the deleted record,
        // after which only deleted records may be missing.
        if let Some(offset) = next.filter(|next| *next < first) {
            process.recorder.record(process.number, partition, invoked_ns, Call::Seek { offset });
        }
        let reads = range.iter().map(|(_, read)| *read).collect();
        process.recorder.record(process.number, partition, invoked_ns, Call::Poll { outcome: Outcome::Ok(reads) });
        read.push(partition);
    }
    read
}
