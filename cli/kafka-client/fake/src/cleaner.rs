//! Compaction, with the results of Kafka's `LogCleaner`.

use std::collections::{BTreeMap, BTreeSet};

use crate::log::{Batch, Log};

/// The options of one pass of the cleaner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cleaning {
    /// The first offset of the active segment, which is not cleaned. The last stable offset also limits a pass.
    pub end: u64,
    /// True if tombstones have expired, as have the markers of transactions that earlier passes have emptied.
    pub drops_tombstones: bool,
    /// The time that is stamped on batches whose tombstones or markers remain.
    pub delete_horizon_ms: i64,
}

impl Default for Cleaning {
    fn default() -> Self {
        Self { end: u64::MAX, drops_tombstones: false, delete_horizon_ms: 1_900_000_000_000 }
    }
}

/// Keeps the last committed record of each key. Like Kafka, it drops records without a key.
pub(crate) fn clean(log: &mut Log, cleaning: Cleaning) {
    let end = cleaning.end.min(log.bounds().last_stable);
    let count = log.batches.partition_point(|batch| batch.last < end);
    let committed = log.batches[..count].iter().flat_map(Batch::committed);
    let latest: BTreeMap<_, _> = committed.filter_map(|found| Some((found.record.key?, found.offset))).collect();
    let survivors: BTreeSet<u64> = latest.into_values().collect();
    // A producer's last batch holds its sequence number. Its marker does so only if it has no such batch.
    let mut last_of_producer = BTreeMap::new();
    for batch in &log.batches {
        let Some(contents) = &batch.contents else { continue };
        let last = last_of_producer.entry(contents.format.producer_id).or_default();
        *last = (!contents.is_control, batch.base).max(*last);
    }
    let mut with_batches = BTreeSet::new();
    let mut remaining = count;
    log.batches.retain_mut(|batch| {
        let Some(after) = remaining.checked_sub(1) else { return true };
        remaining = after;
        with_batches.extend(batch.transaction());
        let Some(contents) = &mut batch.contents else { return true };
        let producer_id = contents.format.producer_id;
        let expires = if contents.is_control {
            let is_unused = !producer_id.is_some_and(|producer_id| with_batches.remove(&producer_id));
            log.aborted.retain(|aborted| !is_unused || aborted.marker != batch.base);
            contents.records.retain(|_| !(is_unused && cleaning.drops_tombstones));
            is_unused
        } else {
            contents.records.retain(|(offset, record)| {
                survivors.contains(offset) && (record.value.is_some() || !cleaning.drops_tombstones)
            });
            contents.records.iter().any(|(_, record)| record.value.is_none())
        };
        if expires {
            contents.delete_horizon_ms.get_or_insert(cleaning.delete_horizon_ms);
        }
        batch.bytes = contents.encode(batch.base, batch.last, batch.epoch);
        let holds_sequence = producer_id.is_some() && last_of_producer[&producer_id].1 == batch.base;
        // The last batch of a pass remains, so that consumers can get past its offsets.
        !contents.records.is_empty() || holds_sequence || remaining == 0
    });
}
